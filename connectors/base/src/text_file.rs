//! Reads the text files that operators write: configuration, tokens, secrets and certificates.
//!
//! Windows editors often start a file with a byte order mark, and Windows PowerShell redirects output as UTF-16. Both
//! are converted to plain UTF-8 here. Line endings are kept, so callers must accept CRLF.

use std::borrow::Cow;
use std::io::{self, Read};
use std::path::Path;

const UTF8_MARK: &[u8] = b"\xEF\xBB\xBF";
/// The maximum size of a file. A configuration with 10,000 trees needs a few MiB, and a bundle of all public CAs less than one.
const MAX_FILE_BYTES: u64 = 64 * 1024 * 1024;

/// Reads a file as text.
///
/// # Errors
/// Fails if the file cannot be read, is larger than 64 MiB, or is neither UTF-8 nor UTF-16 with a byte order mark.
pub fn read(path: &Path) -> io::Result<String> {
    String::from_utf8(read_bytes(path)?).map_err(|_| {
        io::Error::new(io::ErrorKind::InvalidData, "it is not UTF-8 text; save it with the encoding UTF-8")
    })
}

/// Like [`read`], but keeps bytes that are not UTF-8, which the comments of a PEM file may contain.
///
/// # Errors
/// Fails if the file cannot be read or is too large.
pub fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    Ok(to_plain_utf8(&read_raw(path)?))
}

/// Returns the text of a file only if it has to be converted, for libraries that otherwise read the file themselves.
pub fn read_if_converted(path: &Path) -> Option<String> {
    let raw = read_raw(path).ok()?;
    let plain = to_plain_utf8(&raw);
    (plain != raw).then(|| String::from_utf8_lossy(&plain).into_owned())
}

#[expect(clippy::disallowed_methods, reason = "these files belong to the machine, not to the site's data")]
fn read_raw(path: &Path) -> io::Result<Vec<u8>> {
    let (file, mut raw) = (std::fs::File::open(path)?, Vec::new());
    // A pipe or a device has no length, so the read is limited as well.
    if file.metadata()?.len() > MAX_FILE_BYTES
        || file.take(MAX_FILE_BYTES + 1).read_to_end(&mut raw)? as u64 > MAX_FILE_BYTES
    {
        let message =
            format!("it is over the limit of {} MiB, so it is probably the wrong file", MAX_FILE_BYTES >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(raw)
}

fn to_plain_utf8(raw: &[u8]) -> Vec<u8> {
    let utf8 = match raw {
        [0xFF, 0xFE, units @ ..] => Cow::Owned(from_utf16(units, u16::from_le_bytes)),
        [0xFE, 0xFF, units @ ..] => Cow::Owned(from_utf16(units, u16::from_be_bytes)),
        _ => Cow::Borrowed(raw),
    };
    // Any line can start with a mark, because `cat site.crt intermediate.crt` keeps the mark of the second file.
    let lines = utf8.split_inclusive(|byte| *byte == b'\n');
    lines.flat_map(|line| line.strip_prefix(UTF8_MARK).unwrap_or(line)).copied().collect()
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Vec<u8> {
    let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
    String::from_utf16_lossy(&units).into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_encoding_that_windows_writes_gives_the_same_text() {
        let (text, marked) = ("größe\r\n2\r\n", "\u{feff}größe\r\n2\r\n");
        for raw in [
            text.into(),
            marked.into(),
            "\u{feff}größe\r\n\u{feff}2\r\n".into(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ] {
            assert_eq!(to_plain_utf8(&raw), text.as_bytes(), "{raw:?}");
        }
        assert_eq!(to_plain_utf8(b"caf\xE9\n"), b"caf\xE9\n");
    }
}
