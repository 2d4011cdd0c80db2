//! [`FindingRegister`]: the possible losses of one component, which are reported until they are repaired or accepted.
//! Does no I/O.

use std::collections::BTreeMap;
use std::fmt::Display;

use prost::Message;

use super::{Cause, Facts, HealthProblem, ProblemKind, ProblemSubject};

/// How many facts a finding keeps. Findings are stored with checkpoints and sent in reports, so they must stay small.
const MAX_FACTS: usize = 8;
/// How much of one fact is kept. This fits 200 escaped bytes of a key.
const MAX_FACT_BYTES: usize = 1024;

/// Identifies a finding in its register: the ID of its cause, then its subject.
pub type FindingId<'a> = (&'a str, &'a str);

/// A possible loss.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Finding {
    /// The ID of its [`Cause`], which this version need not know.
    #[prost(string, tag = "1")]
    pub cause: String,
    /// Distinguishes the findings of one cause in one register. Usually empty.
    #[prost(string, tag = "2")]
    pub subject: String,
    /// The values for the placeholders of the cause, from the first occurrence.
    #[prost(btree_map = "string, string", tag = "3")]
    pub facts: BTreeMap<String, String>,
    /// The time of the first occurrence, in milliseconds since the Unix epoch, or zero if it is unknown.
    #[prost(uint64, tag = "4")]
    pub since_ms: u64,
    /// Rises when the finding occurs or ends. An occurrence raises it at least to the current time, so that it also
    /// outranks what another site has accepted earlier.
    #[prost(uint64, tag = "5")]
    pub revision: u64,
    /// Whether it is reported. A finding that has ended is kept, so that nothing stale can reopen it.
    #[prost(bool, tag = "6")]
    pub is_open: bool,
    /// Evidence below this position has been counted already.
    #[prost(uint64, tag = "7")]
    pub next_position: u64,
}

impl Finding {
    /// Returns its identity in its register.
    pub fn id(&self) -> FindingId<'_> {
        (&self.cause, &self.subject)
    }

    /// Describes the finding. Without a `cause`, it is a problem of the kind `fallback` that lists the facts.
    pub fn problem(
        &self,
        cause: Option<&Cause>,
        fallback: ProblemKind,
        subject: ProblemSubject,
    ) -> HealthProblem {
        let revision = xxhash_rust::xxh3::xxh3_64_with_seed(self.subject.as_bytes(), self.revision);
        if let Some(cause) = cause {
            let facts = self.facts.iter().map(|(name, value)| (name.as_str(), value as &dyn Display));
            return cause.finding(subject, revision, &facts.collect::<Vec<_>>()).since(self.since_ms);
        }
        let mut details: Vec<_> = subject.parts().map(|(name, value)| format!("{name}: {value}")).collect();
        details.extend(self.facts.iter().map(|(name, value)| format!("{name}: {value}")));
        let description =
            format!("another version has recorded the possible loss {} ({})", self.cause, details.join(", "));
        let problem = HealthProblem::new(fallback, subject, description).caused_by(&self.cause, revision);
        let advice = format!(
            "look it up in the manual of that version; to end this report, run `tidewire problems accept {}`",
            problem.id
        );
        problem.with_advice(advice).since(self.since_ms)
    }

    /// Of two copies, the one with the greater rank applies. An occurrence wins against a concurrent acceptance.
    fn rank(&self) -> impl Ord {
        (self.revision, self.is_open, &self.facts, self.since_ms)
    }
}

#[derive(Message)]
struct StoredFindings {
    #[prost(message, repeated, tag = "1")]
    findings: Vec<Finding>,
}

#[derive(Clone, Debug, Default)]
struct Entry {
    finding: Finding,
    /// Whether nobody can have seen this revision, so that it can stand for further occurrences too.
    is_unseen: bool,
}

/// The findings of one component, such as a tree or a sink.
///
/// When a method returns `true`, commit the [`change`](Self::change), at the latest with the checkpoint that discards the
/// evidence. To accept a finding only if that commit succeeds, accept it in a clone, commit the clone's change, and
/// [`merge`](Self::merge) the clone. An occurrence in the meantime stays open.
#[derive(Clone, Debug, Default)]
pub struct FindingRegister(Vec<Entry>);

impl FindingRegister {
    /// Records an occurrence, and returns whether the finding has a new revision. `now_ms` is zero without a clock.
    ///
    /// `position` says where the evidence is, if it can be replayed. Evidence at or before a known position is ignored.
    /// Occurrences share a revision until it is [listed](Self::list), so a loss that recurs with every record does not
    /// cause a write for each. If a crash loses their positions, the replay renews the finding, which is still open then.
    pub fn raise(&mut self, id: FindingId<'_>, position: Option<u64>, now_ms: u64, facts: Facts<'_>) -> bool {
        let Entry { finding, is_unseen } = self.entry(id);
        if let Some(position) = position {
            if position < finding.next_position {
                return false;
            }
            finding.next_position = position.saturating_add(1);
        }
        if !finding.is_open {
            let facts =
                facts.iter().take(MAX_FACTS).map(|(name, value)| ((*name).to_owned(), bounded(value)));
            (finding.is_open, finding.since_ms, finding.facts) = (true, now_ms, facts.collect());
        } else if *is_unseen {
            return false;
        }
        (finding.revision, *is_unseen) = (finding.revision.saturating_add(1).max(now_ms), true);
        true
    }

    /// Ends a finding because it was repaired or ruled out. Returns whether it was open.
    pub fn resolve(&mut self, id: FindingId<'_>) -> bool {
        let was_open = self.get(id).is_some();
        if was_open {
            let finding = &mut self.entry(id).finding;
            (finding.is_open, finding.revision) = (false, finding.revision.saturating_add(1));
            finding.facts.clear();
        }
        was_open
    }

    /// Ends a finding if it is open and still has the revision that the operator saw. Returns whether it did.
    pub fn accept(&mut self, id: FindingId<'_>, revision: u64) -> bool {
        self.get(id).is_some_and(|finding| finding.revision == revision) && self.resolve(id)
    }

    /// Adopts the findings of another copy that are newer than the known ones. Returns whether there were any.
    pub fn merge<'a>(&mut self, others: impl IntoIterator<Item = &'a Finding>) -> bool {
        let mut has_changed = false;
        for other in others {
            let known = self.entry(other.id());
            let next_position = known.finding.next_position.max(other.next_position);
            if other.rank() > known.finding.rank() {
                (*known, has_changed) = (Entry { finding: other.clone(), is_unseen: false }, true);
            }
            known.finding.next_position = next_position;
        }
        has_changed
    }

    /// Returns the open findings for an operator or another site. The next occurrence of each gets a new revision.
    pub fn list(&mut self) -> Vec<Finding> {
        for entry in &mut self.0 {
            entry.is_unseen = false;
        }
        self.all().filter(|finding| finding.is_open).cloned().collect()
    }

    /// Returns a finding if it is open. Use [`list`](Self::list) to show it.
    pub fn get(&self, id: FindingId<'_>) -> Option<&Finding> {
        self.all().find(|finding| finding.is_open && finding.id() == id)
    }

    /// Returns all findings in the order of their IDs, including those that have ended.
    pub fn all(&self) -> impl Iterator<Item = &Finding> {
        self.0.iter().map(|entry| &entry.finding)
    }

    /// Removes every trace of the findings that `keep` rejects. Returns whether there were any.
    pub fn retain(&mut self, mut keep: impl FnMut(&Finding) -> bool) -> bool {
        let before = self.0.len();
        self.0.retain(|entry| keep(&entry.finding));
        self.0.len() < before
    }

    /// Notes that the log was shortened, so that it uses the positions from `end` on again. Returns whether that matters.
    pub fn rewind(&mut self, end: u64) -> bool {
        let is_affected = self.all().any(|finding| finding.next_position > end);
        for Entry { finding, .. } in &mut self.0 {
            finding.next_position = finding.next_position.min(end);
        }
        is_affected
    }

    /// Returns the stored form. It is empty or starts with a line feed, which distinguishes it from a line of text.
    pub fn encode(&self) -> Vec<u8> {
        StoredFindings { findings: self.all().cloned().collect() }.encode_to_vec()
    }

    /// Reads the stored form. Returns `None` if it is damaged.
    pub fn decode(stored: &[u8]) -> Option<Self> {
        let findings = StoredFindings::decode(stored).ok()?.findings;
        // Protobuf skips unknown fields, so arbitrary bytes could pass for an empty register.
        let is_intact =
            findings.is_empty() == stored.is_empty() && findings.iter().all(|finding| finding.revision > 0);
        let mut register = Self::default();
        register.merge(&findings);
        is_intact.then_some(register)
    }

    fn entry(&mut self, id: FindingId<'_>) -> &mut Entry {
        let index = self.0.binary_search_by(|entry| entry.finding.id().cmp(&id)).unwrap_or_else(|index| {
            let finding = Finding { cause: id.0.to_owned(), subject: id.1.to_owned(), ..Finding::default() };
            self.0.insert(index, Entry { finding, is_unseen: false });
            index
        });
        &mut self.0[index]
    }
}

fn bounded(fact: &dyn Display) -> String {
    let mut text = fact.to_string();
    if text.len() > MAX_FACT_BYTES {
        let end = (0..=MAX_FACT_BYTES).rfind(|end| text.is_char_boundary(*end)).unwrap_or_default();
        text.replace_range(end.., "...");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::problem_kinds::SINK_INCOMPLETE;

    const LOST: FindingId<'static> = ("export.lost", "");

    fn raised_at(position: u64) -> FindingRegister {
        let mut register = FindingRegister::default();
        assert!(register.raise(LOST, Some(position), 100, &[("table", &"orders")]));
        register
    }

    fn restarted(register: &FindingRegister) -> FindingRegister {
        FindingRegister::decode(&register.encode()).unwrap()
    }

    fn accepted(register: &mut FindingRegister) -> FindingRegister {
        let (seen, mut copy) = (register.list()[0].revision, register.clone());
        assert!(copy.accept(LOST, seen));
        copy
    }

    #[test]
    fn the_stored_form_restores_a_finding_without_its_evidence() {
        let mut register = raised_at(7);
        assert_eq!(restarted(&register).list(), register.list());
        assert_eq!(register.list()[0].since_ms, 100);
    }

    #[test]
    fn accepting_does_not_cover_a_later_occurrence() {
        let mut register = raised_at(7);
        let seen = register.list()[0].revision;
        for mut register in [restarted(&register), register] {
            assert!(register.raise(LOST, Some(8), 100, &[]));
            assert!(!register.accept(LOST, seen));
            assert!(accepted(&mut register).list().is_empty());
        }
    }

    #[test]
    fn accepting_does_not_cover_a_concurrent_occurrence() {
        let mut owner = raised_at(7);
        let standby = accepted(&mut owner);
        // The second site has never heard of the first occurrence.
        for (mut other, now_ms) in [(owner, 0), (FindingRegister::default(), 101)] {
            let mut standby = standby.clone();
            other.raise(LOST, None, now_ms, &[]);
            assert!(!other.merge(standby.all()) && standby.merge(other.all()));
            assert!(other.get(LOST).is_some() && standby.get(LOST).is_some());
        }
    }

    #[test]
    fn neither_a_replay_nor_a_stale_copy_reopens_an_accepted_finding() {
        let mut stale = raised_at(7);
        let mut register = restarted(&accepted(&mut stale));
        assert!(!register.raise(LOST, Some(7), 200, &[]) && !register.merge(stale.all()));
        assert!(register.list().is_empty());
        assert!(register.rewind(7) && register.raise(LOST, Some(7), 200, &[]));
    }

    #[test]
    fn a_recurring_loss_is_stored_once_each_time_that_it_is_listed() {
        let mut register = raised_at(0);
        register.list();
        assert_eq!((1..1000).filter(|at| register.raise(LOST, Some(*at), *at, &[])).count(), 1);
        assert!(!restarted(&accepted(&mut register)).raise(LOST, Some(999), 2000, &[]));
    }

    #[test]
    fn an_unknown_cause_is_kept_and_shown() {
        let problem =
            restarted(&raised_at(7)).list()[0].problem(None, SINK_INCOMPLETE, ProblemSubject::of_tree("t"));
        assert!(problem.description.ends_with("export.lost (tree: t, table: orders)"), "{problem}");
        assert_eq!(problem.actions, [format!("tidewire problems accept {}", problem.id)]);
    }

    #[test]
    fn facts_are_bounded_and_damage_is_noticed() {
        let mut register = FindingRegister::default();
        register.raise(LOST, None, 0, &[("key", &"€".repeat(MAX_FACT_BYTES))]);
        let stored = register.encode();
        assert!(stored.len() < MAX_FACT_BYTES + 50);
        for damaged in [&stored[..20], b"xx", b"\n\0"] {
            assert!(FindingRegister::decode(damaged).is_none());
        }
        assert!(register.retain(|_| false) && register.encode().is_empty());
    }
}
