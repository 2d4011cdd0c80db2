//! Keeps a site's data in a shared [`Store`](store::Store), so that another machine can take the site over.
//!
//! The store always holds a state that the data directory could have had. A takeover rebuilds that directory, so to the
//! rest of Tidewire it looks like a restart after a crash.

mod checkpoint;
pub mod journaled;
pub mod node;
pub mod protocol;
pub mod store;
