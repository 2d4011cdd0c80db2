//! Appends and prints the items of a stream, for `streams append`, `streams read` and `streams follow`.

use std::io::{self, BufRead, Read, Write};

use serde_json::value::RawValue;
use tidewire_cluster::stream_content::{WholeCharacters, is_json};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::limits::MAX_RECORD_BYTES_CEILING;
use ureq::http::HeaderMap;

use super::client::{Client, Connection, wait};
use super::hyphens::check_value;

/// The maximum length of an input line. No server stores a larger item, and without a limit an input that has no line
/// breaks would fill the memory.
const MAX_LINE_BYTES: usize = MAX_RECORD_BYTES_CEILING;

/// Appends `item` to the stream at the URL path `path`, or each line of standard input if `item` is `-`.
pub(super) fn append(
    path: &str,
    item: &str,
    content_type: &str,
    connection: &Connection,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    check_value(item.as_ref())?;
    let client = Client::new(connection)?;
    let kind = match client.exchange(("HEAD", path), &[], &[], b"") {
        Ok((headers, _)) => text_of(&headers, "content-type"),
        Err(failure) if failure.is_missing() => {
            client.exchange(("PUT", path), &[], &[("Content-Type", content_type)], b"")?;
            content_type.to_owned()
        }
        Err(failure) => return Err(failure),
    };
    let is_text = kind.to_ascii_lowercase().starts_with("text/");
    let send = |mut item: Vec<u8>| {
        item.extend(is_text.then_some(b'\n'));
        let (headers, _) = client.exchange(("POST", path), &[], &[("Content-Type", &kind)], &item)?;
        Ok(text_of(&headers, "stream-next-offset"))
    };
    if item == "-" {
        return append_lines(io::stdin().lock(), send, out);
    }
    let position = send(item.into())?;
    Ok(writeln!(out, "{position}")?)
}

/// Passes each line of `input` to `send`, and prints the position that it returns.
fn append_lines(
    mut input: impl BufRead,
    mut send: impl FnMut(Vec<u8>) -> Result<String, CommandFailure>,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    for number in 1_u64.. {
        let mut line = Vec::new();
        if (&mut input).take(MAX_LINE_BYTES as u64 + 1).read_until(b'\n', &mut line)? == 0 {
            break;
        }
        line.pop_if(|last| *last == b'\n');
        let sent = if line.len() > MAX_LINE_BYTES {
            let limit = MAX_LINE_BYTES >> 20;
            Err(CommandFailure::usage(format!("a line is too long: the limit is {limit} MiB, so split it")))
        } else {
            send(line)
        };
        let stopped = || format!("stopped at line {number} of the input, after appending all earlier lines");
        let position = sent.map_err(|failure| failure.with(&stopped()))?;
        match writeln!(out, "{position}") {
            // Nobody reads the positions any more, as after `| head`. The remaining lines must still be appended.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
            written => written?,
        }
    }
    Ok(())
}

/// Prints the items after the offset `from` of the stream at the URL path `path`.
pub(super) fn read(
    path: &str,
    from: &str,
    follow: bool,
    connection: &Connection,
    (out, is_terminal): (&mut dyn Write, bool),
) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let mut printer = PagePrinter { out, characters: is_terminal.then(WholeCharacters::default) };
    let (mut from, mut is_known, mut is_lost) = (from.to_owned(), false, false);
    loop {
        let mut query: Vec<(&str, &[u8])> = vec![("offset", from.as_bytes())];
        query.extend(follow.then_some(("live", &b"long-poll"[..])));
        let (headers, body) = match client.exchange(("GET", path), &query, &[], b"") {
            Err(failure) if follow && is_known && failure.is_servers() => {
                if !is_lost {
                    failure.with("will resume after the last item when the server responds").report();
                }
                is_lost = true;
                wait(1_000);
                continue;
            }
            answer => answer?,
        };
        (is_known, is_lost) = (true, false);
        let is_last =
            !follow && headers.contains_key("stream-up-to-date") || headers.contains_key("stream-closed");
        if is_json(&text_of(&headers, "content-type")) && !body.is_empty() {
            let items: Vec<&RawValue> =
                serde_json::from_slice(&body).map_err(|error| client.not_understood(&error))?;
            items.iter().try_for_each(|item| writeln!(printer.out, "{item}"))?;
        } else {
            printer.print(&body, is_last)?;
        }
        printer.out.flush()?;
        from = text_of(&headers, "stream-next-offset");
        if is_last {
            return Ok(());
        }
    }
}

/// Prints the responses of a stream that is not JSON.
struct PagePrinter<'o> {
    out: &'o mut dyn Write,
    /// Set for a terminal. Its output is escaped write by write, which would break a character that spans two
    /// responses.
    characters: Option<WholeCharacters>,
}

impl PagePrinter<'_> {
    fn print(&mut self, page: &[u8], is_last: bool) -> io::Result<()> {
        let Some(characters) = &mut self.characters else { return self.out.write_all(page) };
        self.out.write_all(&characters.push(page))?;
        if is_last { self.out.write_all(&characters.finish()) } else { Ok(()) }
    }
}

fn text_of(headers: &HeaderMap, name: &str) -> String {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use tidewire_cluster::terminal::Printable;

    use super::*;

    /// Returns the lines that were sent, and the result.
    fn appended(input: impl BufRead, out: &mut dyn Write) -> (Vec<Vec<u8>>, Result<(), CommandFailure>) {
        let mut lines = Vec::new();
        let send = |line| {
            lines.push(line);
            Ok("position".to_owned())
        };
        let result = append_lines(input, send, out);
        (lines, result)
    }

    #[test]
    fn an_endless_line_is_refused_with_its_number() {
        let longest = io::repeat(b'x').take(MAX_LINE_BYTES as u64);
        let input = io::BufReader::new(longest.chain(&b"\nshort\n"[..]).chain(io::repeat(0)));
        let (lines, result) = appended(input, &mut io::sink());
        assert_eq!(lines.iter().map(Vec::len).collect::<Vec<_>>(), [MAX_LINE_BYTES, 5]);
        let message = result.expect_err("the third line never ends").to_string();
        assert!(message.contains("16 MiB") && message.contains("line 3 "), "{message}");
    }

    #[test]
    fn all_lines_are_appended_although_nobody_reads_their_positions() {
        let (reader, mut closed) = io::pipe().expect("a pipe");
        drop(reader);
        let (lines, result) = appended(&b"one\n\nthree"[..], &mut closed);
        result.expect("appended");
        assert_eq!(lines, [&b"one"[..], b"", b"three"]);
    }

    #[test]
    fn a_terminal_gets_whole_characters_wherever_a_page_ends() {
        let text = "€🦀\u{9b}ä".as_bytes();
        for cut in 0..=text.len() {
            let mut shown = Vec::new();
            let mut printer =
                PagePrinter { out: &mut Printable(&mut shown), characters: Some(WholeCharacters::default()) };
            printer.print(&text[..cut], false).expect("into memory");
            printer.print(&text[cut..], true).expect("into memory");
            assert_eq!(shown, "€🦀\\u009bä".as_bytes(), "cut at {cut}");
        }
    }
}
