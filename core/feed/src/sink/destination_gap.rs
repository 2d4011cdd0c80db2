//! [`DestinationGap`]: a sink's report that its destination differs from the tree, although delivery continues.

use std::sync::Arc;

use parking_lot::Mutex;

/// Lets a sink report a lasting defect of its destination to health. Clones share the report.
///
/// The report is not stored. A sink keeps the finding in its state, and renews or withdraws the report in every run.
/// `sinks accept` discards that state.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct DestinationGap(Arc<Mutex<Option<(String, String)>>>);

impl DestinationGap {
    /// Replaces the report. `cause` continues a sentence whose subject is the sink, and `remedy` says how to repair it.
    pub fn set(&self, cause: String, remedy: String) {
        *self.0.lock() = Some((cause, remedy));
    }

    /// Withdraws the report.
    pub fn clear(&self) {
        *self.0.lock() = None;
    }

    /// Returns the cause and the remedy.
    pub fn get(&self) -> Option<(String, String)> {
        self.0.lock().clone()
    }
}
