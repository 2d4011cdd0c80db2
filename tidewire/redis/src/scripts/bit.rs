//! The `bit` library, whose operations take and return signed 32-bit integers.

use mlua::Value;

use super::native::{NativeCall, NativeFn, Returned, one};

pub(super) const FUNCTIONS: &[(&str, NativeFn)] = &[
    ("tobit", |call| unary(call, |bits| bits)),
    ("bnot", |call| unary(call, |bits| !bits)),
    ("bswap", |call| unary(call, u32::swap_bytes)),
    ("band", |call| combine(call, |left, right| left & right)),
    ("bor", |call| combine(call, |left, right| left | right)),
    ("bxor", |call| combine(call, |left, right| left ^ right)),
    ("lshift", |call| shift(call, |bits, count| bits << count)),
    ("rshift", |call| shift(call, |bits, count| bits >> count)),
    ("arshift", |call| shift(call, |bits, count| (bits.cast_signed() >> count).cast_unsigned())),
    ("rol", |call| shift(call, u32::rotate_left)),
    ("ror", |call| shift(call, u32::rotate_right)),
    ("tohex", tohex),
];

/// Adding 2^52 + 2^51 rounds a number to an integer, and leaves that in the low bits of the sum.
const ROUNDING_OFFSET: f64 = 6_755_399_441_055_744.0;

fn operand(call: &NativeCall<'_>, position: usize) -> mlua::Result<u32> {
    call.state.budget.charge(1)?;
    Ok((call.number(position)? + ROUNDING_OFFSET).to_bits() as u32)
}

fn signed(bits: u32) -> Returned {
    one(Value::Number(f64::from(bits.cast_signed())))
}

fn unary(call: &NativeCall<'_>, operation: fn(u32) -> u32) -> Returned {
    signed(operation(operand(call, 1)?))
}

fn combine(call: &NativeCall<'_>, operation: fn(u32, u32) -> u32) -> Returned {
    let mut bits = operand(call, 1)?;
    // Redis reports the last invalid argument.
    for position in (2..=call.arguments.len()).rev() {
        bits = operation(bits, operand(call, position)?);
    }
    signed(bits)
}

fn shift(call: &NativeCall<'_>, operation: fn(u32, u32) -> u32) -> Returned {
    signed(operation(operand(call, 1)?, operand(call, 2)? % 32))
}

/// A negative number of digits selects uppercase.
fn tohex(call: &NativeCall<'_>) -> Returned {
    let bits = operand(call, 1)?;
    let digits = if call.arguments.len() < 2 { 8 } else { operand(call, 2)?.cast_signed() };
    let text = if digits < 0 { format!("{bits:08X}") } else { format!("{bits:08x}") };
    let skipped = text.len().saturating_sub(digits.unsigned_abs() as usize);
    one(call.new_string(&text.as_bytes()[skipped..])?)
}
