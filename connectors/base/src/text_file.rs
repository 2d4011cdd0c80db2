//! Reads the text files that operators write: configuration, tokens, secrets and certificates.
//!
//! Windows editors often start a file with a byte order mark, and Windows PowerShell redirects output as UTF-16. Both
//! are converted to plain UTF-8 here. Line endings are kept, so callers must accept CRLF.

use std::borrow::Cow;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};

const UTF8_MARK: &[u8] = b"\xEF\xBB\xBF";
/// The maximum size of a file. A bundle of all public CAs needs less than one MiB.
const MAX_FILE_BYTES: u64 = 64 * 1024 * 1024;
/// The maximum size of a TOML file, which takes about 100 times that to parse. A hub with 4,096 shops needs about half.
const MAX_TOML_BYTES: u64 = 4 * 1024 * 1024;
/// The maximum number of characters in it that can start a table, which takes kilobytes however short it is.
const MAX_TOML_TABLES: usize = 100_000;

/// Reads a file as text.
///
/// # Errors
/// Fails like [`read_bytes`], or if the file is neither UTF-8 nor UTF-16 with a byte order mark.
pub fn read(path: &Path) -> io::Result<String> {
    to_string(read_bytes(path)?)
}

/// Like [`read`], for a file that is then parsed as TOML.
///
/// # Errors
/// Also fails like [`check_toml_size`].
pub fn read_toml(path: &Path) -> io::Result<String> {
    // UTF-16 takes twice the bytes.
    let raw = read_at_most(path, 2 * MAX_TOML_BYTES)?.ok_or_else(|| too_large(MAX_TOML_BYTES))?;
    let text = to_string(to_text(&raw)?)?;
    check_toml_size(&text).map(|()| text)
}

/// Checks that a TOML text can be parsed in a few hundred MiB of memory.
///
/// # Errors
/// Returns `FileTooLarge` with the limit that it exceeds.
pub fn check_toml_size(text: &str) -> io::Result<()> {
    if text.len() as u64 > MAX_TOML_BYTES {
        return Err(too_large(MAX_TOML_BYTES));
    }
    if text.matches(['[', '{', '.']).count() > MAX_TOML_TABLES {
        let message = format!("it is over the limit of {MAX_TOML_TABLES} opening brackets, braces and dots");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(())
}

fn to_string(bytes: Vec<u8>) -> io::Result<String> {
    String::from_utf8(bytes).map_err(|_| {
        io::Error::new(io::ErrorKind::InvalidData, "it is not UTF-8 text; save it with the encoding UTF-8")
    })
}

/// Like [`read`], but keeps bytes that are not UTF-8, which the comments of a PEM file may contain.
///
/// # Errors
/// Fails if the file cannot be read, is too large, or has a byte order mark at the start of a later line.
pub fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    to_text(&read_raw(path)?)
}

/// Reads the secret of a mailbox, which may be text or random bytes.
///
/// # Errors
/// Fails if the file cannot be read or is too large.
pub fn read_secret(path: &Path) -> io::Result<Vec<u8>> {
    Ok(to_secret(&read_raw(path)?))
}

/// Returns the text of a file only if it has to be converted, for libraries that otherwise read the file themselves.
pub fn read_if_converted(path: &Path) -> Option<String> {
    let raw = read_raw(path).ok()?;
    let plain = to_text(&raw).ok()?;
    (plain != raw).then(|| String::from_utf8_lossy(&plain).into_owned())
}

fn read_raw(path: &Path) -> io::Result<Vec<u8>> {
    read_at_most(path, MAX_FILE_BYTES)?.ok_or_else(|| too_large(MAX_FILE_BYTES))
}

/// Returns `None` if the file has more than `limit` bytes.
#[expect(clippy::disallowed_methods, reason = "these files belong to the machine, not to the site's data")]
fn read_at_most(path: &Path, limit: u64) -> io::Result<Option<Vec<u8>>> {
    let (file, mut raw) = (std::fs::File::open(path)?, Vec::new());
    // A pipe or a device has no length, so the read is limited as well.
    let fits = file.metadata()?.len() <= limit && file.take(limit + 1).read_to_end(&mut raw)? as u64 <= limit;
    Ok(fits.then_some(raw))
}

fn too_large(limit: u64) -> io::Error {
    let message = format!("it is over the limit of {} MiB, so it is probably the wrong file", limit >> 20);
    io::Error::new(io::ErrorKind::FileTooLarge, message)
}

/// Converts UTF-16 that has a byte order mark, and returns anything else as it is.
fn without_utf16(raw: &[u8]) -> Cow<'_, [u8]> {
    match Encoding::for_bom(raw) {
        // An odd byte at the end, such as the line feed that `echo >> FILE` adds, is ignored.
        Some((encoding, mark)) if encoding != UTF_8 => encoding
            .decode_without_bom_handling(&raw[mark..raw.len() & !1])
            .0
            .into_owned()
            .into_bytes()
            .into(),
        _ => raw.into(),
    }
}

fn to_text(raw: &[u8]) -> io::Result<Vec<u8>> {
    let utf8 = without_utf16(raw);
    let text = utf8.strip_prefix(UTF8_MARK).unwrap_or(&utf8);
    // The mark is invisible, and parsers of PEM silently skip a certificate that follows one.
    if let Some(index) = text.split(|byte| *byte == b'\n').position(|line| line.starts_with(UTF8_MARK)) {
        let message = format!(
            "line {} starts with a byte order mark, probably because two files were joined; save the file as UTF-8, \
             and remove the mark: sed -i 's/^\\xef\\xbb\\xbf//' FILE",
            index + 1
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    Ok(text.to_vec())
}

/// Stored bundles are sealed with the result, so it must never change for any file. That includes random bytes that
/// happen to contain a byte order mark, and are then converted like text.
fn to_secret(raw: &[u8]) -> Vec<u8> {
    let utf8 = without_utf16(raw);
    let lines = utf8.split_inclusive(|byte| *byte == b'\n');
    let plain: Vec<u8> =
        lines.flat_map(|line| line.strip_prefix(UTF8_MARK).unwrap_or(line)).copied().collect();
    plain.trim_ascii().to_vec()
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
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ] {
            assert_eq!(to_text(&raw).unwrap(), text.as_bytes(), "{raw:?}");
            assert_eq!(to_secret(&raw), text.trim().as_bytes(), "{raw:?}");
        }
        assert_eq!(to_text(b"caf\xE9\n").unwrap(), b"caf\xE9\n");
    }

    #[test]
    fn a_mark_at_the_start_of_a_later_line_is_refused_with_advice() {
        let message = to_text("\u{feff}a\r\n\u{feff}b\r\n".as_bytes()).unwrap_err().to_string();
        assert!(
            message.starts_with("line 2 starts with a byte order mark") && message.contains("sed -i"),
            "{message}"
        );
        assert_eq!(to_text("a\u{feff}b".as_bytes()).unwrap(), "a\u{feff}b".as_bytes());
    }

    #[test]
    fn a_binary_secret_gives_the_bytes_that_sealed_its_stored_bundles() {
        for (raw, secret) in [
            (&b" \x80\xff\0\x01\xfe\n"[..], &b"\x80\xff\0\x01\xfe"[..]),
            (b"a\0b\0c\0", b"a\0b\0c\0"),
            (b"\xef\xbb\xbf\xff\n\xef\xbb\xbf\x80\xef\xbb\xbf", b"\xff\n\x80\xef\xbb\xbf"),
            (b"\xef\xbb\xbf\xef\xbb\xbfa", b"\xef\xbb\xbfa"),
            (b"\xff\xfe\xff\xfea\0\n\0\xff\xfeb\0", b"a\nb"),
            (b"\xff\xfe\0\0a\0", b"\0a"),
            // Halves of surrogate pairs are replaced, and an odd byte at the end is dropped.
            (b"\xff\xfe\0\xd8a\0\0\xdc\0\xd8z", "\u{fffd}a\u{fffd}\u{fffd}".as_bytes()),
            (b"\xfe\xff\xd8\x3e\xdd\x80\0a\x01", "🦀a".as_bytes()),
        ] {
            assert_eq!(to_secret(raw), secret, "{}", raw.escape_ascii());
        }
    }
}
