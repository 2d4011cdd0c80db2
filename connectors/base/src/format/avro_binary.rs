//! The primitives of Avro's binary encoding.

/// Appends an `int` or a `long`, as a zigzag variable-length integer.
pub(super) fn write_long(into: &mut Vec<u8>, number: i64) {
    let mut rest = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while rest >= 0x80 {
        into.push(rest.to_le_bytes()[0] | 0x80);
        rest >>= 7;
    }
    into.push(rest.to_le_bytes()[0]);
}

/// Appends a length, or the index of a union's branch or an enum's symbol.
pub(super) fn write_count(into: &mut Vec<u8>, count: usize) {
    write_long(into, i64::try_from(count).expect("a length in memory fits into 63 bits"));
}

/// Appends `bytes` or a `string`.
pub(super) fn write_bytes(into: &mut Vec<u8>, bytes: &[u8]) {
    write_count(into, bytes.len());
    into.extend_from_slice(bytes);
}

/// Appends the digits of a decimal as `bytes`, in the shortest two's complement form.
#[cfg(feature = "avro")]
pub(super) fn write_decimal(into: &mut Vec<u8>, unscaled: i128) {
    write_bytes(into, &unscaled.to_be_bytes()[16 - decimal_length(unscaled)..]);
}

/// Returns how many bytes a number needs with its sign bit. For example, 127 and -128 need one, and 128 needs two.
pub(super) fn decimal_length(unscaled: i128) -> usize {
    let magnitude = if unscaled < 0 { !unscaled } else { unscaled };
    (128 - magnitude.leading_zeros()) as usize / 8 + 1
}
