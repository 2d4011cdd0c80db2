//! [`BundleReader`]: extracts the writes from bundles outside of a running site. Does no I/O.

use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::record::Block;
use tidewire_core::transport::wire::frame::Body;

use crate::format::{BundleHeader, Envelope, FrameReader, Secret};
use crate::mailbox::MessageId;

/// Reads the writes that a site has made itself from its bundles.
#[derive(Debug)]
pub struct BundleReader {
    secret: Secret,
    frames: FrameReader,
    /// The bundle that continues the last one, if that ended in the middle of a unit.
    expected: Option<MessageId>,
}

impl BundleReader {
    /// Creates a reader for the bundles between two sites that share `secret`.
    pub fn new(secret: Secret) -> Self {
        Self { secret, frames: FrameReader::default(), expected: None }
    }

    /// Returns the blocks of the sender's own writes that end in this bundle. A large write spans several bundles,
    /// which must be read in order.
    ///
    /// # Errors
    /// Returns `Invalid` if the message is not an authentic bundle, is part of a seed, or is out of order.
    pub fn read(&mut self, message: Vec<u8>) -> Result<Vec<Block>, Error> {
        let invalid = |message: String| Error::new(ErrorKind::Invalid, message);
        let (envelope, id) = Envelope::of_message(&message, &self.secret, "bundle")
            .filter(|(envelope, _)| envelope.channel.tree_of_bundles().is_some())
            .ok_or_else(|| invalid("this is not a bundle; name files in a folder TREE.bundles".to_owned()))?;
        let (header, body) = envelope
            .open::<BundleHeader>(id, Bytes::from(message))
            .map_err(|problem| invalid(problem.detail))?;
        if header.is_seed {
            return Err(invalid(format!(
                "bundle {} is part of a seed, which only a site can read; let an empty site with the ID {} receive it",
                id.number, envelope.to
            )));
        }
        if self.expected != Some(id) {
            self.finish()?;
            if header.first != id.number {
                return Err(invalid(format!(
                    "bundle {} continues bundle {}; read that first",
                    id.number, header.first
                )));
            }
        }
        self.expected = header.more.then(|| id.next());
        let frames = body.unpack().and_then(|body| self.frames.read(body, header.more)).map_err(invalid)?;
        let sender = envelope.from.tag().get();
        let groups = frames.into_iter().flat_map(|frame| match frame {
            Body::Page(part) if part.origin == sender => part.groups,
            _ => Vec::new(),
        });
        let blocks = groups.flat_map(|group| group.blocks).map(Block::parse);
        blocks.collect::<Result<_, _>>().map_err(|error| invalid(error.to_string()))
    }

    /// Checks that the last bundle was not in the middle of a write.
    ///
    /// # Errors
    /// Returns `Invalid` with the name of the bundle that has the rest.
    pub fn finish(&self) -> Result<(), Error> {
        self.expected.map_or(Ok(()), |next| {
            Err(Error::new(
                ErrorKind::Invalid,
                format!("the writes continue in the bundle {next}; read it too"),
            ))
        })
    }
}
