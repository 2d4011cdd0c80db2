//! Converts PostgreSQL's text form of a value to Debezium's. Each function returns `None` if the type cannot hold it.

use std::borrow::Cow;
use std::iter;

use super::output::{Encoding, Output};
use super::value_type::ValueType;
use crate::format::avro_binary::decimal_length;
use crate::format::row::write_text;
use crate::format::table::fields::FieldType;
use crate::format::table::times::{DateTime, MICROS_PER_DAY, as_number, time_of_day};
use crate::tables::split_quoted;

/// Debezium's placeholder for a large value that PostgreSQL has not sent, and its form for an array of UUIDs.
const UNAVAILABLE: &str = "__debezium_unavailable_value";
const UNAVAILABLE_UUIDS: &str = "{b68a35a7-17ad-35b3-af2a-ae46edb4545a}";

pub(super) fn write_value(out: &mut Output<'_>, kind: &ValueType, text: &str) -> Option<()> {
    match kind {
        ValueType::Common(common) => write_common(out, *common, text)?,
        ValueType::Named(_) | ValueType::Enum(_) => out.string(text),
        ValueType::Decimal { scale, .. } => write_decimal(out, text, *scale)?,
        ValueType::Money => write_decimal(out, &without_currency(text), 2)?,
        ValueType::DecimalText { scale } => out.string(&decimal_text(text, *scale)?),
        ValueType::DecimalDouble { .. } if is_special_number(text) => {
            write_common(out, FieldType::Double, text)?
        }
        ValueType::DecimalDouble { scale } => {
            write_common(out, FieldType::Double, &decimal_text(text, *scale)?)?
        }
        ValueType::ConnectTime(kind) => write_connect_time(out, *kind, text)?,
        ValueType::VariableDecimal => {
            let scale = text.split_once('.').map_or(0, |(_, fraction)| fraction.trim_end_matches('0').len());
            out.syntax(r#"{"scale":"#).integer(scale.try_into().ok()?);
            write_unscaled(out.syntax(r#","value":"#), text, scale)?;
            out.syntax("}");
        }
        ValueType::Bits { .. } => {
            let byte = |bits: &[u8]| bits.iter().fold(0, |byte, bit| (byte << 1) | (bit & 1));
            out.bytes(&text.trim_start_matches('0').as_bytes().rchunks(8).map(byte).collect::<Vec<u8>>());
        }
        ValueType::Interval => out.integer(interval_micros(text)?),
        ValueType::ZonedTime if text == "24:00:00+00" => out.string("24:00:00Z"),
        ValueType::ZonedTime => write_zoned_time(out, text)?,
        ValueType::Hstore => out.string(&hstore_json(text)?),
        ValueType::Vector(item) => {
            let numbers = text.trim_matches(['[', ']', '{', '}']).split_terminator(',');
            out.array(numbers, |out, number| write_common(out, *item, number))?;
        }
        ValueType::Array(item) => out.array(array_items(text)?, |out, text| match text {
            // Debezium cannot read such an array, whichever encoding it would give the item.
            Some(text)
                if matches!(**item, ValueType::DecimalText { .. } | ValueType::DecimalDouble { .. })
                    && is_special_number(&text) =>
            {
                None
            }
            Some(text) => write_value(start_item(out, item), item, &text),
            None => item.is_optional_item().then(|| out.null()),
        })?,
        ValueType::Unsupported => return None,
    }
    Some(())
}

fn write_common(out: &mut Output<'_>, kind: FieldType, text: &str) -> Option<()> {
    match kind {
        FieldType::Boolean => out.boolean(matches!(text, "t" | "true" | "1")),
        FieldType::Int16 => out.integer(text.parse::<i16>().ok()?.into()),
        FieldType::Int32 => out.integer(text.parse::<i32>().ok()?.into()),
        FieldType::Int64 => out.integer(text.parse().ok()?),
        FieldType::Float => text.parse().ok().map(|number: f32| out.float(number, &number.to_le_bytes()))?,
        FieldType::Double => text.parse().ok().map(|number: f64| out.float(number, &number.to_le_bytes()))?,
        FieldType::Bytes => out.bytes(&hex::decode(text.strip_prefix(r"\x")?).ok()?),
        // Debezium's infinite dates are days in June of the years 5,877,611 and -5,877,611.
        FieldType::Date if text == "infinity" => out.integer(2_146_033_979),
        FieldType::Date if text == "-infinity" => out.integer(-2_147_472_691),
        FieldType::Date | FieldType::Time { .. } | FieldType::Timestamp { .. } => {
            out.integer(as_number(kind, text)?)
        }
        FieldType::ZonedTimestamp { digits } if !text.ends_with("infinity") => {
            let moment = DateTime::parse(text)?;
            out.string_with(|into| moment.write_iso(into, digits));
        }
        _ => out.string(text),
    }
    Some(())
}

/// Writes the placeholder for an unchanged large value.
///
/// Debezium has none for some types, such as `float8[]`. It sends null instead, and fails if the field `is_required`. Such a
/// field gets the placeholder of the most similar type here.
pub(super) fn write_unavailable(out: &mut Output<'_>, kind: &ValueType, is_required: bool) -> Option<()> {
    use FieldType::{Bytes, Date, Int32, Int64, Json, Text, Uuid};
    use ValueType::{Array, Bits, Common, Hstore, Vector};
    let numbers =
        format!("{{{}}}", UNAVAILABLE.bytes().map(|byte| byte.to_string()).collect::<Vec<_>>().join(","));
    match kind {
        Hstore => write_value(out, kind, &format!("{UNAVAILABLE:?}=>{UNAVAILABLE:?}"))?,
        Bits { .. } | Vector(_) if !is_required => return None,
        Bits { .. } | Common(Bytes) => out.bytes(UNAVAILABLE.as_bytes()),
        Vector(_) => write_value(out, kind, &numbers)?,
        Array(item)
            if is_required || matches!(**item, Common(Text | Json | Uuid | Bytes | Int32 | Int64 | Date)) =>
        {
            match (&**item, item.schema().kind) {
                (Common(Uuid), _) => write_value(out, kind, UNAVAILABLE_UUIDS)?,
                (Common(Bytes), _) | (_, "string" | "array") => {
                    out.array(iter::once(item), |out, item| {
                        write_unavailable(start_item(out, item), item, true)
                    })?;
                }
                (_, "int32" | "int64") => write_value(out, &Array(Common(Int64).into()), &numbers)?,
                _ => write_value(out, kind, &numbers)?,
            }
        }
        _ => (kind.schema().kind == "string").then(|| out.string(UNAVAILABLE))?,
    }
    Some(())
}

fn start_item<'a, 'b>(out: &'a mut Output<'b>, item: &ValueType) -> &'a mut Output<'b> {
    if item.is_optional_item() { out.present() } else { out }
}

/// Converts money such as `-$1,234.50` to a number.
fn without_currency(text: &str) -> Cow<'_, str> {
    if text.contains('$') { text.replace(['$', ','], "").into() } else { text.into() }
}

fn is_special_number(text: &str) -> bool {
    matches!(text, "NaN" | "Infinity" | "-Infinity")
}

/// Returns a decimal with `scale` digits after the point, unless that would round. Only a default or a zero can have others.
fn decimal_text(text: &str, scale: Option<usize>) -> Option<Cow<'_, str>> {
    match text {
        "NaN" => return Some("NAN".into()),
        "Infinity" => return Some("POSITIVE_INFINITY".into()),
        "-Infinity" => return Some("NEGATIVE_INFINITY".into()),
        _ => {}
    }
    let text = without_currency(text);
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let digits = whole.strip_prefix('-').unwrap_or(whole);
    if digits.is_empty() || !digits.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let Some(scale) = scale.filter(|scale| *scale != fraction.len()) else { return Some(text) };
    let (point, fraction) = (if scale > 0 { "." } else { "" }, fraction.trim_end_matches('0'));
    (fraction.len() <= scale).then(|| format!("{whole}{point}{fraction:0<scale$}").into())
}

/// Writes a date in days, and a time or a timestamp in milliseconds, rounded down.
fn write_connect_time(out: &mut Output<'_>, kind: FieldType, text: &str) -> Option<()> {
    const MILLIS_PER_DAY: i64 = MICROS_PER_DAY / 1_000;
    let is_header = out.encoding == Encoding::Header;
    let millis = match kind {
        FieldType::Date if !is_header || text.ends_with("infinity") => return write_common(out, kind, text),
        FieldType::Date => as_number(kind, text)? * MILLIS_PER_DAY,
        FieldType::Time { .. } => time_of_day(text)? / 1_000,
        _ => as_number(FieldType::Timestamp { digits: 3 }, text)
            .or_else(|| Some(as_number(FieldType::Timestamp { digits: 6 }, text)?.div_euclid(1_000)))?,
    };
    if !is_header {
        out.integer(millis);
        return Some(());
    }
    // A header has ISO 8601 without quotes. Kafka Connect chooses its parts by the number alone.
    let (of_day, date) = (millis.rem_euclid(MILLIS_PER_DAY), text.split(' ').next()?);
    let [hours, minutes, seconds] = [of_day / 3_600_000, of_day / 60_000 % 60, of_day / 1_000 % 60];
    let time = format!("{hours:02}:{minutes:02}:{seconds:02}.{:03}Z", of_day % 1_000);
    match (millis < MILLIS_PER_DAY, of_day) {
        (true, _) => out.syntax(&time),
        (false, 0) => out.syntax(date),
        (false, _) => out.syntax(date).syntax("T").syntax(&time),
    };
    Some(())
}

fn write_decimal(out: &mut Output<'_>, text: &str, scale: usize) -> Option<()> {
    if out.encoding != Encoding::Header {
        return write_unscaled(out, text, scale);
    }
    out.syntax(text);
    Some(())
}

/// Writes `text` times `10^scale` as bytes, in the shortest big-endian two's complement form.
fn write_unscaled(out: &mut Output<'_>, text: &str, scale: usize) -> Option<()> {
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |text| (-1, text));
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let fraction = fraction.trim_end_matches('0');
    let zeros = iter::repeat_n(b'0', scale.checked_sub(fraction.len())?);
    let mut digits = whole.bytes().chain(fraction.bytes()).chain(zeros).peekable();
    // The number is `high`, followed by the bytes of `low`, which only more than 18 digits need.
    let (mut high, mut low) = (0_i128, Vec::new());
    while digits.peek().is_some() {
        while i64::try_from(high).is_err() {
            low.push(high.to_le_bytes()[0]);
            high >>= 8;
        }
        let (mut carry, mut factor) = (0_i128, 1_i128);
        for digit in digits.by_ref().take(18) {
            (carry, factor) = (carry * 10 + sign * i128::from(char::from(digit).to_digit(10)?), factor * 10);
        }
        for byte in &mut low {
            carry += i128::from(*byte) * factor;
            (*byte, carry) = (carry.to_le_bytes()[0], carry >> 8);
        }
        high = high * factor + carry;
    }
    let high = &high.to_be_bytes()[16 - decimal_length(high)..];
    low.reverse();
    if low.is_empty() {
        out.bytes(high)
    } else {
        out.bytes(&[high, &low[..]].concat())
    }
    Some(())
}

/// Converts an interval such as `P1Y2M-3DT4H5M6.5S`. Debezium uses floats, so the order of the steps determines the result.
fn interval_micros(text: &str) -> Option<i64> {
    let text = text.strip_prefix('P')?;
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let amount = |text: &str, unit: char| match text.split_once(unit) {
        Some((before, _)) => before.rsplit(char::is_alphabetic).next()?.parse::<f64>().ok(),
        None => Some(0.0),
    };
    let days = (amount(date, 'Y')? * 12.0 + amount(date, 'M')?) * (365.25 / 12.0) + amount(date, 'D')?;
    let minutes = (days * 24.0 + amount(time, 'H')?) * 60.0 + amount(time, 'M')?;
    Some(((minutes * 60.0 + amount(time, 'S')?) * 1e6) as i64)
}

/// Writes a time such as `12:00:00.5+05:30` in UTC.
fn write_zoned_time(out: &mut Output<'_>, text: &str) -> Option<()> {
    let (time, zone) = text.split_at(text.find(['+', '-'])?);
    let parts = zone[1..].split(':').zip([3_600, 60, 1]);
    let offset =
        parts.map(|(part, unit)| Some(i64::from(part.parse::<u8>().ok()?) * unit)).sum::<Option<i64>>()?;
    let offset = if zone.starts_with('-') { -offset } else { offset };
    let seconds = (time_of_day(time)? - offset * 1_000_000).rem_euclid(MICROS_PER_DAY) / 1_000_000;
    let (hours, minutes, seconds, fraction) =
        (seconds / 3_600, seconds / 60 % 60, seconds % 60, time.get(8..)?);
    out.string_with(|into| write_text(into, format_args!("{hours:02}:{minutes:02}:{seconds:02}{fraction}Z")));
    Some(())
}

/// Converts `"a"=>"1", "b"=>NULL` to a JSON object, with its members in the order of Java's hash map.
pub(super) fn hstore_json(mut text: &str) -> Option<String> {
    let mut members = Vec::new();
    while !text.is_empty() {
        let name = take_item(&mut text)?;
        text = text.strip_prefix("=>")?;
        let value = take_item(&mut text).map_or("null".to_owned(), |value| Encoding::JsonText.quote(&value));
        text = text.trim_start_matches([',', ' ']);
        let hash =
            name.encode_utf16().fold(0_u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
        members
            .push(((hash ^ (hash >> 16)) as usize, format!("{}:{value}", Encoding::JsonText.quote(&name))));
    }
    let buckets = (members.len() * 4).div_ceil(3).next_power_of_two().max(16);
    members.sort_by_key(|(hash, _)| hash % buckets);
    Some(format!("{{{}}}", members.into_iter().map(|(_, member)| member).collect::<Vec<_>>().join(",")))
}

/// Returns the items of an array with one dimension, such as `{1,NULL,"a b"}` or `[0:1]={a,b}`.
fn array_items(text: &str) -> Option<impl Iterator<Item = Option<Cow<'_, str>>>> {
    let mut rest = text.split_once('{')?.1.strip_suffix('}').filter(|items| !items.starts_with('{'))?;
    Some(iter::from_fn(move || {
        rest = rest.strip_prefix(',').unwrap_or(rest);
        (!rest.is_empty()).then(|| take_item(&mut rest))
    }))
}

/// Removes a word or a quoted string from the start of `text`. Returns `None` for a null.
fn take_item<'a>(text: &mut &'a str) -> Option<Cow<'a, str>> {
    if let Some((item, rest)) = text.strip_prefix('"').map(split_quoted) {
        *text = rest;
        return Some(item);
    }
    let word;
    (word, *text) = text.split_at(text.find(',').unwrap_or(text.len()));
    (word != "NULL").then_some(word.into())
}
