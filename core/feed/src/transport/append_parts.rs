//! Splits a forwarded append that is too large for one frame into parts, and joins the parts again.

use bytes::Bytes;
use prost::Message;

use super::pages::PART_BYTES;
use super::wire::AppendRequest;
use crate::error::{Error, ErrorKind};

/// The allowance for the fields of a request other than its items, such as the path and the producer.
const FIELD_BYTES: usize = 8 * 1024;

/// Returns the messages that carry `request`: the request itself if it is small, and its parts otherwise.
pub fn split(request: AppendRequest) -> Vec<AppendRequest> {
    if request.encoded_len() <= PART_BYTES {
        return vec![request];
    }
    let encoded = Bytes::from(request.encode_to_vec());
    let part = |at: usize| AppendRequest {
        id: request.id,
        total_bytes: encoded.len() as u64,
        part_at: at as u64,
        part: encoded.slice(at..encoded.len().min(at + PART_BYTES)),
        ..AppendRequest::default()
    };
    (0..encoded.len()).step_by(PART_BYTES).map(part).collect()
}

/// Joins the parts of the appends on one link. It holds at most one incomplete append.
#[derive(Debug)]
pub struct AppendAssembler {
    max_append_bytes: usize,
    /// The ID of the newest append that has parts.
    id: u64,
    /// The bytes of that append so far, or `None` if it is complete or has failed.
    received: Option<Vec<u8>>,
}

impl AppendAssembler {
    /// Creates an assembler for appends whose items have up to `max_append_bytes`.
    pub fn new(max_append_bytes: usize) -> Self {
        Self { max_append_bytes, id: 0, received: None }
    }

    /// Takes the next message of the link. Returns an append once it is complete. Repeated parts are ignored.
    ///
    /// # Errors
    /// Returns `TooLarge` if the append exceeds the limit, and `Unavailable` if a part is missing or damaged. Each
    /// append fails only once, and its remaining parts are ignored.
    pub fn push(&mut self, message: AppendRequest) -> Result<Option<AppendRequest>, Error> {
        if message.total_bytes == 0 {
            return Ok(Some(message));
        }
        let AppendRequest { id, total_bytes, part_at, part, .. } = message;
        if id > self.id {
            (self.id, self.received) = (id, Some(Vec::new()));
        }
        let is_current = id == self.id;
        let Some(mut received) = self.received.take_if(|_| is_current) else { return Ok(None) };
        if total_bytes > self.max_append_bytes.saturating_add(FIELD_BYTES) as u64 {
            let message = format!(
                "an append of {total_bytes} bytes is over the home's limit of {} bytes; split it",
                self.max_append_bytes
            );
            return Err(Error::new(ErrorKind::TooLarge, message));
        }
        let damaged = || {
            let message =
                "a part of the append was lost or damaged on the way; nothing was appended, so retry";
            Error::new(ErrorKind::Unavailable, message)
        };
        if part_at > received.len() as u64 || part_at + part.len() as u64 > total_bytes {
            return Err(damaged());
        }
        if part_at == received.len() as u64 {
            received.extend_from_slice(&part);
        }
        if (received.len() as u64) < total_bytes {
            self.received = Some(received);
            return Ok(None);
        }
        let whole = AppendRequest::decode(Bytes::from(received)).map_err(|_| damaged())?;
        Ok(Some(AppendRequest { id, ..whole }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(id: u64, bytes: usize) -> AppendRequest {
        let item: Bytes = (0..=250).cycle().take(bytes).collect();
        AppendRequest { id, path: "mail".into(), items: vec![item], closes: true, ..AppendRequest::default() }
    }

    /// Returns the appends that the messages complete, and the kinds of the errors.
    fn outcomes(messages: impl IntoIterator<Item = AppendRequest>) -> Vec<Result<AppendRequest, ErrorKind>> {
        let mut assembler = AppendAssembler::new(4 * PART_BYTES);
        let push = |message| assembler.push(message).map_err(|error| error.kind()).transpose();
        messages.into_iter().filter_map(push).collect()
    }

    #[test]
    fn an_append_of_any_size_arrives_once_although_parts_are_repeated() {
        assert_eq!(split(request(1, 100)), [request(1, 100)]);
        for bytes in (2 * PART_BYTES - 20..2 * PART_BYTES).chain([PART_BYTES, 4 * PART_BYTES]) {
            let parts = split(request(1, bytes));
            assert!(parts.iter().all(|part| part.encoded_len() < PART_BYTES + 100 && part.items.is_empty()));
            let twice = parts.iter().flat_map(|part| [part.clone(), part.clone()]).chain(parts.clone());
            assert!(outcomes(twice) == [Ok(request(1, bytes))], "{bytes} bytes");
        }
    }

    #[test]
    fn an_incomplete_or_oversized_append_fails_once_and_the_next_one_arrives() {
        let mut with_gap = split(request(1, 3 * PART_BYTES));
        with_gap.remove(1);
        let messages = [with_gap, split(request(2, 5 * PART_BYTES)), split(request(3, PART_BYTES))].concat();
        let expected = [Err(ErrorKind::Unavailable), Err(ErrorKind::TooLarge), Ok(request(3, PART_BYTES))];
        assert!(outcomes(messages) == expected);
    }
}
