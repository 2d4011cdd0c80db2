//! Converts an input to UTF-8 while it is read, and removes its byte order mark.

use std::io::{self, BufRead, Cursor, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};

/// The number of bytes that are converted at once.
const CHUNK_BYTES: usize = 64 * 1024;

/// Returns the text of `input`, and the encoding that it had. A byte order mark takes precedence over `declared`.
/// UTF-8 is passed on unchecked, because the caller can say better where it is invalid.
pub(crate) fn decoded<'a>(
    mut input: impl BufRead + 'a,
    declared: Option<&'static Encoding>,
) -> io::Result<(Box<dyn Read + 'a>, &'static Encoding)> {
    let mut start = Vec::new();
    (&mut input).take(4).read_to_end(&mut start)?;
    let guess = match start[..] {
        [0xFF, 0xFE, 0, 0] | [0, 0, 0xFE, 0xFF] => {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "it is in UTF-32; save it as UTF-8"));
        }
        [1..=255, 0, 1..=255, 0] => UTF_16LE,
        [0, 1..=255, 0, 1..=255] => UTF_16BE,
        _ => UTF_8,
    };
    let (encoding, mark_bytes) = Encoding::for_bom(&start).unwrap_or((declared.unwrap_or(guess), 0));
    let input = Cursor::new(start.split_off(mark_bytes)).chain(input);
    if encoding == UTF_8 {
        return Ok((Box::new(input), encoding));
    }
    let decoder = encoding.new_decoder_without_bom_handling();
    let reader =
        DecodingReader { input, decoder, text: Cursor::default(), is_malformed: false, has_ended: false };
    Ok((Box::new(reader), encoding))
}

/// Returns all text before an invalid byte sequence, and then fails. It never substitutes a character.
struct DecodingReader<R> {
    input: R,
    decoder: Decoder,
    text: Cursor<Vec<u8>>,
    is_malformed: bool,
    has_ended: bool,
}

impl<R: BufRead> Read for DecodingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.text.fill_buf()?.is_empty() {
            if self.is_malformed {
                let message = format!("it is not valid {} text", self.decoder.encoding().name());
                return Err(io::Error::new(io::ErrorKind::InvalidData, message));
            }
            if self.has_ended {
                break;
            }
            let (raw, mut text) = (self.input.fill_buf()?, vec![0; CHUNK_BYTES]);
            self.has_ended = raw.is_empty();
            let (result, read, written) =
                self.decoder.decode_to_utf8_without_replacement(raw, &mut text, self.has_ended);
            self.input.consume(read);
            self.is_malformed = matches!(result, DecoderResult::Malformed(..));
            text.truncate(written);
            self.text = Cursor::new(text);
        }
        self.text.read(buffer)
    }
}
