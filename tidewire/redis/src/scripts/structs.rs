//! The `struct` library, with the sizes and the default byte order of Redis on a 64-bit little-endian machine.

use mlua::{MultiValue, Value};

use super::native::{NativeCall, NativeFn, Returned, one};

pub(super) const FUNCTIONS: &[(&str, NativeFn)] = &[("pack", pack), ("unpack", unpack), ("size", size)];

const MAX_INTEGER_BYTES: usize = 32;

/// An option of a format that stands for data.
struct Field {
    letter: u8,
    /// Zero for `s` and `c0`, whose size depends on the data.
    size: usize,
    /// The number of unused bytes before the field.
    padding: usize,
}

/// Reads a format string, and keeps the byte order and alignment that it has selected so far.
struct Format<'a> {
    call: &'a NativeCall<'a>,
    rest: &'a [u8],
    is_big_endian: bool,
    alignment: usize,
}

impl<'a> Format<'a> {
    fn new(call: &'a NativeCall<'a>, text: &'a [u8]) -> mlua::Result<Self> {
        call.state.budget.charge(1 + text.len())?;
        let rest = &text[..memchr::memchr(0, text).unwrap_or(text.len())];
        Ok(Self { call, rest, is_big_endian: false, alignment: 1 })
    }

    fn number_or(&mut self, default: usize) -> mlua::Result<usize> {
        let count = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        if count == 0 {
            return Ok(default);
        }
        let (digits, rest) = self.rest.split_at(count);
        self.rest = rest;
        let number = digits
            .iter()
            .try_fold(0_i32, |sum, digit| sum.checked_mul(10)?.checked_add(i32::from(*digit - b'0')));
        number.map(|number| number as usize).ok_or_else(|| self.call.error("integral size overflow"))
    }

    /// Returns the next field, given the offset at which the previous one ended.
    fn next_field(&mut self, offset: usize) -> mlua::Result<Option<Field>> {
        while let Some((&letter, rest)) = self.rest.split_first() {
            self.rest = rest;
            let size = match letter {
                b's' => 0,
                b'b' | b'B' | b'x' => 1,
                b'h' | b'H' => 2,
                b'f' => 4,
                b'l' | b'L' | b'T' | b'd' => 8,
                b'c' => self.number_or(1)?,
                b'i' | b'I' => self.number_or(4)?,
                _ => {
                    self.configure(letter)?;
                    continue;
                }
            };
            if letter != b'c' && size > MAX_INTEGER_BYTES {
                let message = format!("integral size {size} is larger than limit of {MAX_INTEGER_BYTES}");
                return Err(self.call.error(message));
            }
            let unit = if letter == b'c' { 1 } else { size.clamp(1, self.alignment) };
            let padding = (unit - (offset & (unit - 1))) & (unit - 1);
            return Ok(Some(Field { letter, size, padding }));
        }
        Ok(None)
    }

    fn configure(&mut self, letter: u8) -> mlua::Result<()> {
        match letter {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = letter == b'>',
            b'!' => {
                self.alignment = self.number_or(8)?;
                if !self.alignment.is_power_of_two() {
                    return Err(self
                        .call
                        .error(format_args!("alignment {} is not a power of 2", self.alignment)));
                }
            }
            _ => {
                let reason = format!("invalid format option '{}'", char::from(letter));
                return Err(self.call.bad_argument(1, &reason));
            }
        }
        Ok(())
    }

    /// Appends a number as `size` bytes. Those beyond the eighth are zero, even for a negative integer.
    fn write_number(&self, field: &Field, number: f64, output: &mut Vec<u8>) {
        let bits = match field.letter {
            b'f' => u64::from((number as f32).to_bits()),
            b'd' => number.to_bits(),
            _ if number < 0.0 => (number as i64).cast_unsigned(),
            _ => number as u64,
        };
        let start = output.len();
        output.extend_from_slice(&bits.to_le_bytes());
        output.resize(start + field.size, 0);
        if self.is_big_endian {
            output[start..].reverse();
        }
    }

    fn read_number(&self, field: &Field, bytes: &[u8]) -> f64 {
        let append = |bits: u64, byte: &u8| (bits << 8) | u64::from(*byte);
        let bits =
            if self.is_big_endian { bytes.iter().fold(0, append) } else { bytes.iter().rfold(0, append) };
        // The sign bit and all above it. For more than eight bytes the shift wraps around, as it does in Redis.
        let sign = u64::MAX.wrapping_shl((8 * field.size as u32).wrapping_sub(1));
        match field.letter {
            b'f' => f64::from(f32::from_bits(bits as u32)),
            b'd' => f64::from_bits(bits),
            b'b' | b'h' | b'i' | b'l' if bits & sign != 0 => (bits | sign).cast_signed() as f64,
            _ => bits as f64,
        }
    }
}

fn pack(call: &NativeCall<'_>) -> Returned {
    let text = call.string(1)?.as_bytes();
    let mut format = Format::new(call, &text)?;
    let (mut output, mut position) = (Vec::<u8>::new(), 2);
    while let Some(field) = format.next_field(output.len())? {
        output.resize(output.len() + field.padding, 0);
        match field.letter {
            b'x' => output.push(0),
            b'c' | b's' => {
                let string = call.string(position)?.as_bytes();
                let size = if field.size == 0 { string.len() } else { field.size };
                // Redis blames the next argument.
                let bytes =
                    string.get(..size).ok_or_else(|| call.bad_argument(position + 1, "string too short"))?;
                call.state.budget.charge_bytes(size)?;
                call.state.budget.check_buffer(output.len() + size)?;
                output.extend_from_slice(bytes);
                if field.letter == b's' {
                    output.push(0);
                }
            }
            _ => format.write_number(&field, call.number(position)?, &mut output),
        }
        position += usize::from(field.letter != b'x');
        call.state.budget.check_buffer(output.len())?;
    }
    one(call.new_string(&output)?)
}

/// Returns the values, and then the position of the first byte that was not read.
fn unpack(call: &NativeCall<'_>) -> Returned {
    let (text, input) = (call.string(1)?.as_bytes(), call.string(2)?.as_bytes());
    let mut format = Format::new(call, &text)?;
    let start = usize::try_from(call.integer_or(3, 1)?).ok().and_then(|position| position.checked_sub(1));
    let mut offset = start.ok_or_else(|| call.bad_argument(3, "offset must be 1 or greater"))?;
    let too_short = || call.bad_argument(2, "data string too short");
    let mut values = MultiValue::new();
    while let Some(field) = format.next_field(offset)? {
        call.check_held_values(values.len())?;
        offset += field.padding;
        let rest = input.get(offset..).ok_or_else(too_short)?;
        let size = match (field.letter, field.size) {
            (b's', _) => {
                1 + memchr::memchr(0, rest).ok_or_else(|| call.error("unfinished string in data"))?
            }
            // The previous value is the length, and is not returned.
            (b'c', 0) => {
                let length = call.lua.coerce_number(values.pop_back().unwrap_or(Value::Nil))?;
                let length = length.ok_or_else(|| call.error("format 'c0' needs a previous size"))?;
                usize::try_from(length as i64).map_err(|_| too_short())?
            }
            (_, size) => size,
        };
        let bytes = rest.get(..size).ok_or_else(too_short)?;
        call.state.budget.charge_bytes(size)?;
        match field.letter {
            b'x' => {}
            b'c' => values.push_back(call.new_string(bytes)?),
            b's' => values.push_back(call.new_string(&bytes[..size - 1])?),
            _ => values.push_back(Value::Number(format.read_number(&field, bytes))),
        }
        offset += size;
    }
    values.push_back(Value::Number((offset + 1) as f64));
    Ok(values)
}

fn size(call: &NativeCall<'_>) -> Returned {
    let text = call.string(1)?.as_bytes();
    let (mut format, mut total) = (Format::new(call, &text)?, 0_usize);
    while let Some(field) = format.next_field(total)? {
        match (field.letter, field.size) {
            (b's', _) => return Err(call.bad_argument(1, "option 's' has no fixed size")),
            (b'c', 0) => return Err(call.bad_argument(1, "option 'c0' has no fixed size")),
            _ => total = total.saturating_add(field.padding + field.size),
        }
    }
    one(Value::Number(total as f64))
}
