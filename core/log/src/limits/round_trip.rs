//! How timeouts grow with the round trip that a transport states.

use std::time::Duration;

/// The number of round trips that are added to a timeout. The longest single step is a dial, which needs one for the
/// connection, up to two for TLS, and one for the first reply.
const ROUND_TRIPS: u32 = 4;
/// Longer round trips count as this one, so that adding a timeout to an instant cannot overflow.
const LONGEST: Duration = Duration::from_hours(24);

/// Returns `timeout`, which suits a fast network, plus four times `round_trip`.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// # use tidewire_core_log::limits::extend_timeout;
///
/// assert_eq!(extend_timeout(Duration::from_secs(5), Duration::from_secs(8)), Duration::from_secs(37));
/// ```
pub fn extend_timeout(timeout: Duration, round_trip: Duration) -> Duration {
    timeout.saturating_add(round_trip.min(LONGEST) * ROUND_TRIPS)
}
