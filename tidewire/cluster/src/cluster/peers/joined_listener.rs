//! [`JoinedListener`]: combines the listeners of all transports into one for the receiving side.

use async_trait::async_trait;
use futures::future::{join_all, select_all};
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::transport::{Link, Listener};
use tokio::sync::mpsc;

/// The default transport's listener, combined with those of named transports. Links from named transports always have
/// an identity, so the default listener's certificate requirement affects only its own links.
pub(super) struct JoinedListener {
    address: String,
    proves_identity: bool,
    open: Vec<Box<dyn Listener>>,
    joining: mpsc::Receiver<Box<dyn Listener>>,
}

impl JoinedListener {
    /// `joining` brings listeners at any time.
    pub(super) fn new(own: Box<dyn Listener>, joining: mpsc::Receiver<Box<dyn Listener>>) -> Self {
        let (address, proves_identity) = (own.address(), own.proves_identity());
        Self { address, proves_identity, open: vec![own], joining }
    }

    /// Creates a listener without a default transport. It waits for listeners to join.
    pub(super) fn empty(joining: mpsc::Receiver<Box<dyn Listener>>) -> Self {
        Self { address: String::new(), proves_identity: false, open: Vec::new(), joining }
    }

    /// Accepts the links of another one, too.
    pub(super) fn join(&mut self, listener: Box<dyn Listener>) {
        self.open.push(listener);
    }

    /// Returns the next accepted link with its listener's index, or a new listener to add as `Err`.
    async fn next(&mut self) -> Result<(usize, Result<Link, LinkError>), Box<dyn Listener>> {
        let all = self.open.iter_mut().map(|listener| listener.accept());
        let accepted = async {
            let (accepted, at, _) = select_all(all).await;
            (at, accepted)
        };
        tokio::select! { biased;
            Some(listener) = self.joining.recv() => Err(listener),
            accepted = accepted => Ok(accepted),
        }
    }
}

#[async_trait]
impl Listener for JoinedListener {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        if self.open.is_empty()
            && let Some(first) = self.joining.recv().await
        {
            self.join(first);
        }
        while !self.open.is_empty() {
            match self.next().await {
                Err(listener) => self.join(listener),
                Ok((at, Ok(link))) => {
                    // Rotate, so that a busy listener cannot starve the others.
                    self.open.rotate_left(at + 1);
                    return Ok(link);
                }
                Ok((_, Err(error))) if self.open.len() == 1 => return Err(error),
                Ok((at, Err(error))) => {
                    let address = self.open.remove(at).address();
                    tracing::error!(address, %error, "a listener stopped accepting links; restart the node");
                }
            }
        }
        Err(LinkError::new(LinkErrorKind::Closed, "this listener is closed"))
    }

    fn address(&self) -> String {
        self.address.clone()
    }

    fn proves_identity(&self) -> bool {
        self.proves_identity
    }

    async fn close(&mut self) {
        self.joining.close();
        while let Ok(listener) = self.joining.try_recv() {
            self.join(listener);
        }
        join_all(self.open.iter_mut().map(|listener| listener.close())).await;
        self.open.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tidewire_core::id::ClusterId;
    use tidewire_core::random::Random;
    use tidewire_core::transport::conformance::{Sides, run};
    use tidewire_core::transport::{DialTarget, MemNetwork, MemTransport, Transport};

    use super::*;
    use crate::cluster::peers::named_transport::NamedTransport;

    fn id(name: &str) -> ClusterId {
        ClusterId::new(name).expect("a name")
    }

    /// Listens at two places.
    struct Both(MemTransport, MemTransport);

    impl Both {
        fn on(network: &MemNetwork) -> Self {
            Self(network.endpoint(&id("port")), network.endpoint(&id("berth")))
        }
    }

    #[async_trait]
    impl Transport for Both {
        async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
            self.0.dial(target).await
        }

        async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
            let (joining, joins) = mpsc::channel(1);
            let joined = JoinedListener::new(self.0.listen().await?, joins);
            let ship = NamedTransport::new("ship", Arc::new(self.1.clone()));
            assert!(joining.send(ship.listen().await?).await.is_ok(), "there is room for one");
            Ok(Box::new(joined))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn joined_listeners_are_a_listener_at_each_of_their_places() {
        for url in [str::to_owned, |_: &str| "mem://berth".to_owned()] as [fn(&str) -> String; 2] {
            run(|| {
                let network = MemNetwork::new(&Random::from_seed(1));
                let dialler = Arc::new(network.endpoint(&id("dialler")));
                Sides { dialler, answerer: Arc::new(Both::on(&network)), url }
            })
            .await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_listener_has_its_turn_and_one_that_fails_ends_alone() {
        let network = MemNetwork::new(&Random::from_seed(1));
        let (dialler, mut joined) =
            (network.endpoint(&id("dialler")), Both::on(&network).listen().await.expect("free"));
        let dial = async |place: &str| {
            let target = DialTarget { peer: id(place), url: format!("mem://{place}") };
            dialler.dial(&target).await.expect("it listens")
        };
        let _links = [dial("port").await, dial("port").await, dial("berth").await];
        let mut came_by = Vec::new();
        for _ in 0..3 {
            let link = joined.accept().await.expect("a link waits");
            came_by.push(link.receiver.identity().and_then(|identity| identity.transport.clone()));
        }
        assert_eq!(came_by, [None, Some("ship".to_owned()), None]);

        network.kill(&id("berth"));
        let _link = dial("port").await;
        joined.accept().await.expect("the other one goes on");
        network.kill(&id("port"));
        joined.accept().await.expect_err("none is left");
    }
}
