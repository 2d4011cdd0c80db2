//! The errors for writes that break a limit. Transactions and plain writes return the same ones.

use crate::contract::TreeIdentity;
use crate::error::{Error, ErrorKind};
use crate::record::Interest;

pub(in crate::tree) fn reserved_key() -> Error {
    let message = "this key prefix is reserved for streams; use the stream API, or choose another key";
    Error::new(ErrorKind::Refused, message)
}

pub(in crate::tree) fn record_too_large(bytes: usize, limit: usize) -> Error {
    Error::new(ErrorKind::TooLarge, format!("a record of {bytes} bytes is over max_record_bytes = {limit}"))
}

pub(in crate::tree) fn batch_too_large(bytes: usize, limit: usize) -> Error {
    let message = format!("a batch of {bytes} bytes is over the limit of {limit} bytes; split it");
    Error::new(ErrorKind::TooLarge, message)
}

pub(in crate::tree) fn outside_interest(
    identity: &TreeIdentity,
    interest: &Interest,
    is_range: bool,
) -> Error {
    let TreeIdentity { tree, cluster, .. } = identity;
    let what =
        if is_range { "ranges that are outside these keys or span several prefixes" } else { "other keys" };
    let message = format!(
        "{cluster} holds only {interest} of tree {tree}: write {what} on a site that holds them, \
         or widen interest"
    );
    Error::new(ErrorKind::Invalid, message)
}
