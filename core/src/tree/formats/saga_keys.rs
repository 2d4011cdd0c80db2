//! The reserved keys of sagas. They include the site that began the saga, so sagas of two sites never share a key.

use bytes::Bytes;

use crate::contract::stream_keys::OPEN_SAGAS;
use crate::id::OriginTag;
use crate::record::SAGA_KEYS;

/// The keys of one saga.
pub(in crate::tree) struct SagaKeys {
    /// The name, a zero byte and the origin.
    suffix: Vec<u8>,
}

impl SagaKeys {
    pub(in crate::tree) fn new(name: &str, site: OriginTag) -> Self {
        Self { suffix: [name.as_bytes(), &[0], &site.get().to_be_bytes()].concat() }
    }

    pub(in crate::tree) fn of_marker(key: &[u8]) -> Option<Self> {
        key.strip_prefix(&OPEN_SAGAS).map(|suffix| Self { suffix: suffix.to_vec() })
    }

    /// Returns the key of the record, which outlives the saga to tell its outcome.
    pub(in crate::tree) fn record(&self) -> Bytes {
        [&SAGA_KEYS[..], b"r", &self.suffix].concat().into()
    }

    /// Returns a key that exists only while the saga is open, so that open sagas can be counted and listed without
    /// reading those that have ended.
    pub(in crate::tree) fn marker(&self) -> Bytes {
        [&OPEN_SAGAS[..], &self.suffix].concat().into()
    }

    /// Returns the key of the plan of a step.
    pub(in crate::tree) fn plan(&self, step: usize) -> Bytes {
        let step = u16::try_from(step).expect("the number of steps is limited");
        [&SAGA_KEYS[..], b"p", &self.suffix, &step.to_be_bytes()].concat().into()
    }
}

/// Says in words what a key of a saga holds. Returns `None` for any other key.
pub(in crate::tree) fn describe_saga_key(key: &[u8]) -> Option<String> {
    let (kind, suffix) = key.strip_prefix(&SAGA_KEYS[..])?.split_first()?;
    let name = String::from_utf8_lossy(&suffix[..memchr::memchr(0, suffix)?]);
    match kind {
        b'r' => Some(format!("saga {name:?}")),
        b'o' => Some(format!("open marker of saga {name:?}")),
        b'p' => Some(format!(
            "step {} of saga {name:?}",
            u32::from(u16::from_be_bytes(*suffix.last_chunk()?)) + 1
        )),
        _ => None,
    }
}
