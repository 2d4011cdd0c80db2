//! Completes the return of a site: one command makes all sites recover the writes that only the returning site had.
//!
//! The site that runs the command attaches a *request* to its reports. Every site, including that one, examines its own
//! copy of each tree and attaches an *answer*. If an answer lists steps, a second request tells the sites to take them.
//! The caller repeats this until no site has anything left to do.
//!
//! Nothing about the command is stored. Each step follows from the state of a tree, so after an interruption the command
//! simply finds fewer steps.
//!
//! `messages` has the requests and answers, `exchange` passes them between sites, `planning` finds the steps, `steps` takes
//! them, and `command` collects the answers.

mod command;
mod exchange;
mod messages;
mod missing_deletes;
mod planning;
mod steps;

pub(super) use exchange::Exchange;
pub(super) use messages::REQUEST_ATTACHMENT;
