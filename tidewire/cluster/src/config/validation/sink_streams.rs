//! The rules for a sink that delivers stream items. They apply to the configuration and to sinks that a program adds.

use crate::config::{Consistency, OnPoison, OnPositionLost, OnStall, SinkConfig, SinkType, TreeConfig};

impl SinkConfig {
    /// Returns each setting that conflicts with `streams`, and why. `tree` has the settings of the sink's tree.
    pub(crate) fn stream_conflicts(&self, tree: Option<&TreeConfig>) -> Vec<(&'static str, &'static str)> {
        if self.streams.is_empty() {
            return Vec::new();
        }
        let rules = [
            (
                self.streams.iter().any(String::is_empty),
                "streams",
                "contains an empty pattern; use \"**\" for all streams",
            ),
            (
                self.owner.is_none(),
                "streams",
                "needs an owner, whose watermarks record the delivered items; set owner to the site that delivers",
            ),
            (
                tree.is_some_and(|tree| {
                    tree.consistency != Consistency::Causal || tree.on_stall != OnStall::Wait
                }),
                "streams",
                "needs a tree with consistency = \"causal\" and on_stall = \"wait\", so that items stay in order when a \
                 stream moves",
            ),
            (
                tree.is_some_and(|tree| !tree.interest.is_empty()),
                "streams",
                "needs the whole tree, because a site with an interest holds no streams; run the sink on other sites",
            ),
            (
                !self.key_prefixes.is_empty(),
                "key_prefixes",
                "cannot be combined with streams; add a second sink for the keys",
            ),
            (
                self.on_poison == OnPoison::DeadLetter,
                "on_poison",
                "must be \"stop\" for a sink with streams, because a dead letter would leave a gap in its stream",
            ),
            (
                self.on_position_lost == OnPositionLost::Resnapshot,
                "on_position_lost",
                "must be \"stop\" for a sink with streams, because starting over would repeat items",
            ),
        ];
        let of_type = SinkType::of(&self.kind).map(|built_in| (built_in.stream_conflicts)(&self.settings));
        rules
            .into_iter()
            .filter(|(is_broken, ..)| *is_broken)
            .map(|(_, key, message)| (key, message))
            .chain(of_type.into_iter().flatten())
            .collect()
    }
}
