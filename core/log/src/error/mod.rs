//! The library's error type, and those of its pluggable parts: storage, metadata, transports and sinks.
//!
//! Each error has a kind, a message and an optional source. Kinds are distinct only where callers react differently.
//! [`ErrorKind`] determines the HTTP status and the exit code, so all interfaces agree.

mod components;

use std::fmt;
use std::sync::Arc;

pub use components::{
    LinkError, LinkErrorKind, MetaError, MetaErrorKind, SinkError, SinkErrorKind, StorageError,
    StorageErrorKind,
};

/// Any error. Handlers and destinations return it, so that `?` works on the errors of every crate.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// A situation that callers recognize through an `is_` method, and that is more specific than the error's kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Condition {
    ShuttingDown,
    DestinationChanged,
    DestinationGone,
    NewRun,
    LogWentBack,
    MemoryFull,
    NotHome,
    Timeout,
    NeedsOperator,
    /// The record that a sink blames for a rejection.
    Suspect(crate::id::Lsn),
}

/// The category of an [`Error`], which tells the caller how to react.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request is invalid, regardless of the state of the system.
    Invalid,
    /// A credential is missing or wrong.
    Unauthorized,
    /// The request is valid but not allowed.
    Refused,
    /// The requested item does not exist.
    NotFound,
    /// The request conflicts with the current state.
    Conflict,
    /// The request exceeds a limit, which the message names.
    TooLarge,
    /// A resource is temporarily exhausted. The same request may succeed shortly.
    Busy,
    /// The log failed, the disk is full, or the site is shutting down. The write did not happen, unless the error's
    /// detail is [`ErrorDetail::OutcomeUnknown`].
    Unavailable,
    /// Stored bytes are damaged.
    Corrupt,
}

impl ErrorKind {
    /// All error kinds.
    pub const ALL: [Self; 9] = [
        Self::Invalid,
        Self::Unauthorized,
        Self::Refused,
        Self::NotFound,
        Self::Conflict,
        Self::TooLarge,
        Self::Busy,
        Self::Unavailable,
        Self::Corrupt,
    ];

    /// Returns the name of the kind in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Invalid => "invalid",
            Self::Unauthorized => "unauthorized",
            Self::Refused => "refused",
            Self::NotFound => "not_found",
            Self::Conflict => "conflict",
            Self::TooLarge => "too_large",
            Self::Busy => "busy",
            Self::Unavailable => "unavailable",
            Self::Corrupt => "corrupt",
        }
    }

    /// Returns the HTTP status of the kind.
    pub const fn http_status(self) -> u16 {
        match self {
            Self::Invalid => 400,
            Self::Unauthorized => 401,
            Self::Refused => 403,
            Self::NotFound => 404,
            Self::Conflict => 409,
            Self::TooLarge => 413,
            Self::Busy => 429,
            Self::Unavailable => 503,
            Self::Corrupt => 500,
        }
    }

    /// Returns the command-line exit code of the kind.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Invalid | Self::Unauthorized | Self::TooLarge => 2,
            Self::Refused | Self::NotFound | Self::Conflict | Self::Corrupt => 1,
            Self::Busy | Self::Unavailable => 3,
        }
    }
}

/// A refinement of an [`ErrorKind`], with its own name, HTTP status and exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorDetail {
    /// The disk did not confirm the write, so it may have happened. Read the key to find out once writes work again.
    OutcomeUnknown,
    /// A condition of the write was not met. Nothing was written.
    ConditionFailed,
    /// The position in the stream does not exist, because it was trimmed or the stream was deleted.
    FellOff,
    /// The consumer's lease has ended or was never granted. Nothing was written, and another worker takes over.
    Fenced,
    /// Another site is the home of the tree. Nothing was written.
    NotHome,
}

impl ErrorDetail {
    /// Returns the name of the detail in JSON, which replaces the name of the kind.
    pub const fn name(self) -> &'static str {
        match self {
            Self::OutcomeUnknown => "outcome_unknown",
            Self::ConditionFailed => "condition_failed",
            Self::FellOff => "fell_off",
            Self::Fenced => "fenced",
            Self::NotHome => "not_home",
        }
    }

    /// Returns the HTTP status of the detail.
    pub const fn http_status(self) -> u16 {
        match self {
            Self::OutcomeUnknown => 504,
            Self::ConditionFailed => 412,
            Self::FellOff => 410,
            Self::Fenced | Self::NotHome => 409,
        }
    }

    /// Returns the command-line exit code of the detail.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::OutcomeUnknown => 3,
            Self::ConditionFailed | Self::FellOff | Self::Fenced | Self::NotHome => 1,
        }
    }
}

/// The library's error type. It is cheap to clone, so all callers that waited for a failed operation share one.
///
/// ```
/// # use tidewire_core_log::error::{Error, ErrorKind};
/// let error = Error::condition_failed("the key has changed");
/// assert_eq!((error.kind(), error.http_status()), (ErrorKind::Conflict, 412));
/// ```
#[derive(Clone)]
pub struct Error {
    kind: ErrorKind,
    detail: Option<ErrorDetail>,
    condition: Option<Condition>,
    context: Arc<str>,
    source: Option<Arc<dyn std::error::Error + Send + Sync>>,
}

impl Error {
    /// Creates an error. `context` should say what failed, where, and what to do.
    pub fn new(kind: ErrorKind, context: impl Into<String>) -> Self {
        Self { kind, detail: None, condition: None, context: context.into().into(), source: None }
    }

    /// Creates the error for a write that may or may not have happened.
    pub fn outcome_unknown(context: impl Into<String>) -> Self {
        Self { detail: Some(ErrorDetail::OutcomeUnknown), ..Self::new(ErrorKind::Unavailable, context) }
    }

    /// Creates the error for a write whose condition was not met.
    pub fn condition_failed(context: impl Into<String>) -> Self {
        Self { detail: Some(ErrorDetail::ConditionFailed), ..Self::new(ErrorKind::Conflict, context) }
    }

    /// Creates the error for a worker that has lost the lease of its consumer.
    pub fn fenced(context: impl Into<String>) -> Self {
        Self { detail: Some(ErrorDetail::Fenced), ..Self::new(ErrorKind::Conflict, context) }
    }

    /// Creates the error for a position that a stream does not contain any more.
    pub fn fell_off(context: impl Into<String>) -> Self {
        Self { detail: Some(ErrorDetail::FellOff), ..Self::new(ErrorKind::Conflict, context) }
    }

    /// Sets the underlying cause of the error.
    #[must_use]
    pub fn with_source(mut self, source: impl std::error::Error + Send + Sync + 'static) -> Self {
        self.source = Some(Arc::new(source));
        self
    }

    /// Returns an error with the same kind and detail, a new message, and no source.
    #[must_use]
    pub fn reworded(&self, context: impl Into<String>) -> Self {
        Self { detail: self.detail, condition: self.condition, ..Self::new(self.kind, context) }
    }

    /// Returns the kind of the error.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns the detail that refines the kind, if there is one.
    pub fn detail(&self) -> Option<ErrorDetail> {
        self.detail
    }

    /// Returns the JSON name of the detail, or of the kind if there is no detail.
    pub fn name(&self) -> &'static str {
        self.detail.map_or_else(|| self.kind.name(), ErrorDetail::name)
    }

    /// Returns the HTTP status of the detail, or of the kind if there is no detail.
    pub fn http_status(&self) -> u16 {
        self.detail.map_or_else(|| self.kind.http_status(), ErrorDetail::http_status)
    }

    /// Returns the exit code of the detail, or of the kind if there is no detail.
    pub fn exit_code(&self) -> u8 {
        self.detail.map_or_else(|| self.kind.exit_code(), ErrorDetail::exit_code)
    }

    /// Returns `true` if the cause is a full disk, an exceeded quota or the limit on the size of a file.
    pub fn is_disk_full(&self) -> bool {
        io_causes(self).any(is_out_of_space)
    }

    /// Creates the error for a write that has waited for the metadata store until its `deadline`.
    #[doc(hidden)]
    pub fn unresponsive_metadata(deadline: std::time::Duration) -> Self {
        let message = format!(
            "the metadata store did not respond within {} s: the write did not happen; \
             check the disk that holds data_dir, or the store if [site] is set",
            deadline.as_secs_f64()
        );
        Self::new(ErrorKind::Unavailable, message)
    }

    /// Creates the error for data that was rejected in order to keep room on the disk.
    #[doc(hidden)]
    pub fn disk_full(details: String) -> Self {
        let cause = std::io::Error::new(std::io::ErrorKind::StorageFull, details);
        Self::new(ErrorKind::Unavailable, "the disk is nearly full").with_source(cause)
    }

    /// Creates the error for data that was rejected because the process has reached its memory limit.
    pub fn memory_full(context: impl Into<String>) -> Self {
        Self { condition: Some(Condition::MemoryFull), ..Self::new(ErrorKind::Unavailable, context) }
    }

    /// Returns `true` if this error is [`Error::memory_full`].
    pub fn is_memory_full(&self) -> bool {
        self.condition == Some(Condition::MemoryFull)
    }

    /// Creates the error for a write to a tree whose home is another site.
    #[doc(hidden)]
    pub fn not_home(context: impl Into<String>) -> Self {
        Self { detail: Some(ErrorDetail::NotHome), ..Self::home_waiting(context) }
    }

    /// Creates the error for a write to a home that is not accepting writes at the moment.
    #[doc(hidden)]
    pub fn home_waiting(context: impl Into<String>) -> Self {
        Self { condition: Some(Condition::NotHome), ..Self::new(ErrorKind::Unavailable, context) }
    }

    /// Returns `true` if a write was refused because this site is not the home of the tree, or is waiting to become it.
    pub fn is_not_home(&self) -> bool {
        self.condition == Some(Condition::NotHome)
    }

    /// Creates the error for a request to a site that is shutting down.
    pub fn shutting_down() -> Self {
        let message = "shutting down: new writes are rejected; retry on another site or after the restart";
        Self::new(ErrorKind::Unavailable, message).caused_by_shutdown()
    }

    /// Makes [`Error::is_shutting_down`] true for this error.
    pub(crate) fn caused_by_shutdown(self) -> Self {
        Self { condition: Some(Condition::ShuttingDown), ..self }
    }

    /// Makes [`Error::is_timeout`] true for this error.
    #[doc(hidden)]
    #[must_use]
    pub fn caused_by_timeout(self) -> Self {
        Self { condition: self.condition.or(Some(Condition::Timeout)), ..self }
    }

    /// Returns `true` if a wait ran out of time. What it waited for may still happen.
    ///
    /// The [kind](Self::kind) of such an error depends on the method, and is often `Conflict`.
    pub fn is_timeout(&self) -> bool {
        self.condition == Some(Condition::Timeout)
    }

    /// Marks a refusal that lasts until a person acts.
    #[doc(hidden)]
    #[must_use]
    pub fn needing_operator(self) -> Self {
        Self { condition: self.condition.or(Some(Condition::NeedsOperator)), ..self }
    }

    /// Returns `true` if nothing was written, and the cause normally ends by itself, as a takeover or an outage of the
    /// store does. A full or failing local disk does not count.
    #[doc(hidden)]
    pub fn is_temporary_refusal(&self) -> bool {
        let mut causes = std::iter::successors(std::error::Error::source(self), |cause| (*cause).source());
        // An I/O error further down the chain has made this node resign, so a takeover follows.
        let cause = causes.find(|cause| !cause.is::<StorageError>());
        matches!(self.kind, ErrorKind::Unavailable | ErrorKind::Busy)
            && self.detail != Some(ErrorDetail::OutcomeUnknown)
            && !matches!(self.condition, Some(Condition::NeedsOperator | Condition::MemoryFull))
            && !cause.is_some_and(|cause| cause.is::<std::io::Error>())
            && !self.is_disk_full()
    }

    /// Returns `true` if the site is shutting down or has shut down.
    pub fn is_shutting_down(&self) -> bool {
        self.condition == Some(Condition::ShuttingDown)
    }
}

/// Returns the kinds of the I/O errors among the causes of `error`.
pub(crate) fn io_causes(error: &dyn std::error::Error) -> impl Iterator<Item = std::io::ErrorKind> {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source());
    causes.filter_map(|cause| Some(cause.downcast_ref::<std::io::Error>()?.kind()))
}

/// Returns `true` if an I/O error means that a file cannot grow.
pub(crate) fn is_out_of_space(kind: std::io::ErrorKind) -> bool {
    use std::io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(kind, StorageFull | QuotaExceeded | FileTooLarge)
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.context)?;
        match &self.source {
            Some(source) => write!(f, ": {source}"),
            None => Ok(()),
        }
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}({self})", self.name())
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.source.as_ref().map(|source| source.as_ref() as &(dyn std::error::Error + 'static))
    }
}
