//! [`ReapGuard`]: while a reader walks through the entries of a state, it holds one, and nothing newer is reaped.

use std::sync::Arc;

/// While one is held, nothing is reaped that was not reaped when it was taken.
#[derive(Debug)]
pub(in crate::tree) struct ReapGuard {
    _counted: Arc<()>,
}

impl ReapGuard {
    pub(in crate::tree) fn new(readings: &Arc<()>) -> Self {
        Self { _counted: readings.clone() }
    }
}
