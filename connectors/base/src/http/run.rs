//! [`HttpRun`]: one run of a sink, from the first change to the close.

use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http_body_util::Full;
use hyper::Request;
use hyper::header::{CONTENT_TYPE, HeaderMap, USER_AGENT};
use tidewire_core::clock::{SystemClock, WallClock as _};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::sink::SinkContext;
use tokio::time::{sleep, timeout};

use super::answer::Answer;
use super::config::HttpConfig;
use super::connection::{Connection, Said};
use super::dialer::Dialer;
use super::headers;
use super::outbox::Outbox;
use super::secrets::{Secrets, id_of};
use crate::event_sink::has_events;
use crate::format::{Encoder, FormatName, FormatSettings};
use crate::resolved::ResolvedMarks;

/// The initial size limit of a request, which receivers accept by default. A single change may exceed it.
pub(super) const ROOM: usize = 1 << 20;
/// The delay before a rejected change is sent a second time. Only a second rejection is blamed on the change.
const SECOND_LOOK: Duration = Duration::from_secs(1);

type Exchange = Pin<Box<dyn Future<Output = (Option<Connection>, Result<(u16, Answer), SinkError>)> + Send>>;

/// The state of the sink between `resume` and `close`.
pub(super) struct HttpRun {
    config: HttpConfig,
    ctx: SinkContext,
    dialer: Dialer,
    secrets: Arc<Secrets>,
    headers: Arc<HeaderMap>,
    outbox: Outbox,
    marks: Option<ResolvedMarks>,
    /// The maximum size of a request, in bytes.
    pub(super) room: usize,
    /// The request in flight and its size. It is kept here so that it survives cancellation of the awaiting call.
    exchange: Option<(Exchange, usize)>,
    /// An open connection without a request.
    connection: Option<Connection>,
    answered: Cursor,
    /// The receiver has accepted a request.
    pub(super) has_delivered: bool,
    /// A random ID for the next redelivery of rows.
    pub(super) resend: u64,
    /// The outbox contains redelivered rows.
    has_resent: bool,
    /// The pause that the receiver has requested.
    pub(super) pause: Option<Duration>,
}

impl HttpRun {
    /// Reads the secrets, headers and certificates. Does not connect yet.
    pub(super) fn new(
        config: HttpConfig,
        ctx: SinkContext,
        room: usize,
        resend: u64,
    ) -> Result<Self, SinkError> {
        let secrets = config.secret_file.as_deref().map(Secrets::read).transpose()?.unwrap_or_default();
        let headers = config.headers_file.as_deref().map(headers::read).transpose()?.unwrap_or_default();
        let format = if has_events(&ctx) { FormatSettings::new(FormatName::Value) } else { config.format() };
        ctx.findings.set_separates_elements(format.format == FormatName::Json);
        let encoder = Encoder::new(&format, &ctx.log.identity(), ctx.changes.clone());
        Ok(Self {
            dialer: Dialer::new(&config)?,
            secrets: Arc::new(secrets),
            headers: Arc::new(headers),
            outbox: Outbox::new(encoder, ctx.checkpoint),
            marks: config.resolved.then(|| ResolvedMarks::new(&ctx)),
            room,
            exchange: None,
            connection: None,
            answered: ctx.checkpoint,
            has_delivered: false,
            resend,
            has_resent: false,
            pause: None,
            config,
            ctx,
        })
    }

    pub(super) async fn write(&mut self, batch: &Batch) -> Result<(), SinkError> {
        // Rows of the initial snapshot are not a redelivery.
        self.has_resent |= !batch.rows().is_empty() && batch.snapshot().is_none();
        self.outbox.take(batch, self.ctx.changes.as_ref())?;
        let has_room = !self.outbox.has_mark();
        if let Some(marks) = &mut self.marks
            && let Some(mark) = marks.after(batch, has_room).await
        {
            self.outbox.take_mark(mark);
        }
        Ok(())
    }

    /// Completes when the delivered position has advanced past the one last returned.
    pub(super) async fn durable(&mut self) -> Result<Cursor, SinkError> {
        while self.outbox.durable().lsn <= self.answered.lsn {
            if !self.deliver().await? {
                if self.outbox.durable().lsn > self.answered.lsn {
                    break; // progress without changes
                }
                return std::future::pending().await;
            }
        }
        self.answered = self.outbox.durable();
        Ok(self.answered)
    }

    /// Delivers everything.
    pub(super) async fn sync(&mut self) -> Result<Cursor, SinkError> {
        while self.deliver().await? {}
        self.answered = self.outbox.durable();
        Ok(self.answered)
    }

    /// Sends the next request, or waits for the one under way. False if there is nothing to send. Cancel-safe.
    async fn deliver(&mut self) -> Result<bool, SinkError> {
        if self.exchange.is_none() {
            let most = usize::try_from(self.config.batch).unwrap_or(usize::MAX);
            let Some(body) = self.outbox.request(most, self.room)? else {
                if std::mem::take(&mut self.has_resent) {
                    self.resend = self.ctx.random.next_u64(); // all are taken: the next time is another delivery
                }
                return Ok(false);
            };
            let bytes = body.len();
            self.exchange = Some((self.exchange_of(body.into()), bytes));
        }
        let Some((exchange, bytes)) = &mut self.exchange else { return Ok(false) };
        let (connection, result) = exchange.await;
        let bytes = *bytes;
        (self.connection, self.exchange) = (connection, None);
        let (status, answer) = result?;
        if let Answer::Pause(pause) = answer {
            self.pause = Some(pause);
        }
        match answer.error(status, &self.dialer.to_string()) {
            None => {
                self.outbox.delivered();
                self.has_delivered = true;
                self.ctx.publication.note_response();
            }
            Some(_) if matches!(answer, Answer::Refused { .. }) && self.outbox.sent_mark() => {
                let message = format!(
                    "{} rejected a resolved mark with status {status}; make the receiver accept marks, or set \
                     resolved = false",
                    self.dialer
                );
                return Err(SinkError::new(SinkErrorKind::Config, message));
            }
            // Smaller requests from here on.
            Some(_) if answer == (Answer::Refused { is_too_large: true }) && self.outbox.sent() > 1 => {
                self.room = bytes / 2;
            }
            Some(error) => return Err(error),
        }
        Ok(true)
    }

    /// Returns a future that sends one body and awaits the response. A single change that is rejected is sent a second
    /// time, because the receiver may have been at fault.
    fn exchange_of(&mut self, body: Bytes) -> Exchange {
        let mut delivery = format!("{}/{}", self.ctx.sink, self.ctx.instance);
        if self.has_resent {
            // Redelivered rows need a new `webhook-id` so that the receiver processes them again. A retry keeps its ID.
            delivery += &format!("/{:016x}", self.resend);
        }
        let courier = Courier {
            dialer: self.dialer.clone(),
            secrets: self.secrets.clone(),
            headers: self.headers.clone(),
            id: id_of(&delivery, &body),
            body,
            patience: self.config.timeout.get(),
        };
        let (mut connection, is_alone) = (self.connection.take(), self.outbox.sent() == 1);
        Box::pin(async move {
            let mut result = courier.bring(&mut connection).await;
            if is_alone && matches!(result, Ok((_, Answer::Refused { .. }))) {
                sleep(SECOND_LOOK).await;
                result = courier.bring(&mut connection).await;
            }
            (connection, result)
        })
    }
}

/// Sends one request body to the receiver.
struct Courier {
    dialer: Dialer,
    secrets: Arc<Secrets>,
    headers: Arc<HeaderMap>,
    id: String,
    body: Bytes,
    patience: Duration,
}

impl Courier {
    async fn bring(&self, connection: &mut Option<Connection>) -> Result<(u16, Answer), SinkError> {
        let failed = |what: &str| {
            let said = format!(
                "{} {what}; the changes will be sent again, though it may already have them",
                self.dialer
            );
            SinkError::new(SinkErrorKind::Destination, said)
        };
        let said = match timeout(self.patience, self.send(connection)).await {
            Ok(said) => said?
                .map_err(|error| failed("closed the connection before it responded").with_source(error))?,
            Err(_) => {
                *connection = None;
                return Err(failed(&format!("did not respond within {} s", self.patience.as_secs())));
            }
        };
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(SystemClock.now_millis());
        Ok((said.status, Answer::of(said.status, said.retry_after.as_deref(), now)))
    }

    /// Sends the request. The receiver may close an idle connection at any time, so a failure on a reused connection is
    /// retried on a new one.
    async fn send(&self, connection: &mut Option<Connection>) -> Result<hyper::Result<Said>, SinkError> {
        if let Some(mut old) = connection.take()
            && old.is_reusable().await
            && let Ok(said) = old.send(self.request()?).await
        {
            *connection = Some(old);
            return Ok(Ok(said));
        }
        let mut new = self.dialer.dial().await?;
        let said = new.send(self.request()?).await;
        *connection = said.is_ok().then_some(new);
        Ok(said)
    }

    fn request(&self) -> Result<Request<Full<Bytes>>, SinkError> {
        let timestamp = SystemClock.now_millis() / 1_000;
        let mut request = self
            .dialer
            .post()
            .header(USER_AGENT, concat!("tidewire/", env!("CARGO_PKG_VERSION")))
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", &self.id)
            .header("webhook-timestamp", timestamp);
        if let Some(signature) = self.secrets.sign(&self.id, timestamp, &self.body) {
            request = request.header("webhook-signature", signature);
        }
        if let Some(headers) = request.headers_mut() {
            // This replaces the sink's own headers of the same name.
            headers.extend(HeaderMap::clone(&self.headers));
        }
        request.body(Full::new(self.body.clone())).map_err(|error| {
            SinkError::new(SinkErrorKind::Config, "cannot build a request from `url`").with_source(error)
        })
    }
}
