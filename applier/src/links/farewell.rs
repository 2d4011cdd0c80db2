//! Ends a link from the receiving side.

use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{LinkReceiver, LinkSender};
use tokio::time::timeout;

use crate::settings::FAREWELL;

/// Sends the final frames and briefly waits for the peer to read them and close its side.
pub(super) async fn farewell(
    mut sender: Box<dyn LinkSender>,
    mut receiver: Box<dyn LinkReceiver>,
    last: Vec<Frame>,
) {
    let sent = timeout(FAREWELL, async {
        for frame in last {
            sender.send(frame).await?;
        }
        Ok::<(), tidewire_core::error::LinkError>(())
    });
    if let Ok(Ok(())) = sent.await {
        sender.close().await;
        let silence = async { while let Ok(Some(_)) = receiver.receive().await {} };
        // Disconnect a peer that keeps sending.
        let _ended = timeout(FAREWELL, silence).await;
    }
}
