//! The admin commands about the dead letters of trees and sinks.

use super::Parameter;
use super::endpoint::commands;
use super::schema::responses;
use super::sinks::{SINK, TREE_OF_SINK};
use super::trees::TREE;

const ORIGIN: Parameter = Parameter::path("The site where the write was made.").example("us-east");
const PARTITION: Parameter = Parameter::path("The partition of the write.")
    .schema(r#"{"type": "integer", "minimum": 0, "maximum": 63}"#)
    .example("0");
const OFFSET: Parameter = Parameter::path("The offset of the write within its origin's partition.")
    .schema(r#"{"type": "integer", "minimum": 0}"#)
    .example("0");

commands! {
    /// List the dead letters of a tree
    ListDeadLetters: Get "/v1/admin/trees/{tree}/dead-letters", Admin {
        tree: String = TREE,
    } -> DeadLetters, "The records that this site cannot apply, without their contents."
    => |site| site.list_tree_letters(&tree)?;

    /// Get a dead letter of a tree
    GetDeadLetter: Get "/v1/admin/trees/{tree}/dead-letters/{origin}/{partition}/{offset}", Admin {
        tree: String = TREE,
        origin: String = ORIGIN,
        partition: String = PARTITION,
        offset: String = OFFSET,
    } -> DeadLetterContents, "The dead letter, including its contents."
    => |site| site.show_tree_letter(&tree, &dot([origin, partition, offset]))?;

    /// Drop a dead letter of a tree
    DropDeadLetter: Delete "/v1/admin/trees/{tree}/dead-letters/{origin}/{partition}/{offset}", Admin {
        tree: String = TREE,
        origin: String = ORIGIN,
        partition: String = PARTITION,
        offset: String = OFFSET,
    } -> DroppedDeadLetter, "The dead letter was dropped. Its record will never be applied."
    => |site| site.drop_tree_letter(&tree, dot([origin, partition, offset])).await?;

    /// Replay a dead letter of a tree
    ReplayDeadLetter: Post "/v1/admin/trees/{tree}/dead-letters/{origin}/{partition}/{offset}/replay", Admin {
        tree: String = TREE,
        origin: String = ORIGIN,
        partition: String = PARTITION,
        offset: String = OFFSET,
    } -> ReplayedDeadLetter, "The record was applied."
    => |site| site.replay_tree_letter(&tree, dot([origin, partition, offset])).await?;

    /// List the dead letters of a sink
    ListSinkDeadLetters: Get "/v1/admin/dead-letters/{sink}", Admin {
        sink: String = SINK,
        tree: Option<String> = TREE_OF_SINK,
    } -> SinkDeadLetters, "The records that the sink's destination rejected, without their contents."
    => |site| site.parts().sinks.list_sink_letters(&site.parts().sinks.tree_or_that_of_sink(tree, &sink)?, &sink).await?;

    /// Get a dead letter of a sink
    GetSinkDeadLetter: Get "/v1/admin/dead-letters/{sink}/{origin}/{partition}/{offset}", Admin {
        sink: String = SINK,
        origin: String = ORIGIN,
        partition: String = PARTITION,
        offset: String = OFFSET,
        tree: Option<String> = TREE_OF_SINK,
    } -> SinkDeadLetterContents,
        "The dead letter, including its contents in value_base64. The sink's exclude_fields and mask_fields \
         apply, and value_base64 is null if they cannot."
    => |site| {
        let tree = site.parts().sinks.tree_or_that_of_sink(tree, &sink)?;
        site.parts().sinks.show_sink_letter(&tree, &sink, &dot([origin, partition, offset])).await?
    };

    /// Drop a dead letter of a sink
    DropSinkDeadLetter: Delete "/v1/admin/dead-letters/{sink}/{origin}/{partition}/{offset}", Admin {
        sink: String = SINK,
        origin: String = ORIGIN,
        partition: String = PARTITION,
        offset: String = OFFSET,
        tree: Option<String> = TREE_OF_SINK,
    } -> DroppedDeadLetter, "The dead letter was dropped. Its record will never be delivered."
    => |site| {
        let tree = site.parts().sinks.tree_or_that_of_sink(tree, &sink)?;
        site.parts().sinks.drop_sink_letter(&tree, &sink, dot([origin, partition, offset])).await?
    };

    /// Replay a dead letter of a sink by sending the current value of its key
    ReplaySinkDeadLetter: Post "/v1/admin/dead-letters/{sink}/{origin}/{partition}/{offset}/replay", Admin {
        sink: String = SINK,
        origin: String = ORIGIN,
        partition: String = PARTITION,
        offset: String = OFFSET,
        tree: Option<String> = TREE_OF_SINK,
    } -> ReplayedDeadLetter, "The key was delivered, and the dead letter was removed."
    => |site| {
        let tree = site.parts().sinks.tree_or_that_of_sink(tree, &sink)?;
        site.parts().sinks.replay_sink_letter(&tree, &sink, dot([origin, partition, offset])).await?
    };
}

/// Joins the origin, partition and offset to the ID of a dead letter.
fn dot(parts: [String; 3]) -> String {
    parts.join("/")
}

responses! {
    /// The dead letters of a tree.
    pub struct DeadLetters {
        /// Each dead letter, without its contents.
        pub dead_letters: Vec<TreeDeadLetter>,
    }

    /// One or more records that a tree cannot apply.
    #[serde(default)]
    pub struct TreeDeadLetter {
        /// The ID of the dead letter, as `ORIGIN/PARTITION/OFFSET`.
        pub dot: String,
        /// The site where the write was made.
        pub origin: String,
        /// The version of the write.
        pub version: String,
        /// The clock reading of the write.
        pub hlc: String,
        /// The number of records that the dead letter holds.
        pub records: u64,
        /// The size of the records.
        pub bytes: usize,
        /// The operation of the first record. Null if the record cannot be read.
        pub op: Option<String>,
        /// The key, if it is valid UTF-8.
        pub key: Option<String>,
        /// The key in base64, if it is not valid UTF-8.
        pub key_base64: Option<String>,
        /// The path of the stream that the records belong to, if any.
        pub stream: Option<String>,
        /// Why the records cannot be applied.
        pub reason: String,
        /// When the records first arrived, in milliseconds since 1970.
        pub first_seen_ms: u64,
        /// The type of a merged value.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub r#type: Option<String>,
        /// The element of a merged value, if it is valid UTF-8.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub element: Option<String>,
        /// The element in base64, if it is not valid UTF-8.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub element_base64: Option<String>,
    }

    /// A dead letter of a tree with its contents.
    pub struct DeadLetterContents {
        /// The fields that the list has too.
        #[serde(flatten)]
        pub summary: TreeDeadLetter,
        /// The encoded records, in base64.
        pub record_base64: String,
    }

    /// The dead letters of a sink.
    pub struct SinkDeadLetters {
        /// Each dead letter, without its value.
        pub dead_letters: Vec<SinkDeadLetter>,
    }

    /// A record that the destination of a sink rejected.
    #[serde(default)]
    pub struct SinkDeadLetter {
        /// The ID of the dead letter, as `ORIGIN/PARTITION/OFFSET`.
        pub dot: String,
        /// The position of the record in the log.
        pub cursor: String,
        /// The operation.
        pub op: String,
        /// The key, if it is valid UTF-8.
        pub key: Option<String>,
        /// The key in base64, if it is not valid UTF-8.
        pub key_base64: Option<String>,
        /// The size of the value.
        pub value_bytes: usize,
        /// The version of the write.
        pub version: String,
        /// Why the record was rejected.
        pub error: String,
        /// When the record became a dead letter, in milliseconds since 1970.
        pub parked_ms: u64,
    }

    /// A dead letter of a sink with its value.
    pub struct SinkDeadLetterContents {
        /// The fields that the list has too.
        #[serde(flatten)]
        pub summary: SinkDeadLetter,
        /// The value in base64. Null if the fields that the sink hides cannot be removed from it.
        pub value_base64: Option<String>,
    }

    /// A dead letter that was applied or delivered.
    #[serde(default)]
    pub struct ReplayedDeadLetter {
        /// The ID of the dead letter, as `ORIGIN/PARTITION/OFFSET`.
        pub dot: String,
        /// The number of records that were replayed.
        pub replayed: u64,
        /// For a sink, the number of keys that were sent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub keys: Option<u64>,
    }

    /// A dead letter that was discarded.
    #[serde(default)]
    pub struct DroppedDeadLetter {
        /// The ID of the dead letter, as `ORIGIN/PARTITION/OFFSET`.
        pub dot: String,
        /// The number of records that were discarded.
        pub dropped: u64,
    }
}
