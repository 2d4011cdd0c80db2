//! The error of the library and those of its replaceable parts (disk, metadata, transport, sink): each has a coarse
//! kind, a context in words, and a source.
//!
//! A kind exists only where a caller acts differently. [`ErrorKind`] fixes the HTTP status and the exit code, so
//! every surface says the same thing.

use std::fmt;
use std::sync::Arc;

/// What a caller can do about an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request is wrong, whatever the state of the system.
    Invalid,
    /// A credential is missing or wrong.
    Unauthorized,
    /// Understood, and not allowed.
    Refused,
    /// There is no such thing.
    NotFound,
    /// It does not fit the present state.
    Conflict,
    /// Over a limit that the message names.
    TooLarge,
    /// At a bound; the same request may succeed in a moment.
    Busy,
    /// The log failed, the disk is full, or the cluster is stopping: the write did not happen, unless the error's detail
    /// is [`ErrorDetail::OutcomeUnknown`].
    Unavailable,
    /// Stored bytes are damaged.
    Corrupt,
}

impl ErrorKind {
    /// Every kind.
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

    /// The name of the kind in JSON.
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

    /// The HTTP status of the kind.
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

    /// The exit code of the kind on the command line.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Invalid | Self::Unauthorized | Self::TooLarge => 2,
            Self::Refused | Self::NotFound | Self::Conflict | Self::Corrupt => 1,
            Self::Busy | Self::Unavailable => 3,
        }
    }
}

/// What a caller may want to know beyond the [`ErrorKind`]. It has a name, an HTTP status and an exit code of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorDetail {
    /// The disk was given the write and did not confirm it: it may have happened. Read it when writes work again.
    OutcomeUnknown,
    /// A condition of the write does not hold: nothing was written.
    ConditionFailed,
    /// The place in a stream does not exist any more: it was trimmed, or the stream was deleted.
    FellOff,
    /// The lease of a consumer is over, or was never given: nothing was written. Another holder goes on.
    Fenced,
}

impl ErrorDetail {
    /// The name of the detail in JSON, in the place of that of the kind.
    pub const fn name(self) -> &'static str {
        match self {
            Self::OutcomeUnknown => "outcome_unknown",
            Self::ConditionFailed => "condition_failed",
            Self::FellOff => "fell_off",
            Self::Fenced => "fenced",
        }
    }

    /// The HTTP status of the detail.
    pub const fn http_status(self) -> u16 {
        match self {
            Self::OutcomeUnknown => 504,
            Self::ConditionFailed => 412,
            Self::FellOff => 410,
            Self::Fenced => 409,
        }
    }

    /// The exit code of the detail on the command line.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::OutcomeUnknown => 3,
            Self::ConditionFailed | Self::FellOff | Self::Fenced => 1,
        }
    }
}

/// The error of the library. Cheap to clone: every caller that waited for the failed operation gets the same one.
#[derive(Clone)]
pub struct Error {
    kind: ErrorKind,
    detail: Option<ErrorDetail>,
    context: Arc<str>,
    source: Option<Arc<dyn std::error::Error + Send + Sync>>,
}

impl Error {
    /// An error of a kind, with what happened, where, and what to do.
    pub fn new(kind: ErrorKind, context: impl Into<String>) -> Self {
        Self { kind, detail: None, context: context.into().into(), source: None }
    }

    /// The error of a write that may have happened.
    pub fn outcome_unknown(context: impl Into<String>) -> Self {
        Self { detail: Some(ErrorDetail::OutcomeUnknown), ..Self::new(ErrorKind::Unavailable, context) }
    }

    /// The error of a write with a condition that does not hold.
    pub fn condition_failed(context: impl Into<String>) -> Self {
        Self { detail: Some(ErrorDetail::ConditionFailed), ..Self::new(ErrorKind::Conflict, context) }
    }

    /// The error of a former holder of a consumer.
    pub fn fenced(context: impl Into<String>) -> Self {
        Self { detail: Some(ErrorDetail::Fenced), ..Self::new(ErrorKind::Conflict, context) }
    }

    /// The error of a reader whose place in a stream is gone.
    pub fn fell_off(context: impl Into<String>) -> Self {
        Self { detail: Some(ErrorDetail::FellOff), ..Self::new(ErrorKind::Conflict, context) }
    }

    /// Adds what caused it.
    #[must_use]
    pub fn with_source(mut self, source: impl std::error::Error + Send + Sync + 'static) -> Self {
        self.source = Some(Arc::new(source));
        self
    }

    /// The same error in other words: for one that says where it happened.
    #[must_use]
    pub fn reworded(&self, context: impl Into<String>) -> Self {
        Self { detail: self.detail, ..Self::new(self.kind, context) }
    }

    /// What a caller can do.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// What else is known, if there is more to say than the kind does.
    pub fn detail(&self) -> Option<ErrorDetail> {
        self.detail
    }

    /// Its name in JSON: that of the detail or, without one, of the kind.
    pub fn name(&self) -> &'static str {
        self.detail.map_or_else(|| self.kind.name(), ErrorDetail::name)
    }

    /// Its HTTP status, from the same source.
    pub fn http_status(&self) -> u16 {
        self.detail.map_or_else(|| self.kind.http_status(), ErrorDetail::http_status)
    }

    /// Its exit code, from the same source.
    pub fn exit_code(&self) -> u8 {
        self.detail.map_or_else(|| self.kind.exit_code(), ErrorDetail::exit_code)
    }

    /// Whether a full disk is behind it: it passes when there is room.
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

    /// The error of everything that is asked of a stopping cluster.
    pub fn shutting_down() -> Self {
        Self::new(
            ErrorKind::Unavailable,
            "shutting down: no new writes are taken; retry on another cluster or after the restart",
        )
    }

    /// Whether this is [`Error::shutting_down`].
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
        #[doc = concat!("What a caller can do about a [`", stringify!($name), "`].")]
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
            /// An error of a kind, with what happened and what to do.
            pub fn new(kind: $kind, context: impl Into<String>) -> Self {
                Self { kind, context: context.into().into(), source: None }
            }

            /// Adds what caused it.
            #[must_use]
            pub fn with_source(mut self, source: impl std::error::Error + Send + Sync + 'static) -> Self {
                self.source = Some(Arc::new(source));
                self
            }

            /// What a caller can do.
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
    /// The error of a log provider or a disk.
    StorageError, StorageErrorKind {
        /// The file system is full; the same write works when there is room.
        Full => Unavailable,
        /// The operating system reported a failure.
        Io => Unavailable,
        /// The provider took longer than the writer's deadline.
        Deadline => Unavailable,
        /// Stored bytes do not match their checksum; the message names the place and the repair.
        Corrupt => Corrupt,
        /// A position below what is retained.
        Trimmed => Conflict,
        /// Another process holds the directory.
        Locked => Conflict,
        /// Written by a newer version, or under another identity.
        Unsupported => Refused,
        /// The provider is closed.
        Closed => Unavailable,
    }
);

seam_error!(
    /// The error of a transport or a link.
    LinkError, LinkErrorKind {
        /// The far side cannot be reached, or the link broke; dialling again may help.
        Unreachable => Unavailable,
        /// The far side broke the protocol or a limit.
        Protocol => Refused,
        /// The address or the settings cannot work.
        Config => Invalid,
        /// This side is closed.
        Closed => Unavailable,
    }
);

seam_error!(
    /// The error of a sink; its kind says whose fault it is.
    SinkError, SinkErrorKind {
        /// This record can never be delivered; only such a record may be parked.
        Record => Refused,
        /// The destination is down or refuses; retried for ever, visibly.
        Destination => Unavailable,
        /// The settings cannot work; stops until they are changed.
        Config => Invalid,
        /// A passing fault; retried.
        Transient => Unavailable,
    }
);

/// How the text of [`SinkError::destination_changed`] begins.
const DESTINATION_CHANGED: &str = "this is not the destination that the sink has written to";
/// The same for [`SinkError::destination_gone`].
const DESTINATION_GONE: &str = "nothing is left of the destination that the sink has written to";
/// The same for [`SinkError::new_run`].
const NEW_RUN: &str = "the sink asks for a new run";
/// How the text of [`SinkError::log_went_back`] begins.
const LOG_WENT_BACK: &str = "the destination has changes that this tree lost";

impl SinkError {
    /// The answer to `PositionCheck::LogWentBack`. Of kind `Config`: the sink halts until an operator accepts the
    /// destination or resets the sink, however long the log has grown by then.
    pub fn log_went_back() -> Self {
        let said = format!("{LOG_WENT_BACK}, because its log was restored from an older copy");
        Self::new(SinkErrorKind::Config, said)
    }

    /// Whether this is [`SinkError::log_went_back`].
    pub fn is_log_went_back(&self) -> bool {
        self.kind() == SinkErrorKind::Config && self.to_string().starts_with(LOG_WENT_BACK)
    }

    /// The position of the sink does not belong to this destination, which was replaced, emptied, or exchanged in the
    /// settings; `found` says how that shows. Of kind `Config`: the sink halts until an operator decides.
    pub fn destination_changed(found: impl AsRef<str>) -> Self {
        Self::new(SinkErrorKind::Config, format!("{DESTINATION_CHANGED}: {}", found.as_ref()))
    }

    /// The same where the destination was deleted or is empty, so that nothing of others can be there: after a halt of 30 s
    /// the sink delivers everything anew by itself.
    pub fn destination_gone(found: impl AsRef<str>) -> Self {
        Self::new(SinkErrorKind::Config, format!("{DESTINATION_GONE}: {}", found.as_ref()))
    }

    /// The run ends on purpose, because a new connection is due for instance: the next one begins at once, and nothing is
    /// logged as a failure. Of kind `Transient`.
    pub fn new_run(why: impl AsRef<str>) -> Self {
        Self::new(SinkErrorKind::Transient, format!("{NEW_RUN}: {}", why.as_ref()))
    }

    /// Whether this is [`SinkError::new_run`].
    pub fn is_new_run(&self) -> bool {
        self.kind == SinkErrorKind::Transient && self.context.starts_with(NEW_RUN)
    }

    /// Whether this is [`SinkError::destination_changed`], or [`SinkError::destination_gone`].
    pub fn is_destination_changed(&self) -> bool {
        self.is_destination_gone()
            || self.kind == SinkErrorKind::Config && self.context.starts_with(DESTINATION_CHANGED)
    }

    /// Whether this is [`SinkError::destination_gone`].
    pub fn is_destination_gone(&self) -> bool {
        self.kind == SinkErrorKind::Config && self.context.starts_with(DESTINATION_GONE)
    }
}

seam_error!(
    /// The error of a metadata store.
    MetaError, MetaErrorKind {
        /// An expectation of the transaction did not hold; nothing was written.
        Conflict => Conflict,
        /// The store failed; a transaction is written whole or not at all, and reading says which.
        Io => Unavailable,
        /// Stored bytes are damaged.
        Corrupt => Corrupt,
        /// The store is closed.
        Closed => Unavailable,
    }
);
