//! The library's error type, and those of its pluggable parts: storage, metadata, transports and sinks.
//!
//! Each error has a kind, a message and an optional source. Kinds are distinct only where callers react differently.
//! [`ErrorKind`] determines the HTTP status and the exit code, so all interfaces agree.

use std::fmt;
use std::sync::Arc;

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
}

impl ErrorDetail {
    /// Returns the name of the detail in JSON, which replaces the name of the kind.
    pub const fn name(self) -> &'static str {
        match self {
            Self::OutcomeUnknown => "outcome_unknown",
            Self::ConditionFailed => "condition_failed",
            Self::FellOff => "fell_off",
            Self::Fenced => "fenced",
        }
    }

    /// Returns the HTTP status of the detail.
    pub const fn http_status(self) -> u16 {
        match self {
            Self::OutcomeUnknown => 504,
            Self::ConditionFailed => 412,
            Self::FellOff => 410,
            Self::Fenced => 409,
        }
    }

    /// Returns the command-line exit code of the detail.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::OutcomeUnknown => 3,
            Self::ConditionFailed | Self::FellOff | Self::Fenced => 1,
        }
    }
}

/// The library's error type. It is cheap to clone, so all callers that waited for a failed operation share one.
///
/// ```
/// use tidewire_core_log::error::{Error, ErrorKind};
///
/// let error = Error::condition_failed("the key has changed");
/// assert_eq!((error.kind(), error.http_status()), (ErrorKind::Conflict, 412));
/// ```
#[derive(Clone)]
pub struct Error {
    kind: ErrorKind,
    detail: Option<ErrorDetail>,
    context: Arc<str>,
    source: Option<Arc<dyn std::error::Error + Send + Sync>>,
}

impl Error {
    /// Creates an error. `context` should say what failed, where, and what to do.
    pub fn new(kind: ErrorKind, context: impl Into<String>) -> Self {
        Self { kind, detail: None, context: context.into().into(), source: None }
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
        Self { detail: self.detail, ..Self::new(self.kind, context) }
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

    /// Returns `true` if the cause is a full disk or an exceeded quota. Freeing space resolves such an error.
    pub fn is_disk_full(&self) -> bool {
        let mut cause: Option<&(dyn std::error::Error + 'static)> = std::error::Error::source(self);
        while let Some(error) = cause {
            let io = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
            if matches!(io, Some(std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded)) {
                return true;
            }
            cause = error.source();
        }
        false
    }

    /// Creates the error for a request to a site that is shutting down.
    pub fn shutting_down() -> Self {
        Self::new(
            ErrorKind::Unavailable,
            "shutting down: new writes are rejected; retry on another site or after the restart",
        )
    }

    /// Returns `true` if this error is [`Error::shutting_down`].
    pub fn is_shutting_down(&self) -> bool {
        self.kind == ErrorKind::Unavailable && self.context.starts_with("shutting down")
    }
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

macro_rules! seam_error {
    ($(#[$doc:meta])* $name:ident, $kind:ident { $($(#[$variant_doc:meta])* $variant:ident => $as_kind:ident),* $(,)? }) => {
        #[doc = concat!("The category of a [`", stringify!($name), "`].")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $kind {
            $($(#[$variant_doc])* $variant,)*
        }

        $(#[$doc])*
        #[derive(Clone)]
        pub struct $name {
            kind: $kind,
            context: Arc<str>,
            source: Option<Arc<dyn std::error::Error + Send + Sync>>,
        }

        impl $name {
            /// Creates an error. `context` should say what failed and what to do.
            pub fn new(kind: $kind, context: impl Into<String>) -> Self {
                Self { kind, context: context.into().into(), source: None }
            }

            /// Sets the underlying cause of the error.
            #[must_use]
            pub fn with_source(mut self, source: impl std::error::Error + Send + Sync + 'static) -> Self {
                self.source = Some(Arc::new(source));
                self
            }

            /// Returns the kind of the error.
            pub fn kind(&self) -> $kind {
                self.kind
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.context)?;
                match &self.source {
                    Some(source) => write!(f, ": {source}"),
                    None => Ok(()),
                }
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:?}({self})", self.kind)
            }
        }

        impl std::error::Error for $name {
            fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
                self.source.as_ref().map(|source| source.as_ref() as &(dyn std::error::Error + 'static))
            }
        }

        impl From<$name> for Error {
            fn from(error: $name) -> Self {
                let kind = match error.kind {
                    $($kind::$variant => ErrorKind::$as_kind,)*
                };
                Self { kind, detail: None, context: error.context, source: error.source }
            }
        }
    };
}

seam_error!(
    /// An error from a log provider or a disk.
    StorageError, StorageErrorKind {
        /// The file system is full. The same write can succeed once space is freed.
        Full => Unavailable,
        /// The operating system reported a failure.
        Io => Unavailable,
        /// The provider took longer than the writer's deadline.
        Deadline => Unavailable,
        /// Stored bytes do not match their checksum. The message gives the location and the remedy.
        Corrupt => Corrupt,
        /// The position is before the retained part of the log.
        Trimmed => Conflict,
        /// Another process holds the directory.
        Locked => Conflict,
        /// The data was written by a newer version, or under a different identity.
        Unsupported => Refused,
        /// The provider is closed.
        Closed => Unavailable,
    }
);

seam_error!(
    /// An error from a transport or a link.
    LinkError, LinkErrorKind {
        /// The peer is unreachable, or the link broke. Reconnecting may help.
        Unreachable => Unavailable,
        /// The peer violated the protocol or a limit.
        Protocol => Refused,
        /// The address or the settings are invalid.
        Config => Invalid,
        /// The local side is closed.
        Closed => Unavailable,
    }
);

seam_error!(
    /// An error from a sink. Its kind identifies the cause and determines how the sink reacts.
    SinkError, SinkErrorKind {
        /// The record can never be delivered. Only this kind allows a record to become a dead letter.
        Record => Refused,
        /// The destination is down or rejects requests. The sink reports this and retries indefinitely.
        Destination => Unavailable,
        /// The settings are invalid. The sink stops until they are changed.
        Config => Invalid,
        /// A temporary fault occurred. The sink retries.
        Transient => Unavailable,
    }
);

/// The message prefix of [`SinkError::destination_changed`].
const DESTINATION_CHANGED: &str = "this is not the destination that the sink has written to";
/// The message prefix of [`SinkError::destination_gone`].
const DESTINATION_GONE: &str = "nothing is left of the destination that the sink has written to";
/// The message prefix of [`SinkError::new_run`].
const NEW_RUN: &str = "the sink asks for a new run";
/// The message prefix of [`SinkError::log_went_back`].
const LOG_WENT_BACK: &str = "the destination has changes that this tree lost";

impl SinkError {
    /// Creates the `Config` error for `PositionCheck::LogWentBack`. The sink stops until an operator accepts the
    /// destination or resets the sink, even if the log grows past the sink's position.
    pub fn log_went_back() -> Self {
        let said = format!("{LOG_WENT_BACK}, because its log was restored from an older copy");
        Self::new(SinkErrorKind::Config, said)
    }

    /// Returns `true` if this error is [`SinkError::log_went_back`].
    pub fn is_log_went_back(&self) -> bool {
        self.kind() == SinkErrorKind::Config && self.to_string().starts_with(LOG_WENT_BACK)
    }

    /// Creates the `Config` error for a destination that was replaced, emptied or reconfigured, and so does not match
    /// the sink's position. `found` describes the evidence. The sink stops until an operator decides.
    pub fn destination_changed(found: impl AsRef<str>) -> Self {
        Self::new(SinkErrorKind::Config, format!("{DESTINATION_CHANGED}: {}", found.as_ref()))
    }

    /// Creates the `Config` error for a destination that was deleted or is empty, and so holds no one else's data. The
    /// sink stops for 30 s and then delivers everything again.
    pub fn destination_gone(found: impl AsRef<str>) -> Self {
        Self::new(SinkErrorKind::Config, format!("{DESTINATION_GONE}: {}", found.as_ref()))
    }

    /// Creates a `Transient` error that ends the run on purpose, for example to reconnect. The next run starts
    /// immediately, and no failure is logged.
    pub fn new_run(why: impl AsRef<str>) -> Self {
        Self::new(SinkErrorKind::Transient, format!("{NEW_RUN}: {}", why.as_ref()))
    }

    /// Returns `true` if this error is [`SinkError::new_run`].
    pub fn is_new_run(&self) -> bool {
        self.kind == SinkErrorKind::Transient && self.context.starts_with(NEW_RUN)
    }

    /// Returns `true` if this error is [`SinkError::destination_changed`] or [`SinkError::destination_gone`].
    pub fn is_destination_changed(&self) -> bool {
        self.is_destination_gone()
            || self.kind == SinkErrorKind::Config && self.context.starts_with(DESTINATION_CHANGED)
    }

    /// Returns `true` if this error is [`SinkError::destination_gone`].
    pub fn is_destination_gone(&self) -> bool {
        self.kind == SinkErrorKind::Config && self.context.starts_with(DESTINATION_GONE)
    }
}

seam_error!(
    /// An error from a metadata store.
    MetaError, MetaErrorKind {
        /// An expectation of the transaction was not met. Nothing was written.
        Conflict => Conflict,
        /// The store failed. A transaction was written completely or not at all; read its keys to find out.
        Io => Unavailable,
        /// Stored bytes are damaged.
        Corrupt => Corrupt,
        /// The store is closed.
        Closed => Unavailable,
    }
);
