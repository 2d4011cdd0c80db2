//! [`CheckReport`], the result of checking a store.

use std::fmt;

use serde::Serialize;
use tidewire_core::error::{Error, ErrorKind};

use super::request::RequestKind;

/// The result of one step of a [`check`](super::check()).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct CheckStep {
    /// The guarantee that was tested.
    pub name: &'static str,
    /// How the store first broke the guarantee, or `None` if it passed.
    pub failure: Option<String>,
}

/// The measured latency of one kind of request.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct RequestLatency {
    /// The kind of request.
    pub kind: RequestKind,
    /// The number of requests that were measured.
    pub requests: usize,
    /// The median, in milliseconds.
    pub median_ms: f64,
    /// The maximum, in milliseconds.
    pub max_ms: f64,
}

/// The result of a [`check`](super::check()). It displays as a report of several lines.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct CheckReport {
    /// The store's location.
    pub location: String,
    /// The guarantees that were tested.
    pub steps: Vec<CheckStep>,
    /// The latency of requests for small objects.
    pub latencies: Vec<RequestLatency>,
}

impl CheckReport {
    /// Returns `true` if the store kept every guarantee.
    pub fn passed(&self) -> bool {
        self.steps.iter().all(|step| step.failure.is_none())
    }

    /// Converts the report into a result.
    ///
    /// # Errors
    /// Returns `Refused`, with the first failure, if the store did not pass.
    pub fn to_result(&self) -> Result<(), Error> {
        let Some(failure) = self.steps.iter().find_map(|step| step.failure.as_ref()) else { return Ok(()) };
        let message = format!(
            "the store at {} is not safe for a site: {failure}. Two nodes could overwrite each other's writes there; use \
             a store that supports conditional writes and consistent reads",
            self.location
        );
        Err(Error::new(ErrorKind::Refused, message))
    }
}

impl fmt::Display for CheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.location)?;
        for CheckStep { name, failure } in &self.steps {
            match failure {
                None => writeln!(f, "  ok      {name}")?,
                Some(failure) => writeln!(f, "  FAILED  {name}: {failure}")?,
            }
        }
        write!(f, "\n  {:<8}{:>9}{:>12}{:>12}", "request", "count", "median", "maximum")?;
        for RequestLatency { kind, requests, median_ms, max_ms } in &self.latencies {
            write!(f, "\n  {:<8}{requests:>9}{median_ms:>9.1} ms{max_ms:>9.1} ms", kind.as_str())?;
        }
        Ok(())
    }
}
