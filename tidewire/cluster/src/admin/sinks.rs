//! The admin commands about sinks.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tidewire_core::error::Error;
use tidewire_core::feed::KeyRange;
use tidewire_core::tree::{Start, Tree};

use super::endpoint::commands;
use super::parameter::invalid;
use super::schema::responses;
use super::{Parameter, Settings};
use crate::config::SinkConfig;
use crate::status::{SinkStatus, SinkTakeover};

pub(super) const SINK: Parameter = Parameter::path("The name of the sink.").example("to-file");
pub(super) const TREE_OF_SINK: Parameter =
    Parameter::query("Selects the tree, if several trees have a sink with this name.");

commands! {
    /// List the sinks
    ListSinks: Get "/v1/admin/sinks", Admin {} -> SinkList, "The sinks, with their state and lag."
    => |site| SinkList { sinks: site.sink_statuses() };

    /// List the settings of the sinks that were added by command
    ListSinkSettings: Get "/v1/admin/sink-settings", Admin {} -> AddedSinks,
        "The settings as they were given, with the names of secret files but not their contents."
    => |site| AddedSinks {
        sinks: site.parts().sinks.kept_sinks().await?,
        has_members_file: site.parts().recovery.has_members_file(),
    };

    /// Add a sink
    AddSink: Post "/v1/admin/sinks", Admin {
        settings: Settings = Parameter::body(
            "The keys of a [[sinks]] section of the configuration file. The type is http, kafka or postgres.",
        ).example(r#"{"name": "out", "tree": "orders", "type": "kafka", "brokers": "localhost:9092"}"#),
    } -> ConfiguredSink, "The sink was added. It is kept across restarts."
    => |site| {
        let sink = site.parts().sinks.keep_sink(settings).await?;
        site.parts().sinks.configured_sink(sink.tree, sink.name).await
    };

    /// Change the settings of a sink that was added by command
    ChangeSink: Post "/v1/admin/sinks/{name}/change", Admin {
        name: String = Parameter::path("The name of a sink that was added by command.").example("out"),
        tree: Option<String> = TREE_OF_SINK,
        settings: Settings = Parameter::body("The settings to change. A null value restores the default.")
            .example(r#"{"topic": "orders2"}"#),
    } -> ConfiguredSink, "The sink continues with the new settings."
    => |site| {
        let tree = site.parts().sinks.tree_or_that_of_sink(tree, &name)?;
        site.parts().sinks.change_sink(&tree, &name, settings).await?;
        site.parts().sinks.configured_sink(tree, name).await
    };

    /// Remove a sink
    RemoveSink: Delete "/v1/admin/sinks/{name}", Admin {
        name: String = SINK,
        tree: Option<String> = TREE_OF_SINK,
    } -> AffectedSink, "The sink was removed, and the log retained for it was released."
    => |site| {
        let tree = site.parts().sinks.tree_or_that_of_sink(tree, &name)?;
        AffectedSink { freed_bytes: site.remove_sink(&tree, &name).await?, sink: name, tree }
    };

    /// Pause a sink
    PauseSink: Post "/v1/admin/sinks/{name}/pause", Admin {
        name: String = SINK,
        tree: Option<String> = TREE_OF_SINK,
    } -> AffectedSink, "The sink is paused until you resume it."
    => |site| {
        let tree = site.parts().sinks.tree_or_that_of_sink(tree, &name)?;
        site.pause_sink(&tree, &name).await?;
        AffectedSink { sink: name, tree, freed_bytes: 0 }
    };

    /// Resume a paused sink
    ResumeSink: Post "/v1/admin/sinks/{name}/resume", Admin {
        name: String = SINK,
        tree: Option<String> = TREE_OF_SINK,
    } -> AffectedSink, "The sink was resumed."
    => |site| {
        let tree = site.parts().sinks.tree_or_that_of_sink(tree, &name)?;
        site.resume_sink(&tree, &name).await?;
        AffectedSink { sink: name, tree, freed_bytes: 0 }
    };

    /// Make a sink retry immediately
    RestartSink: Post "/v1/admin/sinks/{name}/restart", Admin {
        name: String = SINK,
        tree: Option<String> = TREE_OF_SINK,
    } -> AffectedSink, "The sink was restarted."
    => |site| {
        let tree = site.parts().sinks.tree_or_that_of_sink(tree, &name)?;
        site.restart_sink(&tree, &name)?;
        AffectedSink { sink: name, tree, freed_bytes: 0 }
    };

    /// Confirm that a sink's changed destination has the right contents
    AcceptSink: Post "/v1/admin/sinks/{name}/accept", Admin {
        name: String = SINK,
        tree: Option<String> = TREE_OF_SINK,
    } -> AffectedSink, "The destination was accepted. The sink resumes from its position."
    => |site| {
        let tree = site.parts().sinks.tree_or_that_of_sink(tree, &name)?;
        site.accept_sink(&tree, &name).await?;
        AffectedSink { sink: name, tree, freed_bytes: 0 }
    };

    /// Make this site the owner of a sink
    ///
    /// The former owner becomes a standby. The call waits up to 10 s for the sink to start delivering, and can be
    /// repeated.
    TakeOverSink: Post "/v1/admin/sinks/{name}/takeover", Admin {
        name: String = SINK,
        tree: Option<String> = TREE_OF_SINK,
    } -> SinkTakeover, "This site owns the sink."
    => |site| site.take_over_sink(&site.parts().sinks.tree_or_that_of_sink(tree, &name)?, &name).await?;

    /// Send the current state of some keys to a sink again
    ResendToSink: Post "/v1/admin/sinks/{name}/resend", Admin {
        name: String = SINK,
        tree: Option<String> = TREE_OF_SINK,
        key: Option<Vec<u8>> = Parameter::query("Sends this key."),
        key_base64: Option<String> = Parameter::query("The key parameter, encoded in base64."),
        prefix: Option<Vec<u8>> = Parameter::query("Sends all keys that start with this prefix.")
            .example("order-"),
        prefix_base64: Option<String> = Parameter::query("The prefix parameter, encoded in base64."),
        after: Option<Vec<u8>> =
            Parameter::query("Continues after this key. Pass the next field of the previous response."),
        after_base64: Option<String> = Parameter::query("The after parameter, encoded in base64."),
    } -> ResentKeys,
        "The keys field is the number of keys sent. The next field is the value of after for the next request, \
         or null at the end."
    let keys = selected_keys(either("key", key, key_base64)?, either("prefix", prefix, prefix_base64)?)?;
    let keys = keys_after(keys, after, after_base64)?;
    => |site| site.parts().sinks.resend_page(&site.parts().sinks.tree_or_that_of_sink(tree, &name)?, &name, keys).await?;

    /// Skip the record at which a sink has halted
    SkipSinkRecord: Post "/v1/admin/sinks/{name}/skip", Admin {
        name: String = SINK,
        tree: Option<String> = TREE_OF_SINK,
        dot: String = Parameter::query("The ID of the record, as origin/partition/offset.")
            .example("eu-west/3/17")
            .if_missing("dot is missing; set it to the record's identity, as shown in the sink's status"),
    } -> SkippedRecord, "The record was stored as a dead letter, and the sink continues after it."
    => |site| {
        let tree = site.parts().sinks.tree_or_that_of_sink(tree, &name)?;
        site.skip_sink_record(&tree, &name, &dot).await?;
        SkippedRecord { sink: name, tree, dot }
    };

    /// Reset the position of a sink
    ResetSink: Post "/v1/admin/sinks/{name}/reset", Admin {
        name: String = SINK,
        tree: Option<String> = TREE_OF_SINK,
        to: String = Parameter::query("The new position: beginning, now, or the cursor of a change.")
            .example("beginning")
            .if_missing("to is missing; set it to beginning, now, or a cursor"),
    } -> AffectedSink, "The position was reset."
    let to = parse_start(&to)?;
    => |site| {
        let tree = site.parts().sinks.tree_or_that_of_sink(tree, &name)?;
        site.reset_sink(&tree, &name, to).await?;
        AffectedSink { sink: name, tree, freed_bytes: 0 }
    };
}

fn parse_start(text: &str) -> Result<Start, Error> {
    Ok(match text {
        "beginning" => Start::Beginning,
        "now" => Start::Now,
        cursor => Start::At(cursor.parse()?),
    })
}

fn selected_keys(key: Option<Vec<u8>>, prefix: Option<Vec<u8>>) -> Result<KeyRange, Error> {
    match (key, prefix) {
        (Some(key), None) => {
            Tree::check_key(&key)?;
            Ok(KeyRange::one(key))
        }
        (None, Some(prefix)) => Ok(KeyRange::with_prefix(prefix)),
        _ => Err(invalid("specify either a key or a prefix, but not both")),
    }
}

fn keys_after(keys: KeyRange, after: Option<Vec<u8>>, base64: Option<String>) -> Result<KeyRange, Error> {
    Ok(match either("after", after, base64)? {
        Some(after) => keys.after(&after),
        None => keys,
    })
}

/// Returns the bytes that a request gave either as `name` or in base64 as `name_base64`.
fn either(name: &str, plain: Option<Vec<u8>>, base64: Option<String>) -> Result<Option<Vec<u8>>, Error> {
    match (plain, base64) {
        (Some(_), Some(_)) => Err(invalid(format!("{name} and {name}_base64 cannot be used together"))),
        (plain, None) => Ok(plain),
        // Base64 contains no spaces, so a space must be a plus sign that the client did not encode.
        (None, Some(encoded)) => match STANDARD.decode(encoded.replace(' ', "+")) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) => Err(invalid(format!("{name}_base64 is not valid base64: {error}"))),
        },
    }
}

responses! {
    /// The sinks of a site.
    pub struct SinkList {
        /// Each sink, as in the status.
        pub sinks: Vec<SinkStatus>,
    }

    /// The sinks that were added by command.
    #[serde(default)]
    pub struct AddedSinks {
        /// Each sink, with the keys of a `[[sinks]]` section.
        pub sinks: Vec<SinkConfig>,
        /// Whether the site has a members.toml, which should record these sinks.
        pub has_members_file: bool,
    }

    /// A sink that was added or changed.
    #[serde(default)]
    pub struct ConfiguredSink {
        /// The name of the sink.
        pub sink: String,
        /// The name of its tree.
        pub tree: String,
        /// A warning for each sink of the tree that gets none of its change events.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub warnings: Vec<String>,
    }

    /// A sink that a command was applied to.
    #[serde(default)]
    pub struct AffectedSink {
        /// The name of the sink.
        pub sink: String,
        /// The name of its tree.
        pub tree: String,
        /// The number of bytes of log that were released. Only a removal releases any.
        pub freed_bytes: u64,
    }

    /// One page of keys that were sent to a sink again.
    #[serde(default)]
    pub struct ResentKeys {
        /// The name of the sink.
        pub sink: String,
        /// The name of its tree.
        pub tree: String,
        /// The number of keys that were sent.
        pub keys: u64,
        /// The key to continue after. Null at the end, or if the key is not valid UTF-8.
        pub next: Option<String>,
        /// The key to continue after in base64, if it is not valid UTF-8.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub next_base64: Option<String>,
    }

    /// A record that has become a dead letter of a sink.
    #[serde(default)]
    pub struct SkippedRecord {
        /// The name of the sink.
        pub sink: String,
        /// The name of its tree.
        pub tree: String,
        /// The ID of the record.
        pub dot: String,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resend_continues_after_a_key_whose_plus_sign_arrived_as_a_space() {
        let prefix = selected_keys(None, Some(vec![0xfb])).expect("a prefix");
        let keys = keys_after(prefix, None, Some(" +8=".into())).expect("base64");
        assert_eq!(keys, KeyRange::with_prefix(vec![0xfb]).after(&[0xfb, 0xef]));
    }
}
