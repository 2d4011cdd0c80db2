//! [`TopicRisk`]: a loss that the sink cannot rule out. The sink's findings report it. The topic's state has it too,
//! because a successor gets that state with the progress, and the findings only a few seconds later.

use serde::{Deserialize, Serialize};
use tidewire_core::health::{Cause, Facts};
use tidewire_core::sink::causes::UNLISTED_KEYS;
use tidewire_core::sink::{Findings, SinkContext};

use super::tracker::TopicTracker;
use crate::causes;

/// The variants are in order of rising severity. A topic's state keeps only the most severe one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TopicRisk {
    /// A state has lacked the mark or the checksum of a partition.
    TooManyPartitions,
    /// Other topics have taken room that this one's state needs.
    TooManyTopics,
    /// Unreadable messages may be late requests, and the sink does not remember all keys that they could have.
    UnreadMessages,
    /// The sink has started over without listing the topic's keys.
    UnlistedKeys,
}

impl TopicTracker {
    /// Records a new occurrence of a risk, and tells health about it.
    pub(crate) fn raise_risk(&self, ctx: &SinkContext, risk: TopicRisk) {
        self.report_with(Findings::raise, ctx, risk);
        self.note_risk(risk);
    }

    /// Tells health about the topic's risks, except for those that an operator has accepted.
    pub(crate) fn report_risk(&self, ctx: &SinkContext) {
        let mut risks = self.risks.lock().clone();
        if risks.contains(&TopicRisk::TooManyTopics) {
            // The partitions may fit once the other topics are gone.
            risks.remove(&TopicRisk::TooManyPartitions);
        }
        for risk in risks {
            self.report_with(Findings::recall, ctx, risk);
        }
    }

    fn report_with(&self, report: fn(&Findings, &Cause, Facts<'_>), ctx: &SinkContext, risk: TopicRisk) {
        let cause = match risk {
            TopicRisk::TooManyPartitions => &causes::TOO_MANY_PARTITIONS,
            TopicRisk::TooManyTopics => &causes::TOO_MANY_TOPICS,
            TopicRisk::UnreadMessages => &causes::UNREAD_MESSAGES,
            TopicRisk::UnlistedKeys => &UNLISTED_KEYS,
        };
        report(
            &ctx.findings,
            cause,
            &[("topic", &self.name), ("destination", &format_args!("topic {}", self.name))],
        );
    }
}
