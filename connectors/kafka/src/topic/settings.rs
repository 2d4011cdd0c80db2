//! Gives notices of the topic settings under which a sink can miss a loss.

use std::time::Duration;

use tidewire_core::sink::Findings;

use super::admin::{self, Retention};
use super::reader::{CallerHandle, TopicReader};
use crate::config::KafkaConfig;

/// The pause between two checks of the settings. It is long, because the brokers log every refusal.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_mins(5);

/// Updates the notices of a sink, unless the brokers do not respond. Each names one topic. This call blocks.
pub(crate) fn check(
    config: &KafkaConfig,
    topics: &[&str],
    progress_topic: Option<&str>,
    findings: &Findings,
    caller: &CallerHandle,
) {
    let names: Vec<&str> = topics.iter().copied().chain(progress_topic).collect();
    let Some(all) = admin::settings_of(config, &names, || caller.is_gone()) else { return };
    // A topic that has yet to be created has no settings either.
    let is_missing = |name: &str| {
        matches!(
            TopicReader::sampling(config, name, caller).and_then(|reader| reader.has(0, false)),
            Ok(false)
        )
    };
    let (mut hidden, mut unclean, mut expiring) = (None, None, None);
    for (name, settings) in names.into_iter().zip(&all) {
        if hidden.is_none() && settings.is_empty() && !is_missing(name) {
            hidden = Some(name);
        }
        if admin::allows_unclean_elections(settings) {
            unclean = Some(name);
        }
        if progress_topic == Some(name)
            && admin::retention_in(settings).is_some_and(|kept| kept != Retention::Forever)
        {
            expiring = Some(name);
        }
    }
    let update = |kind: &str, topic: Option<&str>, problem: &str, advice: &str| {
        let cause = format!("uses topic {}, {problem}", topic.unwrap_or_default());
        findings.set_notice(kind, topic.is_some(), &cause, advice);
    };
    update(
        "hidden_settings",
        hidden,
        "whose settings it is not allowed to read, so it cannot tell deleted messages from expired ones",
        "grant DescribeConfigs on the topic",
    );
    update(
        "unclean_elections",
        unclean,
        "which allows unclean leader elections, and may not notice every message that they lose",
        "set unclean.leader.election.enable=false on the topic",
    );
    update(
        "expiring_position",
        expiring,
        "in which its position can expire while the tree is idle",
        "set cleanup.policy=compact on the topic",
    );
}
