//! The declaration of the `jsonl` sink.

use super::{ChangeEvents, ExactlyOnce, SinkType};

pub(super) const TYPE: SinkType = SinkType {
    name: "jsonl",
    connector: connector!(
        "jsonl",
        tidewire_connectors::jsonl::JsonlConfig,
        tidewire_connectors::jsonl::JsonlSink
    ),
    exactly_once: ExactlyOnce::Never,
    change_events: ChangeEvents::Wrapped,
    lists_keys: false,
    writes_file: true,
    copies_databases: false,
    sent_secrets: &[],
    #[cfg(any(feature = "grpc", feature = "server"))]
    files: |_| super::SinkFiles::default(),
    #[cfg(feature = "server")]
    local_access: |_| None,
    stream_conflicts: |_| Vec::new(),
};
