//! Parsing of numbers with units, such as `30s`, `1h 30m` or `1.5 GiB`.

/// Parses `text` and returns the sum of its parts in the smallest unit. `unit` maps a unit's name to its size.
///
/// Returns `None` if the text is malformed, overflows, or is not a whole number of the smallest unit.
pub(super) fn parse(text: &str, unit: impl Fn(&str) -> Option<u64>) -> Option<u64> {
    let (mut total, mut rest) = (0_u64, text.trim());
    loop {
        let (number, behind) = split(rest, |c| c.is_ascii_digit() || c == '.');
        let (name, behind) = split(behind.trim_start(), char::is_alphabetic);
        total = total.checked_add(times(number, unit(name)?)?)?;
        rest = behind.trim_start();
        if rest.is_empty() {
            return Some(total);
        }
    }
}

fn split(text: &str, first: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !first(c)).unwrap_or(text.len()))
}

/// A decimal number times a unit, if that is whole.
fn times(number: &str, size: u64) -> Option<u64> {
    let (whole, part) = number.split_once('.').unwrap_or((number, "0"));
    let scale = 10_u128.checked_pow(u32::try_from(part.len()).ok()?)?;
    let part = part.parse::<u128>().ok()?.checked_mul(size.into())?;
    let part = part.is_multiple_of(scale).then(|| u64::try_from(part / scale).ok())??;
    whole.parse::<u64>().ok()?.checked_mul(size)?.checked_add(part)
}
