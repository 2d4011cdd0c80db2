//! A transport that splits frames into pieces, with one of several ordinary mistakes, for the tests of the suite.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::error::{LinkError, LinkErrorKind};
use crate::transport::conformance::Sides;
use crate::transport::payloads::page;
use crate::transport::wire::Frame;
use crate::transport::{DialTarget, Link, LinkReceiver, LinkSender, Listener, Transport};

const PIECE_BYTES: usize = 32 * 1024;
const LARGEST_FRAME: usize = 1024 * 1024 + 64 * 1024;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum PieceMistake {
    SwapsPieces,
    RepeatsAPiece,
    DropsAPiece,
    /// Reuses a buffer too early, so that one piece has the bytes of the next.
    OverwritesAPiece,
    /// Takes a short piece for the last one, and sends none if the frame fills its last piece.
    MissesTheEndOfAFullPiece,
    /// Drops repeats by a number that wraps around.
    CountsFramesInOneByte,
    RepeatsAFrame,
    /// Lets a small frame overtake a large one.
    SendsSmallFramesFirst,
    TruncatesSessions,
    LimitsFrames(usize),
    LimitsFirstFrames,
    TruncatesOversizedFrames,
    SharesABufferBetweenLinks,
    KeepsFramesOfOldLinks,
}

/// The bytes of a piece, and whether it is the last one of its frame.
type Piece = (Bytes, bool);

/// What the links of one direction share by mistake.
#[derive(Default)]
struct SharedBuffers {
    partial: Arc<Mutex<Vec<u8>>>,
    unread: Mutex<VecDeque<Piece>>,
}

struct PieceTransport {
    mistake: Option<PieceMistake>,
    buffers: [Arc<SharedBuffers>; 2],
    backlog: Mutex<Option<mpsc::Sender<Link>>>,
}

pub(super) fn piece_sides(mistake: Option<PieceMistake>) -> Sides {
    let transport =
        Arc::new(PieceTransport { mistake, buffers: Default::default(), backlog: Mutex::default() });
    Sides { dialler: transport.clone(), answerer: transport, url: str::to_owned }
}

fn ended() -> LinkError {
    LinkError::new(LinkErrorKind::Unreachable, "the other side is gone")
}

#[async_trait]
impl Transport for PieceTransport {
    async fn dial(&self, _: &DialTarget) -> Result<Link, LinkError> {
        let mistake = self.mistake;
        let [there, back] = self.buffers.clone().map(|shared| {
            let (queue, pieces) = mpsc::channel(4);
            let is_shared = mistake == Some(PieceMistake::SharesABufferBetweenLinks);
            let partial = if is_shared { shared.partial.clone() } else { Arc::default() };
            let sender = PieceSender { mistake, queue: Some(queue), frames: 0, held: Vec::new() };
            (Box::new(sender), Box::new(PieceReceiver { mistake, pieces, partial, shared }))
        });
        let backlog = self.backlog.lock().clone().ok_or_else(ended)?;
        backlog
            .send(Link { sender: back.0, receiver: there.1, remote: "near".into() })
            .await
            .map_err(|_| ended())?;
        Ok(Link { sender: there.0, receiver: back.1, remote: "far".into() })
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        let (backlog, links) = mpsc::channel(16);
        *self.backlog.lock() = Some(backlog);
        Ok(Box::new(PieceListener(links)))
    }
}

struct PieceListener(mpsc::Receiver<Link>);

#[async_trait]
impl Listener for PieceListener {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        self.0.recv().await.ok_or_else(ended)
    }

    fn address(&self) -> String {
        "far".to_owned()
    }

    async fn close(&mut self) {
        self.0.close();
    }
}

struct PieceSender {
    mistake: Option<PieceMistake>,
    queue: Option<mpsc::Sender<Piece>>,
    frames: usize,
    /// A large frame that the next one overtakes.
    held: Vec<Piece>,
}

impl PieceSender {
    fn split(&mut self, mut frame: Frame) -> Result<Vec<Piece>, LinkError> {
        use PieceMistake as Mistake;
        self.frames += 1;
        let limit = match self.mistake {
            Some(Mistake::LimitsFrames(limit)) => limit,
            Some(Mistake::LimitsFirstFrames) if self.frames == 1 => 4096,
            Some(Mistake::TruncatesOversizedFrames) => usize::MAX,
            _ => LARGEST_FRAME,
        };
        if frame.byte_len() > limit {
            return Err(LinkError::new(LinkErrorKind::Protocol, "the frame is too large"));
        }
        if self.mistake == Some(Mistake::TruncatesSessions) {
            frame.session &= u64::from(u32::MAX);
        }
        let bytes = frame.to_bytes();
        let mut pieces: Vec<Piece> =
            bytes.chunks(PIECE_BYTES).map(|piece| (bytes.slice_ref(piece), false)).collect();
        let (last, is_large) = (pieces.len() - 1, pieces.len() > 3);
        pieces[last].1 =
            self.mistake != Some(Mistake::MissesTheEndOfAFullPiece) || pieces[last].0.len() < PIECE_BYTES;
        match self.mistake {
            Some(Mistake::SwapsPieces) if is_large => pieces.swap(1, 2),
            Some(Mistake::RepeatsAPiece) if is_large => pieces.insert(1, pieces[1].clone()),
            Some(Mistake::DropsAPiece) if is_large => drop(pieces.remove(1)),
            Some(Mistake::OverwritesAPiece) if is_large => pieces[1] = pieces[2].clone(),
            Some(Mistake::CountsFramesInOneByte) if self.frames > 256 => pieces.clear(),
            Some(Mistake::RepeatsAFrame) if self.frames == 1000 => pieces.extend(pieces.clone()),
            Some(Mistake::SendsSmallFramesFirst) if is_large => self.held.append(&mut pieces),
            Some(Mistake::SendsSmallFramesFirst) => pieces.append(&mut self.held),
            Some(Mistake::TruncatesOversizedFrames) if bytes.len() > LARGEST_FRAME => {
                return self.split(page(frame.session, 1024 * 1024));
            }
            _ => {}
        }
        Ok(pieces)
    }
}

#[async_trait]
impl LinkSender for PieceSender {
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError> {
        for piece in self.split(frame)? {
            self.queue.as_ref().ok_or_else(ended)?.send(piece).await.map_err(|_| ended())?;
        }
        Ok(())
    }

    async fn close(&mut self) {
        self.queue = None;
    }
}

struct PieceReceiver {
    mistake: Option<PieceMistake>,
    pieces: mpsc::Receiver<Piece>,
    partial: Arc<Mutex<Vec<u8>>>,
    shared: Arc<SharedBuffers>,
}

#[async_trait]
impl LinkReceiver for PieceReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        loop {
            let unread = self.shared.unread.lock().pop_front();
            let piece = if unread.is_some() { unread } else { self.pieces.recv().await };
            let Some((bytes, is_last)) = piece else { return Ok(None) };
            let mut partial = self.partial.lock();
            partial.extend_from_slice(&bytes);
            if is_last {
                return Frame::from_bytes(std::mem::take(&mut *partial).into()).map(Some);
            }
        }
    }
}

impl Drop for PieceReceiver {
    fn drop(&mut self) {
        if self.mistake == Some(PieceMistake::KeepsFramesOfOldLinks) {
            self.shared.unread.lock().extend(std::iter::from_fn(|| self.pieces.try_recv().ok()));
        }
    }
}
