//! Claims about sinks and change readers.

mod delivery;
mod destinations;
mod effective;
mod exactly_once;
mod leases;
mod readers;
mod resend;
mod seeded_sinks;
