//! Retires sites that are permanently lost, and readmits them if they return.
//!
//! A command only issues a *notice*. Each site stores the notices that it accepts, repeats them in its reports, and
//! carries them out by itself:
//!
//! 1. It refuses direct links from the lost site, and only then reports how many of that site's writes it has. Once all
//!    survivors have done so, the highest of their numbers cannot rise any more.
//! 2. It asks its peers to forward the writes that it lacks. This is called levelling.
//! 3. It seals the lost site when all survivors have the same writes.
//! 4. The heir takes over streams, consumers, sinks and sources when all survivors have sealed.
//!
//! `table` decides which notices count and `levelling` decides what to do next, both without I/O. `survey` collects
//! their input, and `driver` performs the steps. `returning` recovers the writes of a site that was readmitted.

mod bulletin;
mod commands;
mod driver;
mod estate;
mod handover;
mod levelling;
mod notice;
mod obstacle;
mod pacing;
mod probing;
mod progress;
mod returning;
mod sealed_gaps;
mod sealing;
mod store;
mod survey;
mod table;
#[cfg(test)]
mod tests;
mod topics;

pub(super) use driver::Retirements;
