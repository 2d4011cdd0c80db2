//! Reads a file or standard input, decompressing gzip and zstd.

use std::fs::{File, Metadata};
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;

use flate2::bufread::MultiGzDecoder;

/// The size of the read buffer, in bytes.
const PIECE: usize = 256 * 1024;

/// Opens a file, or standard input for `-`. Also returns the length of an uncompressed regular file.
pub(super) fn open(file: &Path) -> io::Result<(Box<dyn BufRead + Send>, Option<u64>)> {
    if file.as_os_str() == "-" {
        return Ok((unpacked(BufReader::with_capacity(PIECE, io::stdin()))?.0, None));
    }
    #[expect(clippy::disallowed_methods, reason = "the command line has no Disk")]
    let opened = File::open(file)?;
    let length = opened.metadata().ok().filter(Metadata::is_file).map(|known| known.len());
    let (lines, is_packed) = unpacked(BufReader::with_capacity(PIECE, opened))?;
    Ok((lines, length.filter(|_| !is_packed)))
}

/// Returns whether reading `file` again leaves the first reader undisturbed, which is not true of a pipe.
pub(super) fn can_be_read_twice(file: &Path) -> bool {
    // On some systems, opening a path in `/dev/fd` shares the position of the open file.
    file.as_os_str() != "-"
        && file.canonicalize().is_ok_and(|path| path.is_file() && !path.starts_with("/dev/fd"))
}

/// Decompresses `input` if it is gzip or zstd. Also returns whether it was compressed.
fn unpacked(mut input: impl BufRead + Send + 'static) -> io::Result<(Box<dyn BufRead + Send>, bool)> {
    let mut start = Vec::new();
    (&mut input).take(4).read_to_end(&mut start)?;
    let (gzip, zstd) = (start.starts_with(b"\x1f\x8b"), start == b"\x28\xb5\x2f\xfd");
    let whole = Cursor::new(start).chain(input);
    let lines: Box<dyn BufRead + Send> = if gzip {
        Box::new(BufReader::with_capacity(PIECE, MultiGzDecoder::new(whole)))
    } else if zstd {
        Box::new(BufReader::with_capacity(PIECE, zstd::Decoder::with_buffer(whole)?))
    } else {
        Box::new(whole)
    };
    Ok((lines, gzip || zstd))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    #[test]
    fn lines_are_the_same_packed_or_not() {
        let text = "{}\n".repeat(100_000);
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(text.as_bytes()).expect("into memory");
        let zstd = zstd::encode_all(text.as_bytes(), 1).expect("into memory");
        for (bytes, is_packed) in
            [(text.clone().into_bytes(), false), (gzip.finish().expect("whole"), true), (zstd, true)]
        {
            let cut = bytes[..bytes.len() / 2].to_vec();
            let (mut lines, packed) = unpacked(Cursor::new(bytes)).expect("readable");
            let mut read = String::new();
            lines.read_to_string(&mut read).expect("text");
            assert!(read == text && packed == is_packed, "{is_packed}");
            let cut = unpacked(Cursor::new(cut)).expect("a beginning").0.read_to_string(&mut read);
            assert_eq!(cut.is_err(), is_packed, "half of a packed file is no file");
        }
        assert_eq!(unpacked(io::empty()).expect("readable").0.lines().count(), 0);
    }
}
