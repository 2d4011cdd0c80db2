//! The `cmsgpack` library. Like the one in Redis, it knows neither the binary nor the extension types of the format.

use mlua::{MultiValue, Table, Value};

use super::budget::{MAX_DEPTH, convert_to_lua};
use super::native::{NativeCall, NativeFn, Returned, as_number, one};

pub(super) const FUNCTIONS: &[(&str, NativeFn)] =
    &[("pack", pack), ("unpack", unpack), ("unpack_one", unpack_one), ("unpack_limit", unpack_limit)];

/// As in Redis, deeper tables are packed as nil, which also ends cycles.
const MAX_PACKED_DEPTH: usize = 16;

fn pack(call: &NativeCall<'_>) -> Returned {
    if call.arguments.is_empty() {
        return Err(call.bad_argument(0, "MessagePack pack needs input."));
    }
    call.check_held_values(0)?;
    let mut encoder = Encoder { call, output: Vec::new() };
    for argument in &call.arguments {
        encoder.value(argument, 0)?;
    }
    one(call.new_string(&encoder.output)?)
}

struct Encoder<'a> {
    call: &'a NativeCall<'a>,
    output: Vec<u8>,
}

impl Encoder<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        self.call.state.budget.charge(1)?;
        match (value, as_number(value)) {
            (_, Some(number)) => self.number(number),
            (Value::Boolean(flag), _) => self.output.push(0xc2 + u8::from(*flag)),
            (Value::String(text), _) => self.string(&text.as_bytes())?,
            (Value::Table(table), _) if depth < MAX_PACKED_DEPTH => self.table(table, depth + 1)?,
            _ => self.output.push(0xc0),
        }
        self.call.state.budget.check_buffer(self.output.len())
    }

    /// Writes a tag and the lowest `size` bytes of `bits`.
    fn put(&mut self, tag: u8, bits: u64, size: usize) {
        self.output.push(tag);
        self.output.extend_from_slice(&bits.to_be_bytes()[8 - size..]);
    }

    /// Writes the shortest form that loses nothing.
    fn number(&mut self, number: f64) {
        let single = number as f32;
        if number.fract() == 0.0 && (i64::MIN as f64..i64::MAX as f64).contains(&number) {
            self.integer(number as i64);
        } else if f64::from(single).to_bits() == number.to_bits() && !number.is_nan() {
            self.put(0xca, u64::from(single.to_bits()), 4);
        } else {
            self.put(0xcb, number.to_bits(), 8);
        }
    }

    fn integer(&mut self, integer: i64) {
        let (tag, size) = match integer {
            -0x20..0x80 => (integer as u8, 0),
            0x80..0x100 => (0xcc, 1),
            0x100..0x1_0000 => (0xcd, 2),
            0x1_0000..0x1_0000_0000 => (0xce, 4),
            0x1_0000_0000.. => (0xcf, 8),
            -0x80..-0x20 => (0xd0, 1),
            -0x8000..-0x80 => (0xd1, 2),
            -0x8000_0000..-0x8000 => (0xd2, 4),
            _ => (0xd3, 8),
        };
        self.put(tag, integer.cast_unsigned(), size);
    }

    fn string(&mut self, text: &[u8]) -> mlua::Result<()> {
        self.call.state.budget.charge_bytes(text.len())?;
        self.call.state.budget.check_buffer(self.output.len() + text.len())?;
        let (tag, size) = match text.len() {
            0..0x20 => (0xa0 + text.len() as u8, 0),
            0x20..0x100 => (0xd9, 1),
            0x100..0x1_0000 => (0xda, 2),
            _ => (0xdb, 4),
        };
        self.put(tag, text.len() as u64, size);
        self.output.extend_from_slice(text);
        Ok(())
    }

    /// A table is an array if its keys are exactly 1 to n, and otherwise a map.
    fn table(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        let (mut count, mut greatest) = (0_u64, 0_u64);
        for entry in table.pairs::<Value, Value>() {
            self.call.state.budget.charge(1)?;
            count += 1;
            greatest = match entry?.0 {
                Value::Integer(index @ 1..) => greatest.max(index.cast_unsigned()),
                _ => u64::MAX,
            };
        }
        let is_array = greatest == count;
        let (short_tag, long_tag): (u8, u8) = if is_array { (0x90, 0xdc) } else { (0x80, 0xde) };
        match count {
            0..0x10 => self.output.push(short_tag + count as u8),
            0x10..0x1_0000 => self.put(long_tag, count, 2),
            _ => self.put(long_tag + 1, count, 4),
        }
        if is_array {
            for index in 1..=count as usize {
                self.value(&table.raw_get::<Value>(index)?, depth)?;
            }
            return Ok(());
        }
        for entry in table.pairs::<Value, Value>() {
            let (key, value) = entry?;
            self.value(&key, depth)?;
            self.value(&value, depth)?;
        }
        Ok(())
    }
}

fn unpack(call: &NativeCall<'_>) -> Returned {
    unpack_from(call, 0, 0)
}

fn unpack_one(call: &NativeCall<'_>) -> Returned {
    unpack_from(call, 1, call.integer_or(2, 0)?)
}

fn unpack_limit(call: &NativeCall<'_>) -> Returned {
    unpack_from(call, call.integer(2)?, call.integer_or(3, 0)?)
}

/// Returns the next offset, which is -1 at the end, and up to `limit` values. If `limit` and `offset` are both zero,
/// returns all values and no offset.
fn unpack_from(call: &NativeCall<'_>, limit: i64, offset: i64) -> Returned {
    let input = call.string(1)?.as_bytes();
    let length = input.len();
    let (Ok(limit), Ok(start)) = (usize::try_from(limit), usize::try_from(offset)) else {
        return Err(call.error("the offset and the limit must not be negative"));
    };
    let Some(rest) = input.get(start..) else {
        return Err(call.error(format_args!("Start offset {start} greater than input length {length}.")));
    };
    let wants_all = limit == 0 && start == 0;
    let (mut decoder, mut values) = (Decoder { call, rest }, MultiValue::new());
    convert_to_lua(call.lua, rest.len(), || {
        while !decoder.rest.is_empty() && (wants_all || values.len() < limit) {
            call.check_held_values(values.len())?;
            values.push_back(decoder.value(0)?);
        }
        Ok(())
    })?;
    if !wants_all {
        let next = if decoder.rest.is_empty() { -1.0 } else { (length - decoder.rest.len()) as f64 };
        values.push_front(Value::Number(next));
    }
    Ok(values)
}

struct Decoder<'a> {
    call: &'a NativeCall<'a>,
    rest: &'a [u8],
}

impl<'a> Decoder<'a> {
    fn take(&mut self, size: usize) -> mlua::Result<&'a [u8]> {
        let Some((taken, rest)) = self.rest.split_at_checked(size) else {
            return Err(self.call.error("Missing bytes in input."));
        };
        self.rest = rest;
        Ok(taken)
    }

    fn unsigned(&mut self, size: usize) -> mlua::Result<u64> {
        Ok(self.take(size)?.iter().fold(0_u64, |bits, byte| (bits << 8) | u64::from(*byte)))
    }

    fn value(&mut self, depth: usize) -> mlua::Result<Value> {
        self.call.state.budget.charge(1)?;
        let tag = self.take(1)?[0];
        // Consecutive tags of one type double the size of the number or length that follows.
        let size_after = |first_tag: u8, first_size: usize| first_size << (tag - first_tag);
        let length = match tag {
            0x80..=0x9f => u64::from(tag & 0x0f),
            0xa0..=0xbf => u64::from(tag & 0x1f),
            0xd9..=0xdb => self.unsigned(size_after(0xd9, 1))?,
            0xdc | 0xdd => self.unsigned(size_after(0xdc, 2))?,
            0xde | 0xdf => self.unsigned(size_after(0xde, 2))?,
            _ => 0,
        } as usize;
        Ok(match tag {
            0x00..=0x7f | 0xe0..=0xff => Value::Number(f64::from(tag.cast_signed())),
            0xc0 => Value::Nil,
            0xc2 | 0xc3 => Value::Boolean(tag == 0xc3),
            0xca => Value::Number(f64::from(f32::from_bits(self.unsigned(4)? as u32))),
            0xcb => Value::Number(f64::from_bits(self.unsigned(8)?)),
            // Redis reads an unsigned integer of 2^63 or more as negative.
            0xcc..=0xcf => Value::Number(self.unsigned(size_after(0xcc, 1))?.cast_signed() as f64),
            0xd0..=0xd3 => {
                let size = size_after(0xd0, 1);
                let unused = 64 - 8 * size;
                Value::Number(((self.unsigned(size)? << unused).cast_signed() >> unused) as f64)
            }
            0xa0..=0xbf | 0xd9..=0xdb => {
                let text = self.take(length)?;
                self.call.state.budget.charge_bytes(length)?;
                self.call.new_string(text)?
            }
            0x90..=0x9f | 0xdc | 0xdd => self.table(length, false, depth + 1)?,
            0x80..=0x8f | 0xde | 0xdf => self.table(length, true, depth + 1)?,
            _ => return Err(self.call.error("Bad data format in input.")),
        })
    }

    /// The table grows as it is filled, because the input may claim any length.
    fn table(&mut self, length: usize, is_map: bool, depth: usize) -> mlua::Result<Value> {
        if depth > MAX_DEPTH {
            return Err(self.call.error(format_args!("too many nested data structures ({depth})")));
        }
        let table = self.call.lua.create_table()?;
        for index in 1..=length {
            let key = if is_map { self.value(depth)? } else { Value::Number(index as f64) };
            let value = self.value(depth)?;
            match key {
                Value::Nil => return Err(mlua::Error::runtime("table index is nil")),
                Value::Number(number) if number.is_nan() => {
                    return Err(mlua::Error::runtime("table index is NaN"));
                }
                key => table.raw_set(key, value)?,
            }
        }
        Ok(Value::Table(table))
    }
}
