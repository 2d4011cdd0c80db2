//! `[streams]` and `[[stream_rules]]`: how streams are served, and how long their items are retained.

use tidewire_core::limits::{Limits, StreamRule};

use crate::config::bounds::{at_least, between, bytes, minutes, seconds};
use crate::config::declaration::{DeclaredSection, settings};
use crate::config::{ByteSize, HumanDuration, Problem};

settings! {
    /// `[streams]`: streams over HTTP.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct StreamSettings {
        /// The tree of the streams under /v1/stream; default: the only one.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub tree: Option<String> = None,
        /// How long a reader waits for more; 1s to 5m.
        #[bounds(between(seconds(1), minutes(5)).message(|value, bounds| {
            format!("{value} is not allowed; allowed: {bounds}")
        }))]
        pub long_poll: HumanDuration = seconds(30),
        /// What the streams of a tree may keep; above it: 429. 0B: none.
        pub max_bytes: ByteSize = bytes(Limits::default().stream_bytes),
    }
}

impl Default for StreamSettings {
    fn default() -> Self {
        Self::with_defaults()
    }
}

settings! {
    /// `[[stream_rules]]`: what the streams keep whose paths begin so.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct StreamRuleConfig {
        #[required]
        /// Required: what the paths begin with; "": all.
        pub prefix: String,
        /// Older items are trimmed.
        #[bounds(at_least(seconds(1)).message(|_, bounds| {
            format!("at least {}; leave it out to keep items of any age", bounds.min)
        }))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub max_age: Option<HumanDuration> = None,
        /// The oldest items are trimmed while a stream has more.
        #[bounds(at_least(bytes(1)).message(|_, bounds| {
            format!("at least {}; leave it out to keep any size", bounds.min)
        }))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub max_bytes: Option<ByteSize> = None,
    }
}

impl Default for StreamRuleConfig {
    fn default() -> Self {
        Self::with_defaults(String::new())
    }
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
        let path = format!("stream_rules[{index}]");
        if rules[..index].iter().any(|other| other.prefix == rule.prefix) {
            problems
                .push(Problem::new(format!("{path}.prefix"), format!("{:?} has a rule above", rule.prefix)));
        }
        rule.check_bounds(&path, problems);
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
