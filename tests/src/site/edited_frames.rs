//! Edits the frames of a site's links and corrects their checksums, so that a site can play another release.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_core::error::LinkError;
use tidewire_core::transport::frame_checksum::frame_checksum;
use tidewire_core::transport::wire::{AppendRequest, DigestRequest, Frame, Hello, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, LinkSender, TappedTransport, Transport};

/// The half of the session field that holds the session number. The other half holds the checksum.
const SESSION_BITS: u64 = 0xFFFF_FFFF;

/// Returns a transport that applies `edit` to the frames of the links that it accepts, in both directions.
pub fn edit_accepted_links(
    inner: Arc<dyn Transport>,
    edit: impl Fn(&mut Frame) + Clone + Send + Sync + 'static,
) -> Arc<dyn Transport> {
    Arc::new(TappedTransport::new(inner).on_accept(move |link| {
        let editor = Arc::new(Editor { edit: Box::new(edit.clone()), seeds: Mutex::default() });
        Link {
            sender: Box::new(EditingSender(link.sender, editor.clone())),
            receiver: Box::new(EditingReceiver(link.receiver, editor)),
            ..link
        }
    }))
}

struct Editor {
    edit: Box<dyn Fn(&mut Frame) + Send + Sync>,
    /// The checksum of the link's first frame as the caller and as the callee know it. It seeds all later checksums.
    seeds: Mutex<(u64, u64)>,
}

impl Editor {
    fn edit_first(&self, frame: &mut Frame) {
        hello_in(frame).and_then(|hello| hello.capabilities.pop());
        let of_caller = frame_checksum(0, frame);
        (self.edit)(frame);
        let of_callee = frame_checksum(0, frame);
        if let Some(hello) = hello_in(frame) {
            hello.capabilities.push(format!("checksum_crc32c={of_callee:08x}"));
        }
        *self.seeds.lock() = (of_caller.into(), of_callee.into());
    }

    fn edit_later(&self, frame: &mut Frame, sender_seed: u64, receiver_seed: u64) {
        let stamp = frame.session >> 32;
        frame.session &= SESSION_BITS;
        // A stamp is the sum of the checksum and a number for the frame's position.
        let position = stamp.wrapping_sub(frame_checksum(sender_seed, frame).into());
        (self.edit)(frame);
        frame.session |= position.wrapping_add(frame_checksum(receiver_seed, frame).into()) << 32;
    }
}

fn hello_in(frame: &mut Frame) -> Option<&mut Hello> {
    match frame.body.as_mut()? {
        Body::Hello(hello) => Some(hello),
        Body::DigestRequest(DigestRequest { hello, .. })
        | Body::AppendRequest(AppendRequest { hello, .. }) => hello.as_mut(),
        _ => None,
    }
}

struct EditingSender(Box<dyn LinkSender>, Arc<Editor>);

#[async_trait]
impl LinkSender for EditingSender {
    async fn send(&mut self, mut frame: Frame) -> Result<(), LinkError> {
        let (of_caller, of_callee) = *self.1.seeds.lock();
        self.1.edit_later(&mut frame, of_callee | (1 << 32), of_caller | (1 << 32));
        self.0.send(frame).await
    }

    async fn close(&mut self) {
        self.0.close().await;
    }
}

struct EditingReceiver(Box<dyn LinkReceiver>, Arc<Editor>);

#[async_trait]
impl LinkReceiver for EditingReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let Some(mut frame) = self.0.receive().await? else { return Ok(None) };
        if frame.session >> 32 == 0 {
            self.1.edit_first(&mut frame);
        } else {
            let (of_caller, of_callee) = *self.1.seeds.lock();
            self.1.edit_later(&mut frame, of_caller, of_callee);
        }
        Ok(Some(frame))
    }

    fn admitted(&mut self) {
        self.0.admitted();
    }
}
