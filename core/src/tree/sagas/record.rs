//! [`SagaRecord`], the stored description of a saga, and [`SagaInfo`], its public form.

use bytes::Bytes;
use prost::Message;

use super::keys::SagaKeys;
use crate::id::{ClusterId, Hlc, OriginTag, TreeName, Version};
use crate::limits::{MAX_BATCH_TREES, MAX_SAGA_STEPS, SAGA_OUTCOME_MILLIS};
use crate::record::Mutation;

/// The first byte of a record and of a plan.
const FORMAT_VERSION: u8 = 1;

/// The state of a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SagaState {
    /// The saga accepts more steps, and can be committed or aborted.
    Open,
    /// The writes of all steps have taken effect.
    Committed,
    /// The saga was aborted, and nothing was written.
    Aborted,
    /// The deadline passed before a commit, and nothing was written.
    Expired,
}

impl SagaState {
    /// The states in the order of their stored numbers.
    const ALL: [Self; 4] = [Self::Open, Self::Committed, Self::Aborted, Self::Expired];

    /// Returns the name of the state in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Committed => "committed",
            Self::Aborted => "aborted",
            Self::Expired => "expired",
        }
    }
}

/// A description of a saga.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SagaInfo {
    /// The name of the saga.
    pub name: String,
    /// The site that began it.
    pub site: String,
    /// Whether it is open, or how it ended.
    pub state: SagaState,
    /// The time from which it can no longer be committed, in milliseconds since 1970.
    pub deadline_ms: u64,
    /// The trees that its steps concern, sorted by name.
    pub trees: Vec<String>,
    /// The names of its steps, in the order in which they were prepared.
    pub steps: Vec<String>,
    /// The version of its latest change, in all of its trees. After a commit, this is the version of its writes.
    pub version: Version,
}

/// The description of a saga that each of its trees stores.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SagaRecord {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(string, tag = "2")]
    pub(super) site: String,
    #[prost(uint32, tag = "3")]
    pub(super) state: u32,
    #[prost(uint64, tag = "4")]
    pub(super) deadline_ms: u64,
    /// In the order of their first use.
    #[prost(string, repeated, tag = "5")]
    pub(super) trees: Vec<String>,
    #[prost(message, repeated, tag = "6")]
    pub(super) steps: Vec<StepRecord>,
    /// The version of the latest change. The entry's own version changes if a reseed repeats the write.
    #[prost(fixed64, tag = "7")]
    pub(super) hlc: u64,
    #[prost(fixed64, tag = "8")]
    pub(super) origin: u64,
    /// The size of all steps, and the number of their operations and conditions.
    #[prost(uint64, tag = "9")]
    pub(super) bytes: u64,
    #[prost(uint64, tag = "10")]
    pub(super) operations: u64,
    /// The number of the latest notice that had retired or readmitted `site` when the saga began, or 0.
    #[prost(uint32, tag = "11")]
    pub(super) notice: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct StepRecord {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    /// One bit for each of the saga's trees that has a plan for this step.
    #[prost(uint32, tag = "2")]
    pub(super) trees: u32,
    /// The sum of the checksums of these plans.
    #[prost(fixed64, tag = "3")]
    pub(super) checksum: u64,
}

/// Encodes a stored value.
pub(super) fn encode(message: &impl Message) -> Bytes {
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.push(FORMAT_VERSION);
    message.encode(&mut bytes).expect("a vector grows as needed");
    bytes.into()
}

/// Decodes a stored value. Returns `None` if it is malformed or has a newer format.
pub(super) fn decode<M: Message + Default>(stored: &Bytes) -> Option<M> {
    stored.starts_with(&[FORMAT_VERSION]).then(|| M::decode(stored.slice(1..)).ok())?
}

impl SagaRecord {
    /// Decodes and validates the value of `key`, which may come from a peer.
    pub(super) fn parse(key: &[u8], stored: &Bytes) -> Option<Self> {
        let record: Self = decode(stored)?;
        let site = ClusterId::new(&record.site).ok()?;
        let is_valid = SagaKeys::new(&record.name, site.tag()).record() == key
            && (record.state as usize) < SagaState::ALL.len()
            && (1..=MAX_BATCH_TREES).contains(&record.trees.len())
            && record.trees.iter().all(|tree| TreeName::new(tree).is_ok())
            && record.steps.len() <= MAX_SAGA_STEPS;
        is_valid.then_some(record)
    }

    /// Returns the stored state, which stays `Open` when the deadline passes.
    pub(super) fn stored_state(&self) -> SagaState {
        SagaState::ALL[self.state as usize]
    }

    pub(super) fn with_state(self, state: SagaState) -> Self {
        Self { state: state as u32, ..self }
    }

    pub(super) fn with_version(self, version: Version) -> Self {
        Self { hlc: version.hlc.get(), origin: version.origin.get(), ..self }
    }

    /// Returns the steps that have a plan in `tree`, with their numbers.
    pub(super) fn steps_in(&self, tree: &str) -> impl Iterator<Item = (usize, &StepRecord)> {
        let bit = self.trees.iter().position(|name| name == tree).map_or(0, |index| 1_u32 << index);
        self.steps.iter().enumerate().filter(move |(_, step)| step.trees & bit != 0)
    }

    /// Returns the write that stores the record under `key`.
    pub(super) fn mutation(&self, key: Bytes) -> Mutation {
        let deadline_ms = Some(self.deadline_ms.saturating_add(SAGA_OUTCOME_MILLIS));
        Mutation { deadline_ms, ..Mutation::set(key, encode(self)) }
    }

    pub(super) fn info(&self, now_ms: u64) -> SagaInfo {
        let state = match self.stored_state() {
            SagaState::Open if now_ms >= self.deadline_ms => SagaState::Expired,
            state => state,
        };
        let mut trees = self.trees.clone();
        trees.sort_unstable();
        SagaInfo {
            name: self.name.clone(),
            site: self.site.clone(),
            state,
            deadline_ms: self.deadline_ms,
            trees,
            steps: self.steps.iter().map(|step| step.name.clone()).collect(),
            version: Version { hlc: Hlc::new(self.hlc), origin: OriginTag::new(self.origin) },
        }
    }
}
