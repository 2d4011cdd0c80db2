//! The headers of bundles and receipts, as Protocol Buffers messages.

use bytes::Bytes;
use tidewire_core::causal::Watermarks;
use tidewire_core::transport::marks::decode_watermarks;
use tidewire_core::transport::wire;

use crate::lineage::Lineage;
use crate::mailbox::MessageId;

/// The `seed_request` of a seed that the sender's operator has ordered.
pub(crate) const FORCED_SEED: u64 = u64::MAX;

/// A [`MessageId`] as a field.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct StoredId {
    #[prost(fixed64, tag = "1")]
    series: u64,
    #[prost(uint64, tag = "2")]
    number: u64,
}

impl StoredId {
    pub(crate) fn of(id: MessageId) -> Self {
        Self { series: id.series, number: id.number }
    }

    pub(crate) fn get(self) -> MessageId {
        MessageId { series: self.series, number: self.number }
    }
}

/// Describes a *unit*: a run of frames that is applied as a whole. A unit is one bundle, unless it is a seed or is too
/// large. All bundles of a unit have the same header, except for `more`.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct BundleHeader {
    /// The shipper's Hello, without its boot ID and its clock.
    #[prost(message, required, tag = "1")]
    pub(crate) hello: wire::Hello,
    /// The prefixes of the keys for which the frames were filtered, or none for all keys.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(crate) interest: Vec<Bytes>,
    /// The capabilities that the receiver must have.
    #[prost(string, repeated, tag = "3")]
    pub(crate) needs: Vec<String>,
    /// The watermarks that the sender assumed the receiver to have.
    #[prost(message, repeated, tag = "4")]
    pub(crate) before: Vec<wire::OriginWatermarks>,
    /// The watermarks that the receiver has once the unit is applied.
    #[prost(message, repeated, tag = "5")]
    pub(crate) after: Vec<wire::OriginWatermarks>,
    /// The number of the unit's first bundle.
    #[prost(uint64, tag = "6")]
    pub(crate) first: u64,
    /// Whether the unit continues in the next bundle.
    #[prost(bool, tag = "7")]
    pub(crate) more: bool,
    /// Whether the unit is a seed.
    #[prost(bool, tag = "8")]
    pub(crate) is_seed: bool,
    /// The request that the seed answers, [`FORCED_SEED`], or 0.
    #[prost(fixed64, tag = "9")]
    pub(crate) seed_request: u64,
    /// Whether the sender was restored from a backup and is still recovering its later writes.
    #[prost(bool, tag = "10")]
    pub(crate) is_restored: bool,
    /// The series of the newest receipt that the sender has read.
    #[prost(fixed64, tag = "11")]
    pub(crate) receipt_series: u64,
    /// The last few series in which the sender has written bundles.
    #[prost(fixed64, repeated, tag = "12")]
    pub(crate) earlier_series: Vec<u64>,
    /// The last bundle that the sender has written in each of them, and in some earlier ones.
    #[prost(message, repeated, tag = "13")]
    pub(crate) series_ends: Vec<StoredId>,
    /// The incarnations of the sender's earlier logs of this tree, which were deleted by command.
    #[prost(fixed64, repeated, tag = "14")]
    pub(crate) deleted_logs: Vec<u64>,
    /// The sender's wall clock in milliseconds since 1970, or 0. When the bundle is read, it is at least that late.
    #[prost(uint64, tag = "15")]
    pub(crate) written_ms: u64,
    /// The bundle below which the sender has emptied its outbox, unless it gets no receipts.
    #[prost(message, optional, tag = "16")]
    pub(crate) receipted: Option<StoredId>,
    /// Whether the sender can read encrypted messages.
    #[prost(bool, tag = "17")]
    pub(crate) reads_encrypted: bool,
}

impl BundleHeader {
    /// Returns the bundles that the sender remembered when it wrote this one.
    pub(crate) fn lineage(&self) -> Lineage<'_> {
        Lineage { series: &self.earlier_series, ends: &self.series_ends }
    }

    /// Returns the watermarks before and after the unit. Invalid ones count as empty.
    pub(crate) fn span(&self) -> (Watermarks, Watermarks) {
        let partitions = u16::try_from(self.hello.partitions).unwrap_or_default();
        let decode =
            |marks: &[wire::OriginWatermarks]| decode_watermarks(marks, partitions).unwrap_or_default();
        // A seed has all writes, whatever the receiver had before.
        (if self.is_seed { Watermarks::default() } else { decode(&self.before) }, decode(&self.after))
    }
}

/// Describes the receiver's copy of the tree. Each receipt replaces all earlier ones.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Receipt {
    /// The applier's last Welcome with current watermarks and frontier, if it has accepted a Hello since its start.
    #[prost(message, optional, tag = "1")]
    pub(crate) welcome: Option<wire::Welcome>,
    /// Set while the applier refuses the Hello.
    #[prost(message, optional, tag = "2")]
    pub(crate) refusal: Option<wire::Refusal>,
    /// The newest bundle that has been applied. No earlier one is needed any more.
    #[prost(message, required, tag = "3")]
    pub(crate) applied: StoredId,
    /// The newest authentic bundle that has been read.
    #[prost(message, required, tag = "4")]
    pub(crate) newest: StoredId,
    /// Why the next bundle cannot be applied.
    #[prost(message, optional, tag = "5")]
    pub(crate) problem: Option<ReportedProblem>,
    /// If not 0, the newest series that cannot be applied. The sender should start over from the watermarks.
    #[prost(fixed64, tag = "6")]
    pub(crate) resend_series: u64,
    /// If not 0, a random number that identifies the receiver's current request for a seed.
    #[prost(fixed64, tag = "7")]
    pub(crate) seed_request: u64,
    /// The origins that the applier asks the sender to forward, as in an Ack.
    #[prost(fixed64, repeated, tag = "8")]
    pub(crate) wanted: Vec<u64>,
    /// The last bundle that the applier has been given. The Welcome accounts for the writes of all earlier ones.
    #[prost(message, optional, tag = "9")]
    pub(crate) fed: Option<StoredId>,
    /// Whether the receiver can read encrypted messages.
    #[prost(bool, tag = "10")]
    pub(crate) reads_encrypted: bool,
}

/// A [`Problem`](crate::Problem) in a receipt.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct ReportedProblem {
    #[prost(string, tag = "1")]
    pub(crate) kind: String,
    #[prost(uint64, optional, tag = "2")]
    pub(crate) number: Option<u64>,
    #[prost(string, tag = "3")]
    pub(crate) detail: String,
}
