//! The body of a message: frames, each preceded by its length. A frame may continue in the next bundle of its unit.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes, BytesMut};
use prost::Message;
use tidewire_core::limits::MAX_KNOWN_CLUSTERS;
use tidewire_core::transport::wire::{self, Frame, frame::Body};

use super::envelope::MAX_MESSAGE_BYTES;

/// Appends a frame. Its session number is 0, because the reader assigns its own.
pub(crate) fn append_frame(buffer: &mut Vec<u8>, body: Body) {
    let frame = Frame::new(0, body);
    let length = u32::try_from(frame.byte_len()).expect("a frame is far smaller than 4 GiB");
    buffer.extend(length.to_le_bytes());
    frame.append_to(buffer);
}

/// Splits the bodies of a unit's bundles into frames.
#[derive(Debug, Default)]
pub(crate) struct FrameReader {
    /// The start of a frame that continues in the next bundle.
    rest: Bytes,
}

impl FrameReader {
    /// Returns the frames that end in `body`. `more` says whether another bundle of the unit follows.
    pub(crate) fn read(&mut self, body: Bytes, more: bool) -> Result<Vec<Body>, String> {
        let mut bytes = if self.rest.is_empty() {
            body
        } else {
            let mut joined = BytesMut::from(std::mem::take(&mut self.rest));
            joined.extend_from_slice(&body);
            joined.freeze()
        };
        let mut frames = Vec::new();
        while let Some(length) = bytes.first_chunk::<4>().map(|length| u32::from_le_bytes(*length) as usize) {
            if length > MAX_MESSAGE_BYTES {
                return Err(format!("a frame declares {length} bytes"));
            }
            if bytes.len() < 4 + length {
                break;
            }
            bytes.advance(4);
            let frame = Frame::from_bytes(bytes.split_to(length)).map_err(|error| error.to_string())?;
            frames.push(frame.body.ok_or("a frame is of an unknown kind")?);
        }
        if !more && !bytes.is_empty() {
            return Err("the last frame is incomplete".to_owned());
        }
        self.rest = bytes;
        Ok(frames)
    }
}

/// The newest report of each site.
///
/// A live link sends a report once per session. Messages may be lost, and their reader may restart unnoticed, so each
/// message repeats all reports.
#[derive(Debug, Default)]
pub(crate) struct ReportSet(BTreeMap<String, wire::SiteReport>);

impl ReportSet {
    /// Adds reports. Returns whether they say anything new apart from a higher frontier.
    pub(crate) fn add(&mut self, reports: wire::Reports) -> bool {
        let mut has_changed = false;
        for report in reports.reports {
            let known = self.0.get(&report.site);
            if known.is_none() && self.0.len() >= MAX_KNOWN_CLUSTERS {
                continue;
            }
            has_changed |= known.is_none_or(|known| {
                (known.run, known.incomplete, &known.newest, &known.attachments)
                    != (report.run, report.incomplete, &report.newest, &report.attachments)
            });
            self.0.insert(report.site.clone(), report);
        }
        has_changed
    }

    /// Appends one frame per report, leaving out those that would make the buffer larger than `limit`.
    pub(crate) fn append_to(&self, buffer: &mut Vec<u8>, limit: usize) {
        for report in self.0.values() {
            // The frame adds a length and two field headers.
            if buffer.len() + report.encoded_len() + 16 <= limit {
                append_frame(buffer, Body::Reports(wire::Reports { reports: vec![report.clone()] }));
            }
        }
    }
}
