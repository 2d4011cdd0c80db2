//! [`ResendRequest`]: how a sink asks to get some of the tree's rows again, without giving up its position.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::error::SinkError;
use crate::feed::{Cursor, KeyRange, StateRow};

/// Chooses the rows that a sink gets again.
pub trait RowSelector: Send {
    /// Removes the rows of a page that the sink does not need. They would be delivered at `at`.
    ///
    /// # Errors
    /// Any error ends the run.
    fn select(&mut self, rows: &mut Vec<StateRow>, at: Cursor) -> Result<(), SinkError>;

    /// Called once all selected rows are durable in the destination.
    fn finish(&mut self);
}

/// The keys that have not been examined yet, and their selector.
type Remaining = (KeyRange, Box<dyn RowSelector>);

/// The request of one run. Clones share it. If the run ends early, the next one has to ask again.
#[derive(Clone, Default)]
pub struct ResendRequest(Arc<Mutex<Option<Remaining>>>);

impl ResendRequest {
    /// Asks for all rows that `selector` keeps. They arrive in pages, between the batches of the log.
    pub fn request(&self, selector: Box<dyn RowSelector>) {
        self.continue_with((KeyRange::default(), selector));
    }

    /// Returns whether rows remain to be examined.
    pub fn is_pending(&self) -> bool {
        self.0.lock().is_some()
    }

    pub(super) fn take(&self) -> Option<Remaining> {
        self.0.lock().take()
    }

    pub(super) fn continue_with(&self, remaining: Remaining) {
        *self.0.lock() = Some(remaining);
    }
}
