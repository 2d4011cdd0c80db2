//! Waits while another site seeds a peer that needs records which this log has trimmed.
//!
//! That seed usually brings those records, so this is no fault. The peer keeps the link open, repeats how far the seed
//! is, and ends the session when it has imported it.

use tidewire_core::transport::Link;
use tidewire_core::transport::wire::{self, frame::Body};
use tokio::time::timeout;

use crate::dial::close_with;
use crate::error::ShipError;
use crate::handshake::PeerWelcome;
use crate::sink::Shipper;

impl Shipper {
    /// Returns when the other seed has ended, with an error after which the shipper connects again.
    pub(crate) async fn await_other_seed(&mut self, mut link: Link, welcomed: &PeerWelcome) -> ShipError {
        let (peer, board, silence) =
            (self.peer().clone(), self.board(), self.config.settings.silence_timeout);
        board.waiting(format!("{peer} is being seeded by another site"));
        board.note_seed_progress(Some(0));
        loop {
            let body = match timeout(silence, link.receiver.receive()).await {
                Ok(Ok(frame)) => frame.and_then(|frame| frame.body),
                Ok(Err(error)) => return ShipError::Link { peer, error },
                Err(_) => return ShipError::Silent { peer, silence },
            };
            match body {
                Some(Body::Ack(wire::Ack { pause: Some(pause), .. })) if pause.kind == wire::SEEDING => {
                    board.note_seed_progress(Some(pause.live_bytes));
                }
                // The next session begins with all reports.
                Some(Body::Reports(_)) => {}
                _ => break,
            }
        }
        let reason = "the seed from another site has ended".to_owned();
        close_with(link, welcomed, ShipError::Ended { peer, reason }).await
    }
}
