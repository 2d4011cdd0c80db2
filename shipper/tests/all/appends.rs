//! Tests forwarded appends to a peer that cannot join an append from several frames, as in release 0.2.

use std::time::Duration;

use async_trait::async_trait;
use tidewire_core::error::{ErrorKind, LinkError, LinkErrorKind};
use tidewire_core::transport::LinkSender;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::{Append, Appended};

use crate::peer::Peer;
use crate::rig::Rig;

/// The most bytes of items that one frame can carry.
const FRAME_BYTES: usize = 1024 * 1024;

/// A sender that refuses an oversized append in the way that the gRPC transport does.
pub(crate) struct LimitedSender(pub(crate) Box<dyn LinkSender>);

#[async_trait]
impl LinkSender for LimitedSender {
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError> {
        if let Some(Body::AppendRequest(request)) = &frame.body
            && request.items.iter().map(|item| item.len()).sum::<usize>() > FRAME_BYTES
        {
            return Err(LinkError::new(LinkErrorKind::Protocol, "the frame is above the limit"));
        }
        self.0.send(frame).await
    }

    async fn close(&mut self) {
        self.0.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_append_to_an_older_peer_is_sent_whole_or_refused_without_breaking_the_link() {
    let rig = Rig::new();
    let mut peer = Peer::listen(&rig.network).await;
    let home = rig.ship().replica();
    let mut session = peer.meet().await;
    let capabilities = vec![wire::STREAMS.to_owned(), wire::VERIFY.to_owned(), wire::MAILBOX.to_owned()];
    session.send_welcome(wire::Welcome { capabilities, ..peer.welcome(u64::MAX) }).await;
    tokio::time::sleep(Duration::from_millis(100)).await;

    let answering = async {
        let (mut link, mut sizes) = (peer.link().await, Vec::new());
        while sizes.len() < 2 {
            let frame = link.receiver.receive().await.unwrap().unwrap();
            let Some(Body::AppendRequest(request)) = frame.body else { panic!("only appends use this link") };
            assert_eq!(request.total_bytes, 0, "this peer would take a part for an empty append");
            if request.hello.is_none() {
                sizes.push(request.items[0].len());
                let answer =
                    wire::AppendAnswer { id: request.id, outcome: "missing".into(), ..Default::default() };
                link.sender.send(Frame::new(0, Body::AppendAnswer(answer))).await.unwrap();
            }
        }
        (sizes, link)
    };
    let appending = async {
        let of = |bytes: usize| Append { items: vec![vec![7; bytes].into()], ..Append::default() };
        assert_eq!(home.append("s", &of(FRAME_BYTES / 2)).await.unwrap(), Appended::Missing);
        let refused = home.append("s", &of(2 * FRAME_BYTES)).await.unwrap_err();
        assert!(
            refused.kind() == ErrorKind::TooLarge && refused.to_string().contains("upgrade b"),
            "{refused}"
        );
        assert_eq!(home.append("s", &of(1)).await.unwrap(), Appended::Missing);
    };
    let ((sizes, _link), ()) = tokio::join!(answering, appending);
    assert_eq!(sizes, [FRAME_BYTES / 2, 1]);
}
