//! Trims the items that every consumer has finished, for streams whose rule has `trim_consumed`.
//!
//! Any site can create a consumer, rewind one or take one over without asking the stream's home. The home therefore
//! trims in three steps:
//!
//! 1. It waits until every site has the consumers' progress, so that no failover goes back to an older one.
//! 2. It announces the trim in the stream's state. A consumer that is created on a site that has the announcement
//!    starts after those items.
//! 3. It waits until every site has the announcement, and until it has all that those sites wrote before they got it.
//!    It now knows every consumer that ignores the announcement, and trims only what none of them needs.
//!
//! A step that has to wait is stored in the stream's state, because sites that meet through a mailbox may restart during
//! every step. After a change of the home, the steps start over.

mod barrier;
mod trimmer;

pub(super) use trimmer::ConsumedTrimmer;
pub use trimmer::OldestTrim;
