//! Read your writes: the token for what a client has seen, and the wait until a cluster has all of it.

use std::time::Duration;

use super::token::Token;
use crate::causal::VersionVector;
use crate::contract::Progress;
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::tree::handle::Tree;

impl Tree {
    /// A token for a client that got `version` as an answer: it stands for everything that the client has seen, and can
    /// be sent to another cluster.
    pub fn token(&self, version: Version) -> Token {
        let mut seen = self.0.writer.observed();
        seen.raise(version.origin, version.hlc);
        Token::new(seen)
    }

    /// Waits until this cluster has everything that a token stands for. Cancel-safe.
    ///
    /// # Errors
    /// `Conflict` when that takes longer than `wait`; it names the origin that is missing.
    pub async fn wait_for(&self, token: &Token, wait: Duration) -> Result<(), Error> {
        let mut moved = self.0.applied.moved.follow();
        let arrives = async {
            loop {
                moved.get();
                if self.covers(token.frontier()) {
                    return;
                }
                moved.changed().await;
            }
        };
        if tokio::time::timeout(wait, arrives).await.is_ok() {
            return Ok(());
        }
        let missing = self.frontier().first_missing(token.frontier());
        let named = missing.map_or_else(String::new, |(origin, hlc)| {
            format!(": writes of {} up to {hlc} are missing", self.origin_name(origin))
        });
        Err(Error::new(
            ErrorKind::Conflict,
            format!(
                "this cluster does not have what the token stands for after {} ms{named}",
                wait.as_millis()
            ),
        ))
    }

    fn covers(&self, wanted: &VersionVector) -> bool {
        self.seen_now().covers(wanted)
    }

    /// How far every origin is applied here, with every own write that was answered.
    pub(crate) fn seen_now(&self) -> VersionVector {
        let (shown, own) = (self.0.applied.shown(), self.0.identity.origin());
        let Progress { frontier, watermarks, .. } = &shown.claimed;
        let mut seen = frontier.clone();
        // Own writes are visible when they are answered, whether or not their group has promised anything yet.
        if let Some(last) = watermarks.origin(own).and_then(|own| own.iter().map(|(_, mark)| mark.hlc).max())
        {
            seen.raise(own, last);
        }
        seen
    }
}
