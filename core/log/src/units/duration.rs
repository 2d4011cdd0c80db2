//! [`HumanDuration`], a duration in human-readable form.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use super::amount::parse;

/// Units from the largest to the smallest, in microseconds.
const UNITS: [(&str, u64); 6] = [
    ("d", 86_400_000_000),
    ("h", 3_600_000_000),
    ("m", 60_000_000),
    ("s", 1_000_000),
    ("ms", 1_000),
    ("us", 1),
];

/// A duration written as one or more numbers with units, such as `"30s"`, `"1h30m"` or `"1.5 h"`. It has microsecond
/// precision.
///
/// # Examples
/// ```
/// # use tidewire_core_log::units::HumanDuration;
/// let timeout: HumanDuration = "1h30m".parse()?;
/// assert_eq!(timeout.get().as_secs(), 5400);
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct HumanDuration(Duration);

impl HumanDuration {
    /// A description of the accepted syntax, for error messages.
    pub const ALLOWED: &'static str =
        "a number with a unit (us, ms, s, m, h, d), such as \"30s\" or \"1h30m\"";

    /// Returns the duration.
    pub const fn get(self) -> Duration {
        self.0
    }
}

impl From<Duration> for HumanDuration {
    fn from(duration: Duration) -> Self {
        Self(duration)
    }
}

impl From<HumanDuration> for Duration {
    fn from(duration: HumanDuration) -> Self {
        duration.0
    }
}

impl fmt::Display for HumanDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let micros = self.0.as_micros();
        if micros == 0 {
            return f.write_str("0s");
        }
        let fits = |&&(_, size): &&(&str, u64)| micros.is_multiple_of(u128::from(size));
        let (unit, size) = UNITS.iter().find(fits).copied().unwrap_or(("us", 1));
        write!(f, "{}{unit}", micros / u128::from(size))
    }
}

impl FromStr for HumanDuration {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let micros = parse(text, |unit| {
            let name = match unit {
                "µs" | "μs" => "us",
                "sec" | "secs" | "second" | "seconds" => "s",
                "min" | "mins" | "minute" | "minutes" => "m",
                "hr" | "hrs" | "hour" | "hours" => "h",
                "day" | "days" => "d",
                other => other,
            };
            UNITS.iter().find(|(known, _)| *known == name).map(|(_, size)| *size)
        });
        let micros =
            micros.ok_or_else(|| format!("{text:?} is not a duration; allowed: {}", Self::ALLOWED))?;
        Ok(Self(Duration::from_micros(micros)))
    }
}

impl<'de> Deserialize<'de> for HumanDuration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

impl Serialize for HumanDuration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_printed_is_read_back() {
        for text in ["0s", "50us", "100ms", "90s", "5m", "36h", "2d"] {
            assert_eq!(text.parse::<HumanDuration>().expect(text).to_string(), text);
        }
    }

    #[test]
    fn ordinary_spellings_mean_what_they_say() {
        for (text, same) in [
            ("60s", "1m"),
            ("30 s", "30s"),
            ("1h30m", "90m"),
            ("1 h 30 min", "90m"),
            ("1.5h", "90m"),
            ("0.5 seconds", "500ms"),
            ("2 days", "2d"),
            ("7 µs", "7us"),
        ] {
            assert_eq!(text.parse::<HumanDuration>().expect(text).to_string(), same);
        }
    }

    #[test]
    fn a_number_without_a_unit_or_beyond_the_range_is_refused() {
        for text in [
            "30",
            "s",
            "",
            "-1s",
            "1.5us",
            "1..5s",
            ".5s",
            "1.s",
            "1h30",
            "1M",
            "1,5s",
            "99999999999999999999s",
            "18446744073709551615d",
        ] {
            let error = text.parse::<HumanDuration>().expect_err(text);
            assert!(error.contains("us, ms, s, m, h, d"), "{error}");
        }
    }
}
