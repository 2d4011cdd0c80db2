//! Writes lines to standard output.
//!
//! A full disk may accept only part of a line. The rest is then written first when the output
//! recovers, so that every line is complete. This state is global because all sinks of a process share standard output.

use std::fs::{File, Metadata, metadata};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};

use parking_lot::Mutex;
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};

static LAST: Mutex<LastLine> = Mutex::new(LastLine { rest: Vec::new(), end: None });

/// Gets standard output ready for lines. Fails with `NotConnected` if they would be discarded, and with `NotSeekable`
/// for a pipe or a socket, where nothing shows whether the reader has kept a line.
pub(super) fn open() -> io::Result<()> {
    let out = standard_output()?;
    let kind = out.metadata()?.file_type();
    if kind.is_fifo() || kind.is_socket() {
        return Err(io::ErrorKind::NotSeekable.into());
    }
    if leads_nowhere(&out)? {
        return Err(io::ErrorKind::NotConnected.into());
    }
    always_at_the_end(&out)
}

/// Writes whole lines.
pub(super) fn write(lines: &[u8]) -> io::Result<()> {
    let mut others = io::stdout().lock();
    others.flush()?;
    LAST.lock().write(&standard_output()?, lines)
}

/// Returns the metadata of the file behind standard output, or `None` for a terminal.
pub(super) fn file_metadata() -> io::Result<Option<Metadata>> {
    Ok(Some(standard_output()?.metadata()?).filter(Metadata::is_file))
}

/// Returns an unbuffered handle. The standard library's buffer would hide how many bytes were written.
fn standard_output() -> io::Result<File> {
    io::stdout().as_fd().try_clone_to_owned().map(File::from)
}

/// Whether the output is `/dev/null`. The Rust runtime also opens it in place of a descriptor that is closed at
/// startup.
fn leads_nowhere(out: &File) -> io::Result<bool> {
    let out = out.metadata()?;
    let null = || metadata("/dev/null").is_ok_and(|null| null.rdev() == out.rdev());
    Ok(out.file_type().is_char_device() && null())
}

/// Sets append mode, so that lines go to the end of a file even if another program truncates or extends it.
fn always_at_the_end(out: &File) -> io::Result<()> {
    if out.metadata()?.is_file() {
        fcntl_setfl(out, fcntl_getfl(out)? | OFlags::APPEND)?;
    }
    Ok(())
}

/// The state of a partially written last line.
struct LastLine {
    /// The unwritten rest of the line, including the line break. Empty if the line is complete.
    rest: Vec<u8>,
    /// The length of the file after the partial write.
    end: Option<u64>,
}

impl LastLine {
    fn write(&mut self, out: &File, lines: &[u8]) -> io::Result<()> {
        if !self.rest.is_empty() {
            let first = self.mended(end_of(out)?);
            let (written, done) = Self::write_all(out, &first);
            self.tear(out, &first[written..])?;
            done?;
        }
        let (written, done) = Self::write_all(out, lines);
        if written > 0 && lines[written - 1] != b'\n' {
            self.tear(out, &lines[written..])?;
        }
        done
    }

    /// Returns the bytes that complete the last line.
    fn mended(&self, end: Option<u64>) -> Vec<u8> {
        match end {
            end if end == self.end => self.rest.clone(),
            Some(0) => Vec::new(), // the file was emptied
            _ => vec![b'\n'],      // somebody else wrote behind the torn part
        }
    }

    fn tear(&mut self, out: &File, missing: &[u8]) -> io::Result<()> {
        self.rest = missing.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default().to_vec();
        self.end = end_of(out)?;
        Ok(())
    }

    /// Returns the number of bytes written, even after an error.
    fn write_all(mut out: &File, bytes: &[u8]) -> (usize, io::Result<()>) {
        let mut written = 0;
        while written < bytes.len() {
            let done = match out.write(&bytes[written..]) {
                Ok(0) => Err(io::ErrorKind::WriteZero.into()),
                Ok(more) => {
                    written += more;
                    Ok(())
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(()),
                Err(error) => Err(error),
            };
            if done.is_err() {
                return (written, done);
            }
        }
        (written, Ok(()))
    }
}

/// Returns the length of a file, or `None` for a terminal.
fn end_of(out: &File) -> io::Result<Option<u64>> {
    let out = out.metadata()?;
    Ok(out.is_file().then_some(out.len()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::io::Read;
    use std::os::fd::OwnedFd;
    use std::os::unix::fs::FileExt;
    use std::os::unix::net::UnixStream;

    use rustix::fs::{MemfdFlags, memfd_create};

    use super::*;

    fn whole() -> LastLine {
        LastLine { rest: Vec::new(), end: None }
    }

    fn file() -> File {
        let file = File::from(memfd_create("lines", MemfdFlags::empty()).expect("a file"));
        always_at_the_end(&file).expect("opened");
        file
    }

    fn content(file: &File) -> String {
        let mut bytes = vec![0; 100];
        let read = file.read_at(&mut bytes, 0).expect("readable");
        String::from_utf8_lossy(&bytes[..read]).into_owned()
    }

    #[test]
    fn an_output_that_is_full_for_a_while_tears_no_line() {
        let (mut reader, writer) = UnixStream::pair().expect("a pair");
        writer.set_nonblocking(true).expect("set");
        reader.set_nonblocking(true).expect("set");
        let (out, mut last) = (File::from(OwnedFd::from(writer)), whole());
        let (mut got, mut torn) = (Vec::new(), 0);
        for n in 0..50 {
            let lines = format!("{n}:{}\n{n}:end\n", "x".repeat(50_021));
            while let Err(error) = last.write(&out, lines.as_bytes()) {
                assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
                torn += usize::from(!last.rest.is_empty());
                let drained = reader.read_to_end(&mut got).expect_err("the writer is there");
                assert_eq!(drained.kind(), io::ErrorKind::WouldBlock);
            }
        }
        drop(out);
        reader.read_to_end(&mut got).expect("read");
        assert!(torn > 0, "no line was torn");
        let text = String::from_utf8(got).expect("text");
        let mut found = BTreeSet::new();
        for line in text.lines() {
            let (n, rest) = line.split_once(':').expect("the beginning of a line");
            assert!(rest == "end" || (rest.len() == 50_021 && rest.bytes().all(|byte| byte == b'x')), "{n}");
            found.insert((n, rest == "end"));
        }
        assert_eq!(found.len(), 100, "every line is there");
    }

    #[test]
    fn a_torn_line_of_a_file_is_completed_where_it_still_is_the_last_one() {
        for (change, expected) in
            [("nothing", "torn\nnew\n"), ("emptied", "new\n"), ("added to", "to a note\nnew\n")]
        {
            let file = file();
            (&file).write_all(b"to").expect("written");
            let mut last = LastLine { rest: b"rn\n".to_vec(), end: Some(2) };
            match change {
                "emptied" => file.set_len(0).expect("cut"),
                "added to" => (&file).write_all(b" a note").expect("written"),
                _ => {}
            }
            last.write(&file, b"new\n").expect("written");
            last.write(&file, b"").expect("written");
            assert_eq!(content(&file), expected, "{change}");
        }
    }

    #[test]
    fn a_file_that_was_emptied_goes_on_at_its_beginning() {
        let (file, mut last) = (file(), whole());
        last.write(&file, b"one\n").expect("written");
        file.set_len(0).expect("emptied");
        last.write(&file, b"two\n").expect("written");
        assert_eq!(content(&file), "two\n");
    }
}
