//! The envelope of the values that streams and consumers store: a format version byte, followed by the payload.

use bytes::Bytes;
use prost::Message;

use crate::error::{Error, ErrorKind};

/// The version of all values.
const VERSION: u8 = 1;

/// The value of a key that holds a message.
pub(in crate::tree) fn write(message: &impl Message) -> Bytes {
    let mut value = Vec::with_capacity(1 + message.encoded_len());
    value.push(VERSION);
    message.encode(&mut value).expect("encoding into a vector cannot fail");
    value.into()
}

/// The message in a value.
pub(in crate::tree) fn read<M: Message + Default>(path: &str, value: &[u8]) -> Result<M, Error> {
    let message = value.strip_prefix(&[VERSION]).and_then(|message| M::decode(message).ok());
    message.ok_or_else(|| unreadable(path))
}

/// The value of an item's key.
pub(in crate::tree) fn write_item(item: &[u8]) -> Bytes {
    [&[VERSION], item].concat().into()
}

/// The item in a value.
pub(in crate::tree) fn read_item(path: &str, value: &Bytes) -> Result<Bytes, Error> {
    if value.first() == Some(&VERSION) { Ok(value.slice(1..)) } else { Err(unreadable(path)) }
}

fn unreadable(path: &str) -> Error {
    let said = format!("the stream {path:?} was written by a newer version; upgrade this site");
    Error::new(ErrorKind::Conflict, said)
}
