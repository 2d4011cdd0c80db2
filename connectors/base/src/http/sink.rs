//! [`HttpSink`]: the [`Sink`] implementation for webhooks.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::id::Version;
use tidewire_core::sink::{LossCheck, Sink, SinkContext, StatefulSink};
use tokio::time::Instant;

use super::config::HttpConfig;
use super::run::{HttpRun, ROOM};
use super::secrets::id_of;
use crate::InvalidSettings;
use crate::format::hidden::ColumnGuard;

/// A sink that posts the changes of a tree to a webhook, with at-least-once delivery.
///
/// # Examples
///
/// ```
/// # use tidewire_connectors_base as tidewire_connectors;
/// # use tidewire_connectors::http::{HttpConfig, HttpSink};
/// # use tidewire_core::sink::Sink;
/// let config = HttpConfig { batch: 500, ..HttpConfig::new("https://hooks.example/orders?token=secret") };
/// let sink = HttpSink::new(config)?;
///
/// // The path and query may be secret, so only the host is reported.
/// assert_eq!(sink.destination().as_deref(), Some("hooks.example"));
/// # Ok::<(), tidewire_connectors_base::InvalidSettings>(())
/// ```
pub struct HttpSink {
    config: HttpConfig,
    /// The host and port of the receiver. The rest of the URL may be secret.
    receiver: String,
    run: Option<HttpRun>,
    guard: ColumnGuard,
    /// The maximum size of a request, in bytes. It shrinks when the receiver rejects a request as too large.
    room: usize,
    /// The end of the pause that the receiver requested.
    quiet_until: Option<Instant>,
    /// The receiver has accepted changes, which a different receiver would be missing.
    is_known: bool,
    /// A random ID for the next redelivery of rows. It is kept until all of them are accepted.
    resend: Option<u64>,
}

impl std::fmt::Debug for HttpSink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HttpSink").field("receiver", &self.receiver).finish_non_exhaustive()
    }
}

impl HttpSink {
    /// Creates a sink. It does not read files or open connections until it runs.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn new(config: HttpConfig) -> Result<Self, InvalidSettings> {
        let config = config.validate()?;
        let receiver = config.target().map_err(InvalidSettings::form)?.authority;
        Ok(Self {
            config,
            receiver,
            run: None,
            guard: ColumnGuard::default(),
            room: ROOM,
            quiet_until: None,
            is_known: false,
            resend: None,
        })
    }

    fn run(&mut self) -> &mut HttpRun {
        self.run.as_mut().expect("a run begins with resume")
    }

    /// Returns the stored identity of the receiver. The URL is hashed because it may contain a secret.
    fn identity(&self) -> Bytes {
        format!("{} {}", self.receiver, id_of("", self.config.url.as_bytes())).into_bytes().into()
    }

    /// Fails if the URL has changed, because a different receiver lacks the changes that were already delivered.
    fn recognise(&self, ctx: &SinkContext) -> Result<(), SinkError> {
        let now = self.identity();
        let Some(before) = ctx.state.as_ref().filter(|before| **before != now) else { return Ok(()) };
        let before = String::from_utf8_lossy(before);
        let before = before.split(' ').next().unwrap_or_default();
        let said = if before == self.receiver {
            format!("the url has changed since the last delivery, though its host is still {before}")
        } else {
            format!("changes went to {before}, but would now go to {}", self.receiver)
        };
        Err(SinkError::destination_changed(said))
    }
}

#[async_trait]
impl Sink for HttpSink {
    fn kind(&self) -> &'static str {
        "http"
    }

    fn destination(&self) -> Option<String> {
        Some(self.receiver.clone())
    }

    fn delivers_while_idle(&self) -> bool {
        self.config.resolved || self.config.format().hides_fields()
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.guard = ColumnGuard::of_keys(&self.config.format(), None, ctx);
        self.recognise(ctx)?;
        let left = self.quiet_until.map_or(Duration::ZERO, |until| until - Instant::now().min(until));
        if !left.is_zero() {
            let said = format!("{} asked for a pause that ends in {} s", self.receiver, left.as_secs());
            return Err(SinkError::new(SinkErrorKind::Destination, said));
        }
        self.is_known = ctx.state.is_some();
        let resend = *self.resend.get_or_insert_with(|| ctx.random.next_u64());
        self.run = Some(HttpRun::new(self.config.clone(), ctx.clone(), self.room, resend)?);
        Ok(None) // a receiver knows no position: go on at the checkpoint
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        self.guard.check(&batch)?;
        self.run().write(&batch).await
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        self.run().durable().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.run().sync().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        // A request in flight is dropped with its connection. The next run sends it again.
        if let Some(run) = self.run.take() {
            (self.room, self.resend) = (run.room, Some(run.resend));
            self.is_known |= run.has_delivered;
            self.quiet_until = run.pause.map(|pause| Instant::now() + pause);
        }
        Ok(())
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        Some(self)
    }
}

#[async_trait]
impl StatefulSink for HttpSink {
    /// Empty until the receiver has accepted a request, so that a wrong URL can be corrected until then.
    fn state(&self) -> Bytes {
        let has_delivered = self.is_known || self.run.as_ref().is_some_and(|run| run.has_delivered);
        if has_delivered { self.identity() } else { Bytes::new() }
    }

    fn loss_check(&self) -> LossCheck {
        LossCheck::Impossible
    }

    fn is_checked_without_listing(&self) -> bool {
        // The site notices the deletes that a webhook has missed.
        true
    }

    async fn keys(&mut self, _: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        Err(SinkError::new(SinkErrorKind::Config, "an HTTP sink cannot list its keys"))
    }
}
