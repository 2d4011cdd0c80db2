//! What each system's clients send, and when an answer is whole: HTTP/1.1, RESP, and the text protocol of NATS. Nothing here
//! touches a socket.

use std::io::Write;

use crate::ITEM;
use crate::failure::Outcome;
use crate::system::System;
use crate::workload::key;

const LENGTH: &str = "content-length:";

/// The start of what was received.
#[derive(Debug, PartialEq, Eq)]
pub enum Answer {
    /// More of it has to come.
    Part,
    /// So many bytes answer the request.
    Whole(usize),
    /// So many bytes have to do with no request; the server wants this back.
    Beside(usize, &'static [u8]),
}

/// An item on its way to its stream.
#[derive(Clone, Copy, Debug)]
pub struct Item<'a> {
    /// How many streams there are.
    pub streams: u64,
    /// Items go to the streams by turns. No other item of a turn has this number.
    pub number: u64,
    pub value: &'a str,
}

impl System {
    /// What a new connection of a client sends before anything else; None: nothing.
    pub fn greeting(self, client: usize) -> Option<Vec<u8>> {
        let greeting = format!(
            "CONNECT {{\"verbose\":false,\"pedantic\":false,\"name\":\"{client}\",\"lang\":\"rust\",\"version\":\"0\"}}\r\n\
             SUB _INBOX.{client} 1\r\nPING\r\n"
        );
        matches!(self, Self::Jetstream | Self::Subjects).then(|| greeting.into_bytes())
    }

    /// How many requests make so many streams; 0: they come with their first item.
    pub fn creations(self, streams: u64) -> u64 {
        match self {
            Self::Streams | Self::Jetstream | Self::Gets | Self::RedisGet => streams,
            Self::Subjects => 1,
            Self::Puts | Self::Redis | Self::RedisSet | Self::BareHttp | Self::BarePuts => 0,
        }
    }

    /// The request that makes a stream, or a key that will be read.
    pub fn create(self, client: usize, streams: u64, stream: u64) -> Outcome<Vec<u8>> {
        let name = format!("s{streams}-{stream}");
        let nats = |name: &str, subjects: &str| {
            let config =
                format!("{{\"name\":\"{name}\",\"subjects\":[\"{subjects}\"],\"storage\":\"file\"}}");
            let bytes = config.len();
            format!("PUB $JS.API.STREAM.CREATE.{name} _INBOX.{client} {bytes}\r\n{config}\r\n")
        };
        let request = match self {
            Self::Streams => format!(
                "PUT /v1/stream/{name} HTTP/1.1\r\nHost: localhost\r\n\
                 Content-Type: application/octet-stream\r\nContent-Length: 0\r\n\r\n"
            ),
            Self::Jetstream => nats(&name, &name),
            Self::Subjects => nats(&format!("s{streams}"), &format!("s{streams}.*")),
            Self::Gets | Self::RedisGet => {
                let writer = if self == Self::Gets { Self::Puts } else { Self::RedisSet };
                let mut request = Vec::new();
                writer.request(
                    client,
                    Item { streams, number: stream, value: &"v".repeat(ITEM) },
                    &mut request,
                )?;
                return Ok(request);
            }
            Self::Puts | Self::Redis | Self::RedisSet | Self::BareHttp | Self::BarePuts => String::new(),
        };
        Ok(request.into_bytes())
    }

    /// Puts the request that is measured into `out`, in place of what is there.
    pub fn request(self, client: usize, item: Item<'_>, out: &mut Vec<u8>) -> Outcome<()> {
        out.clear();
        let Item { streams, number, value } = item;
        let (stream, bytes) = (number % streams, value.len());
        match self {
            Self::Streams => write!(
                out,
                "POST /v1/stream/s{streams}-{stream} HTTP/1.1\r\nHost: localhost\r\n\
                 Content-Type: application/octet-stream\r\nContent-Length: {bytes}\r\n\r\n{value}"
            )?,
            Self::Puts | Self::BarePuts => write!(
                out,
                "PUT /v1/trees/items/keys/{} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {bytes}\r\n\r\n{value}",
                key(number)
            )?,
            Self::Gets | Self::BareHttp => {
                write!(out, "GET /v1/trees/items/keys/{} HTTP/1.1\r\nHost: localhost\r\n\r\n", key(stream))?
            }
            Self::RedisSet => {
                let key = key(number);
                write!(out, "*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${bytes}\r\n{value}\r\n", key.len())?;
            }
            Self::RedisGet => {
                let key = key(stream);
                write!(out, "*2\r\n$3\r\nGET\r\n${}\r\n{key}\r\n", key.len())?;
            }
            Self::Redis => {
                let name = format!("s{streams}-{stream}");
                let length = name.len();
                write!(
                    out,
                    "*5\r\n$4\r\nXADD\r\n${length}\r\n{name}\r\n$1\r\n*\r\n$1\r\ni\r\n${bytes}\r\n{value}\r\n"
                )?;
            }
            Self::Jetstream => {
                write!(out, "PUB s{streams}-{stream} _INBOX.{client} {bytes}\r\n{value}\r\n")?;
            }
            Self::Subjects => {
                write!(out, "PUB s{streams}.{stream} _INBOX.{client} {bytes}\r\n{value}\r\n")?;
            }
        }
        Ok(())
    }

    /// What has been received begins with what? A refusal is an error.
    pub fn answer(self, received: &[u8]) -> Outcome<Answer> {
        match self {
            Self::Streams | Self::Puts | Self::Gets | Self::BareHttp | Self::BarePuts => http(received),
            Self::Redis | Self::RedisSet | Self::RedisGet => redis(received),
            Self::Jetstream | Self::Subjects => nats(received),
        }
    }
}

/// What lies before the first `end`, which begins with a carriage return, and how long both are.
fn until<'a>(received: &'a [u8], end: &str) -> Option<(&'a str, usize)> {
    // The clients share the cores with the server: a search byte by byte would count against whose answers are long.
    let mut candidates = memchr::memchr_iter(b'\r', received);
    let at = candidates.find(|at| received[*at..].starts_with(end.as_bytes()))?;
    Some((std::str::from_utf8(&received[..at]).unwrap_or_default(), at + end.len()))
}

fn refused(text: &str) -> Outcome<Answer> {
    Err(format!("refused: {text}").into())
}

fn whole_at(bytes: usize, received: &[u8]) -> Answer {
    if received.len() < bytes { Answer::Part } else { Answer::Whole(bytes) }
}

fn http(received: &[u8]) -> Outcome<Answer> {
    let Some((head, head_bytes)) = until(received, "\r\n\r\n") else { return Ok(Answer::Part) };
    let status = head.split(' ').nth(1).unwrap_or_default();
    let mut named = head.lines().rev().filter_map(|line| line.split_at_checked(LENGTH.len()));
    let length = named.find(|(name, _)| name.eq_ignore_ascii_case(LENGTH));
    let length = match length {
        Some((_, length)) => length.trim().parse::<usize>()?,
        None if status == "204" => 0,
        None => return Err(format!("an answer without a length: {head}").into()),
    };
    let answer = whole_at(head_bytes + length, received);
    match answer {
        Answer::Whole(bytes) if !status.starts_with('2') => {
            refused(&format!("{status}: {}", String::from_utf8_lossy(&received[head_bytes..bytes])))
        }
        answer => Ok(answer),
    }
}

fn redis(received: &[u8]) -> Outcome<Answer> {
    let Some((line, line_bytes)) = until(received, "\r\n") else { return Ok(Answer::Part) };
    match line.strip_prefix('$').map(str::parse::<usize>) {
        Some(Ok(length)) => Ok(whole_at(line_bytes + length + 2, received)),
        None if line == "+OK" => Ok(Answer::Whole(line_bytes)),
        _ => refused(line),
    }
}

fn nats(received: &[u8]) -> Outcome<Answer> {
    let Some((line, line_bytes)) = until(received, "\r\n") else { return Ok(Answer::Part) };
    match line.split(' ').next().unwrap_or_default() {
        "MSG" => {
            let length = line.rsplit(' ').next().unwrap_or_default().parse::<usize>()?;
            let answer = whole_at(line_bytes + length + 2, received);
            if answer == Answer::Part {
                return Ok(answer);
            }
            let said = std::str::from_utf8(&received[line_bytes..line_bytes + length])?;
            if said.contains("\"error\":") { refused(said) } else { Ok(answer) }
        }
        "PONG" => Ok(Answer::Whole(line_bytes)),
        "PING" => Ok(Answer::Beside(line_bytes, b"PONG\r\n")),
        "INFO" | "+OK" => Ok(Answer::Beside(line_bytes, b"")),
        _ => refused(line),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// However an answer is cut, it is whole at its last byte and not before.
    fn is_whole_at_its_end(system: System, answer: &str) {
        for bytes in 0..answer.len() {
            let part = &answer.as_bytes()[..bytes];
            assert_eq!(system.answer(part).unwrap(), Answer::Part, "{system:?} {bytes}");
        }
        let more = format!("{answer}HTTP");
        assert_eq!(system.answer(more.as_bytes()).unwrap(), Answer::Whole(answer.len()), "{system:?}");
    }

    #[test]
    fn an_answer_is_whole_at_its_last_byte() {
        is_whole_at_its_end(System::Streams, "HTTP/1.1 204 No Content\r\nstream-next-offset: 1\r\n\r\n");
        is_whole_at_its_end(System::Puts, "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n{\r\n}");
        is_whole_at_its_end(System::Redis, "$3\r\n1-0\r\n");
        is_whole_at_its_end(System::RedisSet, "+OK\r\n");
        is_whole_at_its_end(System::Jetstream, "MSG _INBOX.1 1 12\r\n{\"seq\":1234}\r\n");
        is_whole_at_its_end(System::Subjects, "PONG\r\n");
    }

    #[test]
    fn refusals_are_errors_that_say_why() {
        let refusals = [
            (System::Streams, "HTTP/1.1 429 Too Many Requests\r\ncontent-length: 4\r\n\r\nfull"),
            (System::Redis, "-ERR full\r\n"),
            (System::Jetstream, "MSG _INBOX.1 1 16\r\n{\"error\":\"full\"}\r\n"),
            (System::Jetstream, "-ERR 'full'\r\n"),
        ];
        for (system, answer) in refusals {
            let error = system.answer(answer.as_bytes()).unwrap_err().to_string();
            assert!(error.contains("full"), "{system:?}: {error}");
        }
    }

    #[test]
    fn the_server_of_nats_gets_its_pongs() {
        let answer = System::Jetstream.answer(b"PING\r\nMSG").unwrap();
        assert_eq!(answer, Answer::Beside(6, b"PONG\r\n"));
    }
}
