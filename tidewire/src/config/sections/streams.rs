//! `[streams]` and `[[stream_rules]]`: how streams are served, and how long their items are retained.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_core::limits::{Limits, StreamRule};

use crate::config::Problem;
use crate::config::{ByteSize, HumanDuration};

/// `[streams]`: streams over HTTP.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct StreamSettings {
    /// The tree of the streams under `/v1/stream`; None: the only one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tree: Option<String>,
    /// How long a reader waits for more before it is answered that there is nothing.
    pub long_poll: HumanDuration,
    /// Bytes that the streams of a tree may keep; zero: no bound.
    pub max_bytes: ByteSize,
}

impl Default for StreamSettings {
    fn default() -> Self {
        let max_bytes = ByteSize::new(Limits::default().stream_bytes);
        Self { tree: None, long_poll: Duration::from_secs(30).into(), max_bytes }
    }
}

/// `[[stream_rules]]`: what the streams keep whose paths begin so.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct StreamRuleConfig {
    /// What the paths begin with; the longest prefix counts.
    pub prefix: String,
    /// Items that were appended longer ago are trimmed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_age: Option<HumanDuration>,
    /// The oldest items are trimmed while a stream has more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<ByteSize>,
}

impl StreamRuleConfig {
    pub(super) fn rule(&self) -> StreamRule {
        StreamRule {
            prefix: self.prefix.clone(),
            max_age: self.max_age.map(HumanDuration::get),
            max_bytes: self.max_bytes.map(ByteSize::get),
        }
    }
}

pub(crate) fn check_rules(rules: &[StreamRuleConfig], problems: &mut Vec<Problem>) {
    for (index, rule) in rules.iter().enumerate() {
        let mut wrong = |key: &str, message: &str| {
            problems.push(Problem::new(format!("stream_rules[{index}].{key}"), message.to_owned()));
        };
        if rules[..index].iter().any(|other| other.prefix == rule.prefix) {
            wrong("prefix", &format!("{:?} has a rule above", rule.prefix));
        }
        if rule.max_age.is_some_and(|age| age.get() < Duration::from_secs(1)) {
            wrong("max_age", "at least 1s; leave it out to keep items of any age");
        }
        if rule.max_bytes.is_some_and(|most| most.get() == 0) {
            wrong("max_bytes", "at least 1B; leave it out to keep any size");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_that_would_keep_nothing_or_comes_twice_is_refused() {
        let rule = |prefix: &str, age: &str, bytes| StreamRuleConfig {
            prefix: prefix.into(),
            max_age: Some(age.parse().expect("a duration")),
            max_bytes: Some(ByteSize::new(bytes)),
        };
        let mut problems = Vec::new();
        check_rules(&[rule("a", "1s", 1), rule("", "30d", 1), rule("a", "999ms", 0)], &mut problems);
        let messages: Vec<String> = problems.iter().map(ToString::to_string).collect();
        assert!(
            messages.len() == 3 && messages.iter().all(|message| message.contains("stream_rules[2]")),
            "{messages:?}"
        );
    }
}
