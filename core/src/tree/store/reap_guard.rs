//! [`ReapGuard`]: keeps newer tombstones from being reaped while a reader walks through the entries of a state.

use std::sync::Arc;

/// A guard that keeps the reaping horizon from advancing while it is held.
#[derive(Debug)]
pub(in crate::tree) struct ReapGuard {
    _counted: Arc<()>,
}

impl ReapGuard {
    pub(in crate::tree) fn new(readings: &Arc<()>) -> Self {
        Self { _counted: readings.clone() }
    }
}
