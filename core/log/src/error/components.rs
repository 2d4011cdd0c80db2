//! The errors of the replaceable components: storage, transports, sinks and the metadata store.

use std::fmt;
use std::sync::Arc;

use super::{Condition, Error, ErrorKind};
use crate::id::Lsn;

macro_rules! component_error {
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
            condition: Option<Condition>,
            context: Arc<str>,
            source: Option<Arc<dyn std::error::Error + Send + Sync>>,
        }

        impl $name {
            /// Creates an error. `context` should say what failed and what to do.
            pub fn new(kind: $kind, context: impl Into<String>) -> Self {
                Self { kind, condition: None, context: context.into().into(), source: None }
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
                Self { kind, detail: None, condition: error.condition, context: error.context, source: error.source }
            }
        }
    };
}

component_error!(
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

component_error!(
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

component_error!(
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

/// Lets a sink use `?` on the library's errors. The result is `Transient`, so the sink retries and skips nothing.
impl From<Error> for SinkError {
    fn from(error: Error) -> Self {
        Self { kind: SinkErrorKind::Transient, condition: None, context: error.context, source: error.source }
    }
}

impl SinkError {
    fn of(condition: Condition, kind: SinkErrorKind, message: String) -> Self {
        Self { condition: Some(condition), ..Self::new(kind, message) }
    }

    /// Creates the `Config` error for `PositionCheck::LogWentBack`. The sink stops until an operator accepts the
    /// destination or resets the sink, even if the log grows past the sink's position.
    pub fn log_went_back() -> Self {
        let message = "the destination has changes that this tree lost, because its log was restored from an older copy";
        Self::of(Condition::LogWentBack, SinkErrorKind::Config, message.to_owned())
    }

    /// Returns `true` if this error is [`SinkError::log_went_back`].
    pub fn is_log_went_back(&self) -> bool {
        self.condition == Some(Condition::LogWentBack)
    }

    /// Creates the `Config` error for a destination that was replaced, emptied or reconfigured, and so does not match
    /// the sink's position. `found` describes the evidence. The sink stops until an operator decides.
    pub fn destination_changed(found: impl AsRef<str>) -> Self {
        let message = format!("this is not the destination that the sink has written to: {}", found.as_ref());
        Self::of(Condition::DestinationChanged, SinkErrorKind::Config, message)
    }

    /// Creates the `Config` error for a destination that was deleted or is empty, and so holds no one else's data. The
    /// sink stops for 30 s and then delivers everything again.
    pub fn destination_gone(found: impl AsRef<str>) -> Self {
        let message = format!("the destination of the sink was deleted or emptied: {}", found.as_ref());
        Self::of(Condition::DestinationGone, SinkErrorKind::Config, message)
    }

    /// Creates the `Transient` error for a value that the tree cannot read from disk. The sink retries and skips nothing.
    pub fn unreadable_value(cause: Error) -> Self {
        Self::new(SinkErrorKind::Transient, "cannot read a value to deliver").with_source(cause)
    }

    /// Creates a `Transient` error that ends the run on purpose, for example to reconnect. The next run starts
    /// immediately, and no failure is logged.
    pub fn new_run(why: impl AsRef<str>) -> Self {
        Self::of(
            Condition::NewRun,
            SinkErrorKind::Transient,
            format!("the sink is restarting: {}", why.as_ref()),
        )
    }

    /// Names the record that probably caused a `Record` error. The search for the rejected record tries it alone.
    #[doc(hidden)]
    #[must_use]
    pub fn with_suspect(self, lsn: Lsn) -> Self {
        Self { condition: self.condition.or(Some(Condition::Suspect(lsn))), ..self }
    }

    /// Returns the record that [`SinkError::with_suspect`] has named.
    #[doc(hidden)]
    pub fn suspect(&self) -> Option<Lsn> {
        match self.condition {
            Some(Condition::Suspect(lsn)) => Some(lsn),
            _ => None,
        }
    }

    /// Returns `true` if this error is [`SinkError::new_run`].
    pub fn is_new_run(&self) -> bool {
        self.condition == Some(Condition::NewRun)
    }

    /// Returns `true` if this error is [`SinkError::destination_changed`] or [`SinkError::destination_gone`].
    pub fn is_destination_changed(&self) -> bool {
        matches!(self.condition, Some(Condition::DestinationChanged | Condition::DestinationGone))
    }

    /// Returns `true` if this error is [`SinkError::destination_gone`].
    pub fn is_destination_gone(&self) -> bool {
        self.condition == Some(Condition::DestinationGone)
    }
}

component_error!(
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_does_not_depend_on_the_message() {
        type Recognizes = fn(&SinkError) -> bool;
        let cases: [(SinkError, Recognizes); 4] = [
            (SinkError::log_went_back(), SinkError::is_log_went_back),
            (SinkError::destination_changed("x"), SinkError::is_destination_changed),
            (SinkError::destination_gone("x"), SinkError::is_destination_gone),
            (SinkError::new_run("x"), SinkError::is_new_run),
        ];
        for (error, recognizes) in cases {
            assert!(!recognizes(&SinkError::new(error.kind(), error.to_string())), "{error}");
            assert!(recognizes(&error.with_source(fmt::Error)));
        }
        assert!(Error::shutting_down().reworded("3 of 4 writes are done").is_shutting_down());
        assert!(!Error::new(ErrorKind::Unavailable, "shutting down").is_shutting_down());
    }
}
