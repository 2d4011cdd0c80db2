//! [`TableEncoder`]: encodes the change events of one table in either format, which a sink must not change unasked.

use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::sink::SinkContext;

use super::Message;
use super::events::{EventEncoder, EventSettings};
use super::exact::ExactEncoder;
use crate::tables::{EventTable, EventTransaction, RowEvent};

/// The note of a sink that has halted because its format would change.
const REFUSED_NOTE: &str = "refused_format";

/// Encodes the events that follow one description of a table.
pub enum TableEncoder {
    /// The format `exact`.
    Exact(Box<ExactEncoder>),
    /// The format `debezium`.
    Debezium(Box<EventEncoder>),
}

impl TableEncoder {
    /// Creates the encoder for the format in `settings`.
    ///
    /// # Errors
    /// Returns a `Config` error if the table cannot be sent with these settings.
    pub fn new(settings: &EventSettings, table: &EventTable) -> Result<Self, SinkError> {
        Ok(if settings.is_exact() {
            Self::Exact(ExactEncoder::new(settings, table)?.into())
        } else {
            Self::Debezium(EventEncoder::new(settings, table)?.into())
        })
    }

    /// Like [`EventEncoder::outbox_route`].
    ///
    /// # Errors
    /// Like [`encode`](Self::encode).
    pub fn outbox_route(&self, event: &RowEvent<'_>) -> Result<Option<Option<String>>, SinkError> {
        match self {
            Self::Exact(encoder) => encoder.outbox_route(event),
            Self::Debezium(encoder) => encoder.outbox_route(event),
        }
    }

    /// Like [`EventEncoder::outbox_headers`].
    pub fn outbox_headers(&self) -> impl Iterator<Item = (&str, Option<&[u8]>)> {
        let (exact, debezium) = match self {
            Self::Exact(encoder) => (Some(encoder.outbox_headers()), None),
            Self::Debezium(encoder) => (None, Some(encoder.outbox_headers())),
        };
        exact.into_iter().flatten().chain(debezium.into_iter().flatten())
    }

    /// Returns the messages of an event, reusing the buffers of `messages`. `now_us` is in microseconds since 1970.
    ///
    /// # Errors
    /// Returns a `Config` error if a row does not fit its description or the format.
    pub fn encode<'m>(
        &mut self,
        transaction: &EventTransaction,
        event: &RowEvent<'_>,
        now_us: i64,
        messages: &'m mut [Message; 3],
    ) -> Result<&'m [Message], SinkError> {
        match self {
            Self::Exact(encoder) => encoder.encode(transaction, event, now_us, messages),
            Self::Debezium(encoder) => encoder.encode(transaction, event, now_us, messages),
        }
    }
}

/// Halts a sink whose destination has had events in the other format, unless the operator has accepted that.
///
/// # Errors
/// Returns a `Config` error that names both remedies.
pub fn check_format(ctx: &SinkContext, was_exact: bool, is_exact: bool) -> Result<(), SinkError> {
    // Accepting a halt with another cause must not also change the format.
    let is_allowed =
        was_exact == is_exact || ctx.restart.is_accepted && ctx.findings.note(REFUSED_NOTE).is_some();
    if !ctx.restart.is_accepted || !is_allowed {
        ctx.findings.set_note(REFUSED_NOTE, (!is_allowed).then_some("yes"));
    }
    if is_allowed {
        return Ok(());
    }
    let [old, new] = [was_exact, is_exact].map(|is_exact| if is_exact { "exact" } else { "debezium" });
    let message = format!(
        "the sink has delivered its events in the format {old:?}, but would now use {new:?}; if its receivers can \
         read that, run `tidewire sinks accept {} --tree {}`; otherwise set format = {old:?} and send SIGHUP",
        ctx.sink, ctx.tree
    );
    Err(SinkError::new(SinkErrorKind::Config, message))
}
