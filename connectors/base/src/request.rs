//! The time limit of a request to a bucket or a database, and the cause of its failure.

use std::error::Error;
use std::time::Duration;

use crate::tls::explain_failure;

/// Returns the time limit of a request that transfers `bytes`. It allows for a rate as low as 256 KiB per second.
pub fn time_limit(timeout: Duration, bytes: usize) -> Duration {
    timeout + Duration::from_secs(bytes as u64 / (256 << 10))
}

/// Returns an error and its sources, outermost first.
pub fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

/// Describes the innermost cause of a connection's failure.
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    let tls = causes(error).find_map(|cause| explain_failure(cause.downcast_ref()?, "ca_file"));
    tls.unwrap_or_else(|| causes(error).last().unwrap_or(error).to_string())
}
