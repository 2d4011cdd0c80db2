//! The public interface of tidewire-mailbox.
//! Written by `scripts/record-interface`.

use bytes::Bytes;
use std::fmt::Debug;
use std::fmt::Display;
use std::future::Future;
use std::hash::Hash;
use std::ops::Fn;
#[cfg(feature = "test-util")] use std::ops::FnMut;
use std::pin::Pin;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use tidewire_core::causal::Watermarks;
use tidewire_core::clock::WallClock;
use tidewire_core::error::Error;
use tidewire_core::feed::Cursor;
use tidewire_core::id::ClusterId;
use tidewire_core::id::TreeName;
use tidewire_core::meta::MetaStore;
use tidewire_core::random::Random;
use tidewire_core::record::Block;
use tidewire_core::record::Interest;
use tidewire_core::sink::PumpLog;
use tidewire_core::tasks::Tasks;
#[cfg(feature = "test-util")] use tidewire_core::testing::Decoder;
use tidewire_core::transport::Listener;
use tidewire_core::transport::Transport;
use tidewire_core::tree::TreeIdentity;
use tidewire_mailbox::BundleReader;
use tidewire_mailbox::Channel;
use tidewire_mailbox::LinkInlet;
use tidewire_mailbox::Mailbox;
use tidewire_mailbox::MailboxFaults;
use tidewire_mailbox::MailboxPeer;
use tidewire_mailbox::MailboxReceiver;
use tidewire_mailbox::MailboxSender;
use tidewire_mailbox::MailboxSettings;
use tidewire_mailbox::MemMailbox;
use tidewire_mailbox::MessageId;
use tidewire_mailbox::Problem;
use tidewire_mailbox::ProblemKind;
use tidewire_mailbox::ReceiverStatus;
use tidewire_mailbox::Secret;
use tidewire_mailbox::SenderStatus;
use tidewire_mailbox::TreeReading;
use tidewire_mailbox::UnreadMail;
use tidewire_shipper::ShipperConfig;
use tidewire_shipper::ShipperHandle;

// tidewire_mailbox::BundleReader
use tidewire_mailbox::BundleReader as _;
const _: () = { fn new(secret: Secret) -> BundleReader { <BundleReader>::new(secret) } };
const _: () = { fn read<'it>(it: &'it mut BundleReader, message: Vec<u8>) -> Result<Vec<Block>, Error> { <BundleReader>::read(it, message) } };
const _: () = { fn finish<'it>(it: &'it BundleReader) -> Result<(), Error> { <BundleReader>::finish(it) } };

// tidewire_mailbox::Channel
use tidewire_mailbox::Channel as _;
const _: () = { fn bundles(tree: &TreeName) -> Channel { <Channel>::bundles(tree) } };
const _: () = { fn receipts(tree: &TreeName) -> Channel { <Channel>::receipts(tree) } };
const _: () = { fn from_name(name: &str) -> Option<Channel> { <Channel>::from_name(name) } };
const _: () = { fn as_str<'it>(it: &'it Channel) -> &'it str { <Channel>::as_str(it) } };

// tidewire_mailbox::DECODERS
#[cfg(feature = "test-util")] use tidewire_mailbox::DECODERS as _;
#[cfg(feature = "test-util")] const _: &[Decoder] = tidewire_mailbox::DECODERS;
use tidewire_mailbox::LinkInlet as _;

// tidewire_mailbox::MAX_MESSAGE_BYTES
use tidewire_mailbox::MAX_MESSAGE_BYTES as _;
const _: usize = tidewire_mailbox::MAX_MESSAGE_BYTES;

// tidewire_mailbox::Mailbox
use tidewire_mailbox::Mailbox as _;
const _: () = { fn object(_: &dyn Mailbox) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + Mailbox>() { has::<This>() } };
const _: () = { fn put<'life0, 'life1, 'async_trait, This: ?Sized + Mailbox>(it: &'life0 This, channel: &'life1 Channel, id: MessageId, message: Bytes) -> Pin<Box<dyn Future<Output = Result<(), Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Mailbox>::put(it, channel, id, message) } };
const _: () = { fn list<'life0, 'life1, 'async_trait, This: ?Sized + Mailbox>(it: &'life0 This, channel: &'life1 Channel, from: MessageId, limit: usize) -> Pin<Box<dyn Future<Output = Result<Vec<MessageId>, Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Mailbox>::list(it, channel, from, limit) } };
const _: () = { fn get<'life0, 'life1, 'async_trait, This: ?Sized + Mailbox>(it: &'life0 This, channel: &'life1 Channel, id: MessageId) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Mailbox>::get(it, channel, id) } };
const _: () = { fn remove<'life0, 'life1, 'life2, 'async_trait, This: ?Sized + Mailbox>(it: &'life0 This, channel: &'life1 Channel, ids: &'life2 [MessageId]) -> Pin<Box<dyn Future<Output = Result<(), Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { <This as Mailbox>::remove(it, channel, ids) } };
const _: () = { fn channels<'life0, 'async_trait, This: ?Sized + Mailbox>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<Vec<Channel>, Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Mailbox>::channels(it) } };
const _: () = { fn max_message_bytes<'it, This: ?Sized + Mailbox>(it: &'it This) -> usize { <This as Mailbox>::max_message_bytes(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Mailbox for Own {
    fn put<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 Channel, _: MessageId, _: Bytes) -> Pin<Box<dyn Future<Output = Result<(), Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn list<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 Channel, _: MessageId, _: usize) -> Pin<Box<dyn Future<Output = Result<Vec<MessageId>, Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn get<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 Channel, _: MessageId) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn remove<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 Channel, _: &'life2 [MessageId]) -> Pin<Box<dyn Future<Output = Result<(), Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { crate::any() }
} };

// tidewire_mailbox::MailboxFaults
use tidewire_mailbox::MailboxFaults as _;
const _: () = { fn field(it: MailboxFaults) { let _: &f64 = &it.lose; } };
const _: () = { fn field(it: MailboxFaults) { let _: &f64 = &it.delay; } };
const _: () = { fn field(it: MailboxFaults) { let _: &f64 = &it.repeat; } };
const _: () = { fn field(it: MailboxFaults) { let _: &f64 = &it.truncate; } };
const _: () = { fn field(it: MailboxFaults) { let _: &f64 = &it.alter; } };
const _: () = { fn field(it: MailboxFaults) { let _: &f64 = &it.fail; } };
const _: () = { fn field(it: MailboxFaults) { let _: &Duration = &it.max_delay; } };
const _: () = { fn build(it: MailboxFaults) { let _: MailboxFaults = MailboxFaults { lose: crate::any::<f64>(), delay: crate::any::<f64>(), repeat: crate::any::<f64>(), truncate: crate::any::<f64>(), alter: crate::any::<f64>(), fail: crate::any::<f64>(), max_delay: crate::any::<Duration>() }; } };

// tidewire_mailbox::MailboxPeer
use tidewire_mailbox::MailboxPeer as _;
const _: () = { fn field(it: MailboxPeer) { let _: &ClusterId = &it.peer; } };
const _: () = { fn field(it: MailboxPeer) { let _: &Option<Arc<dyn Mailbox>> = &it.outbox; } };
const _: () = { fn field(it: MailboxPeer) { let _: &Option<Arc<dyn Mailbox>> = &it.inbox; } };
const _: () = { fn field(it: MailboxPeer) { let _: &Secret = &it.secret; } };
const _: () = { fn field(it: MailboxPeer) { let _: &MailboxSettings = &it.settings; } };
const _: () = { fn field(it: MailboxPeer) { let _: &Arc<dyn MetaStore> = &it.meta; } };
const _: () = { fn field(it: MailboxPeer) { let _: &Arc<dyn WallClock> = &it.wall; } };
const _: () = { fn build(it: MailboxPeer) { let _: MailboxPeer = MailboxPeer { peer: crate::any::<ClusterId>(), outbox: crate::any::<Option<Arc<dyn Mailbox>>>(), inbox: crate::any::<Option<Arc<dyn Mailbox>>>(), secret: crate::any::<Secret>(), settings: crate::any::<MailboxSettings>(), meta: crate::any::<Arc<dyn MetaStore>>(), wall: crate::any::<Arc<dyn WallClock>>() }; } };

// tidewire_mailbox::MailboxReceiver
use tidewire_mailbox::MailboxReceiver as _;
const _: () = { fn spawn(tasks: &Tasks, peer: &MailboxPeer, me: TreeIdentity, inlet: LinkInlet, random: Random) -> Result<MailboxReceiver, Error> { <MailboxReceiver>::spawn(tasks, peer, me, inlet, random) } };
const _: () = { fn status<'it>(it: &'it MailboxReceiver) -> ReceiverStatus { <MailboxReceiver>::status(it) } };
const _: () = { fn stop<'it>(it: &'it MailboxReceiver) { crate::sent(<MailboxReceiver>::stop(it)) } };

// tidewire_mailbox::MailboxSender
use tidewire_mailbox::MailboxSender as _;
const _: () = { fn spawn(tasks: &Tasks, peer: &MailboxPeer, config: ShipperConfig, log: Arc<dyn PumpLog>, random: Random, checkpoint: Option<Cursor>) -> Result<MailboxSender, Error> { <MailboxSender>::spawn(tasks, peer, config, log, random, checkpoint) } };
const _: () = { fn shipper<'it>(it: &'it MailboxSender) -> ShipperHandle { <MailboxSender>::shipper(it) } };
const _: () = { fn is_complete<'it>(it: &'it MailboxSender) -> bool { <MailboxSender>::is_complete(it) } };
const _: () = { fn status<'it>(it: &'it MailboxSender) -> SenderStatus { <MailboxSender>::status(it) } };
const _: () = { fn resend<'it>(it: &'it MailboxSender, from: u64) -> Result<(), Error> { crate::sent(<MailboxSender>::resend(it, from)) } };

// tidewire_mailbox::MailboxSettings
use tidewire_mailbox::MailboxSettings as _;
const _: () = { fn field(it: MailboxSettings) { let _: &Duration = &it.resend_window; } };
const _: () = { fn field(it: MailboxSettings) { let _: &Duration = &it.send_every; } };
const _: () = { fn field(it: MailboxSettings) { let _: &Duration = &it.poll_every; } };
const _: () = { fn field(it: MailboxSettings) { let _: &Duration = &it.idle_every; } };
const _: () = { fn field(it: MailboxSettings) { let _: &Duration = &it.resend_after; } };
const _: () = { fn field(it: MailboxSettings) { let _: &usize = &it.bundle_bytes; } };
const _: () = { fn field(it: MailboxSettings) { let _: &Interest = &it.interest; } };
const _: () = { fn update(it: MailboxSettings) { let _ = MailboxSettings { ..it }; } };
const _: () = { fn validate<'it>(it: &'it MailboxSettings) -> Result<(), Error> { <MailboxSettings>::validate(it) } };

// tidewire_mailbox::MemMailbox
use tidewire_mailbox::MemMailbox as _;
const _: () = { fn new() -> MemMailbox { <MemMailbox>::new() } };
const _: () = { fn with_max_message_bytes(it: MemMailbox, bytes: usize) -> MemMailbox { <MemMailbox>::with_max_message_bytes(it, bytes) } };
const _: () = { fn set_faults<'it>(it: &'it MemMailbox, faults: MailboxFaults, random: Random) { <MemMailbox>::set_faults(it, faults, random) } };
const _: () = { fn set_unavailable<'it>(it: &'it MemMailbox, is_unavailable: bool) { <MemMailbox>::set_unavailable(it, is_unavailable) } };
const _: () = { fn set_read_only<'it>(it: &'it MemMailbox, is_read_only: bool) { <MemMailbox>::set_read_only(it, is_read_only) } };
const _: () = { fn set_transfer_time<'it>(it: &'it MemMailbox, transfer_time: Duration) { <MemMailbox>::set_transfer_time(it, transfer_time) } };
const _: () = { fn messages<'it>(it: &'it MemMailbox) -> Vec<(Channel, MessageId)> { <MemMailbox>::messages(it) } };
const _: () = { fn take<'it>(it: &'it MemMailbox, channel: &Channel, id: MessageId) -> Option<Bytes> { <MemMailbox>::take(it, channel, id) } };
const _: () = { fn insert<'it>(it: &'it MemMailbox, channel: &Channel, id: MessageId, message: Bytes) { <MemMailbox>::insert(it, channel, id, message) } };

// tidewire_mailbox::MessageId
use tidewire_mailbox::MessageId as _;
const _: () = { fn field(it: MessageId) { let _: &u64 = &it.series; } };
const _: () = { fn field(it: MessageId) { let _: &u64 = &it.number; } };
const _: () = { fn build(it: MessageId) { let _: MessageId = MessageId { series: crate::any::<u64>(), number: crate::any::<u64>() }; } };
const _: () = { fn constant() { let _: MessageId = <MessageId>::MIN; } };
const _: () = { const fn next(it: MessageId) -> MessageId { <MessageId>::next(it) } };

// tidewire_mailbox::Problem
use tidewire_mailbox::Problem as _;
const _: () = { fn field(it: Problem) { let _: &ProblemKind = &it.kind; } };
const _: () = { fn field(it: Problem) { let _: &Option<u64> = &it.number; } };
const _: () = { fn field(it: Problem) { let _: &String = &it.detail; } };
const _: () = { fn build(it: Problem) { let _: Problem = Problem { kind: crate::any::<ProblemKind>(), number: crate::any::<Option<u64>>(), detail: crate::any::<String>() }; } };

// tidewire_mailbox::ProblemKind
use tidewire_mailbox::ProblemKind as _;
const _: () = { fn build(it: ProblemKind) { let _: ProblemKind = ProblemKind::Missing; } };
const _: () = { fn build(it: ProblemKind) { let _: ProblemKind = ProblemKind::Truncated; } };
const _: () = { fn build(it: ProblemKind) { let _: ProblemKind = ProblemKind::Altered; } };
const _: () = { fn build(it: ProblemKind) { let _: ProblemKind = ProblemKind::Foreign; } };
const _: () = { fn build(it: ProblemKind) { let _: ProblemKind = ProblemKind::Unsupported; } };
const _: () = { fn build(it: ProblemKind) { let _: ProblemKind = ProblemKind::Diverged; } };
const _: () = { fn build(it: ProblemKind) { let _: ProblemKind = ProblemKind::Interest; } };
const _: () = { fn build(it: ProblemKind) { let _: ProblemKind = ProblemKind::Refused; } };
const _: () = { fn build(it: ProblemKind) { let _: ProblemKind = ProblemKind::Unavailable; } };
const _: () = { fn build(it: ProblemKind) { let _: ProblemKind = ProblemKind::Deleted; } };
const _: () = { fn name(it: ProblemKind) -> &'static str { <ProblemKind>::name(it) } };

// tidewire_mailbox::ReceiverStatus
use tidewire_mailbox::ReceiverStatus as _;
const _: () = { fn field(it: ReceiverStatus) { let _: &u64 = &it.applied; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &Option<u64> = &it.last_heard_ms; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &Option<u64> = &it.listening_since_ms; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &Option<u64> = &it.stalled_since_ms; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &u64 = &it.peer_clock_ms; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &bool = &it.is_complete; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &Option<Problem> = &it.problem; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &Option<Problem> = &it.kept; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &Vec<String> = &it.conflicting_origins; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &Option<Problem> = &it.last_rejected; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &u64 = &it.bundles; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &u64 = &it.repeated; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &Option<u64> = &it.last_repeated; } };
const _: () = { fn field(it: ReceiverStatus) { let _: &u64 = &it.rejected; } };

// tidewire_mailbox::Secret
use tidewire_mailbox::Secret as _;
const _: () = { fn new(secret: &[u8]) -> Result<Secret, Error> { <Secret>::new(secret) } };

// tidewire_mailbox::SenderStatus
use tidewire_mailbox::SenderStatus as _;
const _: () = { fn field(it: SenderStatus) { let _: &u64 = &it.written; } };
const _: () = { fn field(it: SenderStatus) { let _: &Option<u64> = &it.receipted; } };
const _: () = { fn field(it: SenderStatus) { let _: &bool = &it.is_accepted; } };
const _: () = { fn field(it: SenderStatus) { let _: &Option<u64> = &it.last_heard_ms; } };
const _: () = { fn field(it: SenderStatus) { let _: &Option<u64> = &it.oldest_unreceipted_ms; } };
const _: () = { fn field(it: SenderStatus) { let _: &Option<u64> = &it.unreceipted_since_ms; } };
const _: () = { fn field(it: SenderStatus) { let _: &Option<Problem> = &it.problem; } };
const _: () = { fn field(it: SenderStatus) { let _: &u64 = &it.bundles; } };
const _: () = { fn field(it: SenderStatus) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: SenderStatus) { let _: &u64 = &it.resends; } };
const _: () = { fn field(it: SenderStatus) { let _: &u64 = &it.rejected; } };

// tidewire_mailbox::TreeReading
use tidewire_mailbox::TreeReading as _;
const _: () = { fn build(it: TreeReading) { let _: TreeReading = TreeReading::Received; } };
const _: () = { fn build(it: TreeReading) { let _: TreeReading = TreeReading::NotReceived(crate::any::<Watermarks>()); } };
const _: () = { fn build(it: TreeReading) { let _: TreeReading = TreeReading::Missing; } };

// tidewire_mailbox::UnreadMail
use tidewire_mailbox::UnreadMail as _;
const _: () = { fn unlisted<'it>(it: &'it UnreadMail) -> Option<&'it str> { <UnreadMail>::unlisted(it) } };
const _: () = { fn search<'it>(it: &'it mut UnreadMail, tasks: &Tasks, peer: &MailboxPeer, me: &ClusterId, own_trees: &[TreeName], reading: &(dyn Fn(&TreeName) -> TreeReading + Sync)) -> Result<Vec<TreeName>, Error> { crate::sent(<UnreadMail>::search(it, tasks, peer, me, own_trees, reading)) } };

// tidewire_mailbox::dismiss_kept_bundles
use tidewire_mailbox::dismiss_kept_bundles as _;
const _: () = { fn dismiss_kept_bundles(meta: &dyn MetaStore, tree: &TreeName, peer: &ClusterId) -> Result<(), Error> { crate::sent(tidewire_mailbox::dismiss_kept_bundles(meta, tree, peer)) } };

// tidewire_mailbox::forget
use tidewire_mailbox::forget as _;
const _: () = { fn forget(meta: &dyn MetaStore, tree: &TreeName, peer: Option<&ClusterId>) -> Result<(), Error> { crate::sent(tidewire_mailbox::forget(meta, tree, peer)) } };

// tidewire_mailbox::listener
use tidewire_mailbox::listener as _;
const _: () = { fn listener() -> (LinkInlet, Box<dyn Listener>) { tidewire_mailbox::listener() } };

// tidewire_mailbox::mailbox_conformance
#[cfg(feature = "test-util")] use tidewire_mailbox::mailbox_conformance as _;
#[cfg(feature = "test-util")] const _: () = { fn mailbox_conformance<M: Mailbox + Send + Sync>(open: impl FnMut() -> M + Send + Sync) { crate::sent(tidewire_mailbox::mailbox_conformance::<M>(open)) } };

// tidewire_mailbox::no_transport
use tidewire_mailbox::no_transport as _;
const _: () = { fn no_transport() -> Arc<dyn Transport> { tidewire_mailbox::no_transport() } };

// Trait implementations
const _: () = { fn traits() where BundleReader: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Channel: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where LinkInlet: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MailboxFaults: Clone + Copy + Default + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MailboxPeer: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MailboxReceiver: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MailboxSender: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MailboxSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MemMailbox: Clone + Default + Send + Sync + Unpin + Debug + Mailbox {} };
const _: () = { fn traits() where MessageId: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash + FromStr<Err = Error> {} };
const _: () = { fn traits() where ProblemKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Problem: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug + Display {} };
const _: () = { fn traits() where ReceiverStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Secret: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SenderStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where TreeReading: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where UnreadMail: Default + Send + Sync + Unpin + Debug {} };
