//! Tests of senders and receivers with real trees, in paused time.

mod damage;
mod exchange;
mod late;
mod random_runs;
mod restores;
mod seeds;
mod site;
mod unread;
