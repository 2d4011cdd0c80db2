//! Encodes the metadata as the file `META`, in the format that backups use.

use bytes::{Buf, Bytes};

use super::layout::META;
use crate::journaled::{Contents, CutFile, Metadata};

/// Returns the file `META` with these entries.
pub(crate) fn metadata_file(metadata: &Metadata) -> CutFile {
    CutFile { path: META.to_owned(), contents: Contents::Small(encode_metadata(metadata)) }
}

/// Returns the contents of `META` with these entries.
pub(crate) fn encode_metadata(metadata: &Metadata) -> Bytes {
    let mut encoded = Vec::new();
    for part in metadata.iter().flat_map(|(key, value)| [key.as_bytes(), value]) {
        let length = u32::try_from(part.len()).expect("metadata entries are small");
        encoded.extend_from_slice(&length.to_le_bytes());
        encoded.extend_from_slice(part);
    }
    encoded.into()
}

/// Decodes the contents of `META`, or returns `None` if they are invalid.
pub(crate) fn decode_metadata(mut bytes: Bytes) -> Option<Metadata> {
    let mut metadata = Metadata::new();
    while !bytes.is_empty() {
        let key = String::from_utf8(next_part(&mut bytes)?.to_vec()).ok()?;
        metadata.insert(key, next_part(&mut bytes)?);
    }
    Some(metadata)
}

fn next_part(bytes: &mut Bytes) -> Option<Bytes> {
    let length = usize::try_from(bytes.try_get_u32_le().ok()?).ok()?;
    (length <= bytes.len()).then(|| bytes.copy_to_bytes(length))
}
