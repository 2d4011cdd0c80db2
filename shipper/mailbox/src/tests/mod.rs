//! Tests of senders and receivers with real trees, in paused time.

mod damage;
mod encryption;
mod exchange;
mod late;
mod older_release;
mod random_runs;
mod restores;
mod seeds;
mod site;
mod unread;
