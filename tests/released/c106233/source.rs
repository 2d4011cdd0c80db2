//! The public interface of tidewire-source.
//! Written by `scripts/record-interface`.

use bytes::Bytes;
#[cfg(feature = "test-util")] use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::fmt::Display;
use std::future::Future;
#[cfg(feature = "test-util")] use std::ops::FnMut;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
#[cfg(feature = "test-util")] use tidewire_core::disk::MemDisk;
use tidewire_core::id::ClusterId;
use tidewire_core::limits::Limits;
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::Tree;
use tidewire_core::tree::TreeIdentity;
use tidewire_source::BatchLimits;
use tidewire_source::Confirmed;
use tidewire_source::Source;
use tidewire_source::SourceBatch;
use tidewire_source::SourceContext;
use tidewire_source::SourceError;
use tidewire_source::SourceErrorKind;
use tidewire_source::SourceHandle;
use tidewire_source::SourceHost;
use tidewire_source::SourceLag;
use tidewire_source::SourceOwner;
use tidewire_source::SourcePhase;
use tidewire_source::SourceReport;
use tidewire_source::SourceReporter;
use tidewire_source::SourceSettings;
use tidewire_source::SourceState;
use tidewire_source::StoredValue;
#[cfg(feature = "test-util")] use tidewire_source::testing::MemoryUpstream;
#[cfg(feature = "test-util")] use tidewire_source::testing::SourceRig;
#[cfg(feature = "test-util")] use tidewire_source::testing::conformance::SourceFixture;

// tidewire_source::BatchLimits
use tidewire_source::BatchLimits as _;
const _: () = { fn field(it: BatchLimits) { let _: &usize = &it.operations; } };
const _: () = { fn field(it: BatchLimits) { let _: &usize = &it.batch_bytes; } };
const _: () = { fn field(it: BatchLimits) { let _: &usize = &it.key_bytes; } };
const _: () = { fn field(it: BatchLimits) { let _: &usize = &it.record_bytes; } };
const _: () = { fn field(it: BatchLimits) { let _: &usize = &it.position_bytes; } };
const _: () = { fn check<'it>(it: &'it BatchLimits, key: &[u8], value: Option<&[u8]>) -> Result<(), SourceError> { <BatchLimits>::check(it, key, value) } };
const _: () = { fn has_room<'it>(it: &'it BatchLimits, batch: &SourceBatch, key_bytes: usize, value_bytes: usize) -> bool { <BatchLimits>::has_room(it, batch, key_bytes, value_bytes) } };

// tidewire_source::Confirmed
use tidewire_source::Confirmed as _;
const _: () = { fn get<'it>(it: &'it Confirmed) -> Option<Bytes> { <Confirmed>::get(it) } };
const _: () = { fn changed<'it>(it: &'it mut Confirmed) -> Option<Bytes> { crate::sent(<Confirmed>::changed(it)) } };

// tidewire_source::Source
use tidewire_source::Source as _;
const _: () = { fn object(_: &dyn Source) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + Source>() { has::<This>() } };
const _: () = { fn kind<'it, This: ?Sized + Source>(it: &'it This) -> &'it str { <This as Source>::kind(it) } };
const _: () = { fn upstream<'it, This: ?Sized + Source>(it: &'it This) -> Option<String> { <This as Source>::upstream(it) } };
const _: () = { fn describe_position<'it, This: ?Sized + Source>(it: &'it This, arg1: &[u8]) -> Option<String> { <This as Source>::describe_position(it, arg1) } };
const _: () = { fn response_timeout<'it, This: ?Sized + Source>(it: &'it This) -> Option<Duration> { <This as Source>::response_timeout(it) } };
const _: () = { fn run<'life0, 'life1, 'async_trait, This: ?Sized + Source>(it: &'life0 This, ctx: &'life1 mut SourceContext) -> Pin<Box<dyn Future<Output = Result<(), SourceError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Source>::run(it, ctx) } };
const _: () = { fn reset<'life0, 'async_trait, This: ?Sized + Source>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<(), SourceError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Source>::reset(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Source for Own {
    fn run<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 mut SourceContext) -> Pin<Box<dyn Future<Output = Result<(), SourceError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
} };

// tidewire_source::SourceBatch
use tidewire_source::SourceBatch as _;
const _: () = { fn new() -> SourceBatch { <SourceBatch>::new() } };
const _: () = { fn put<'it>(it: &'it mut SourceBatch, key: impl Into<Bytes>, value: impl Into<Bytes>) -> &'it mut SourceBatch { <SourceBatch>::put(it, key, value) } };
const _: () = { fn put_tracked<'it>(it: &'it mut SourceBatch, key: impl Into<Bytes>, value: impl Into<Bytes>) -> &'it mut SourceBatch { <SourceBatch>::put_tracked(it, key, value) } };
const _: () = { fn delete<'it>(it: &'it mut SourceBatch, key: impl Into<Bytes>) -> &'it mut SourceBatch { <SourceBatch>::delete(it, key) } };
const _: () = { fn set_position<'it>(it: &'it mut SourceBatch, position: impl Into<Bytes>) -> &'it mut SourceBatch { <SourceBatch>::set_position(it, position) } };
const _: () = { fn mark_partial<'it>(it: &'it mut SourceBatch) -> &'it mut SourceBatch { <SourceBatch>::mark_partial(it) } };
const _: () = { fn get<'it>(it: &'it SourceBatch, key: &[u8]) -> Option<Option<&'it Bytes>> { <SourceBatch>::get(it, key) } };
const _: () = { fn len<'it>(it: &'it SourceBatch) -> usize { <SourceBatch>::len(it) } };
const _: () = { fn is_empty<'it>(it: &'it SourceBatch) -> bool { <SourceBatch>::is_empty(it) } };
const _: () = { fn bytes<'it>(it: &'it SourceBatch) -> usize { <SourceBatch>::bytes(it) } };

// tidewire_source::SourceContext
use tidewire_source::SourceContext as _;
const _: () = { fn name<'it>(it: &'it SourceContext) -> &'it str { <SourceContext>::name(it) } };
const _: () = { fn identity<'it>(it: &'it SourceContext) -> &'it TreeIdentity { <SourceContext>::identity(it) } };
const _: () = { fn position<'it>(it: &'it SourceContext) -> Option<Bytes> { <SourceContext>::position(it) } };
const _: () = { fn limits<'it>(it: &'it SourceContext) -> BatchLimits { <SourceContext>::limits(it) } };
const _: () = { fn confirmed<'it>(it: &'it SourceContext) -> Confirmed { <SourceContext>::confirmed(it) } };
const _: () = { fn reporter<'it>(it: &'it SourceContext) -> SourceReporter { <SourceContext>::reporter(it) } };
const _: () = { fn write<'it>(it: &'it mut SourceContext, batch: SourceBatch) -> Result<(), SourceError> { crate::sent(<SourceContext>::write(it, batch)) } };
const _: () = { fn flush<'it>(it: &'it mut SourceContext) -> Result<(), SourceError> { crate::sent(<SourceContext>::flush(it)) } };
const _: () = { fn get<'it>(it: &'it SourceContext, key: &[u8]) -> Result<Option<StoredValue>, SourceError> { crate::sent(<SourceContext>::get(it, key)) } };
const _: () = { fn delete_prefix<'it>(it: &'it mut SourceContext, prefix: &[u8]) -> Result<u64, SourceError> { crate::sent(<SourceContext>::delete_prefix(it, prefix)) } };

// tidewire_source::SourceError
use tidewire_source::SourceError as _;
const _: () = { fn retry(message: impl Into<String>) -> SourceError { <SourceError>::retry(message) } };
const _: () = { fn halt(message: impl Into<String>) -> SourceError { <SourceError>::halt(message) } };
const _: () = { fn kind<'it>(it: &'it SourceError) -> SourceErrorKind { <SourceError>::kind(it) } };
const _: () = { fn is_retryable<'it>(it: &'it SourceError) -> bool { <SourceError>::is_retryable(it) } };

// tidewire_source::SourceErrorKind
use tidewire_source::SourceErrorKind as _;
const _: () = { fn build(it: SourceErrorKind) { let _: SourceErrorKind = SourceErrorKind::Retry; } };
const _: () = { fn build(it: SourceErrorKind) { let _: SourceErrorKind = SourceErrorKind::Halt; } };

// tidewire_source::SourceHandle
use tidewire_source::SourceHandle as _;
const _: () = { fn source<'it>(it: &'it SourceHandle) -> &'it dyn Source { <SourceHandle>::source(it) } };
const _: () = { fn report<'it>(it: &'it SourceHandle) -> SourceReport { <SourceHandle>::report(it) } };
const _: () = { fn position<'it>(it: &'it SourceHandle) -> Option<Bytes> { <SourceHandle>::position(it) } };
const _: () = { fn is_active<'it>(it: &'it SourceHandle) -> bool { <SourceHandle>::is_active(it) } };
const _: () = { fn pause<'it>(it: &'it SourceHandle) -> Result<(), tidewire_core::error::Error> { crate::sent(<SourceHandle>::pause(it)) } };
const _: () = { fn resume<'it>(it: &'it SourceHandle) -> Result<(), tidewire_core::error::Error> { crate::sent(<SourceHandle>::resume(it)) } };
const _: () = { fn reset<'it>(it: &'it SourceHandle) -> Result<(), tidewire_core::error::Error> { crate::sent(<SourceHandle>::reset(it)) } };
const _: () = { fn resync<'it>(it: &'it SourceHandle, table: Option<&str>) -> Result<(), tidewire_core::error::Error> { crate::sent(<SourceHandle>::resync(it, table)) } };
const _: () = { fn take_over<'it>(it: &'it SourceHandle) -> Result<(), tidewire_core::error::Error> { crate::sent(<SourceHandle>::take_over(it)) } };
const _: () = { fn remove<'it>(it: &'it SourceHandle) -> Result<(), tidewire_core::error::Error> { crate::sent(<SourceHandle>::remove(it)) } };
const _: () = { fn stop<'it>(it: &'it SourceHandle) { crate::sent(<SourceHandle>::stop(it)) } };
const _: () = { fn withdraw<'it>(it: &'it SourceHandle) { <SourceHandle>::withdraw(it) } };

// tidewire_source::SourceHost
use tidewire_source::SourceHost as _;
const _: () = { fn new(tree: Tree, limits: Limits) -> SourceHost { <SourceHost>::new(tree, limits) } };
const _: () = { fn tree<'it>(it: &'it SourceHost) -> &'it Tree { <SourceHost>::tree(it) } };
const _: () = { fn remote_sources<'it>(it: &'it SourceHost) -> BTreeSet<String> { <SourceHost>::remote_sources(it) } };
const _: () = { fn remote_owner<'it>(it: &'it SourceHost, name: &str) -> Option<(SourceOwner, Vec<ClusterId>)> { <SourceHost>::remote_owner(it, name) } };
const _: () = { fn start<'it>(it: &'it SourceHost, tasks: &Tasks, name: &str, source: Box<dyn Source>, settings: SourceSettings, is_paused: bool) -> SourceHandle { <SourceHost>::start(it, tasks, name, source, settings, is_paused) } };

// tidewire_source::SourceLag
use tidewire_source::SourceLag as _;
const _: () = { fn field(it: SourceLag) { let _: &Option<u64> = &it.entries; } };
const _: () = { fn field(it: SourceLag) { let _: &Option<u64> = &it.bytes; } };
const _: () = { fn field(it: SourceLag) { let _: &Option<Duration> = &it.age; } };
const _: () = { fn build(it: SourceLag) { let _: SourceLag = SourceLag { entries: crate::any::<Option<u64>>(), bytes: crate::any::<Option<u64>>(), age: crate::any::<Option<Duration>>() }; } };

// tidewire_source::SourceOwner
use tidewire_source::SourceOwner as _;
const _: () = { fn field(it: SourceOwner) { let _: &u32 = &it.epoch; } };
const _: () = { fn field(it: SourceOwner) { let _: &ClusterId = &it.site; } };
const _: () = { fn build(it: SourceOwner) { let _: SourceOwner = SourceOwner { epoch: crate::any::<u32>(), site: crate::any::<ClusterId>() }; } };

// tidewire_source::SourcePhase
use tidewire_source::SourcePhase as _;
const _: () = { fn build(it: SourcePhase) { let _: SourcePhase = SourcePhase::Connecting; } };
const _: () = { fn build(it: SourcePhase) { let _: SourcePhase = SourcePhase::Snapshot; } };
const _: () = { fn build(it: SourcePhase) { let _: SourcePhase = SourcePhase::Streaming; } };

// tidewire_source::SourceReport
use tidewire_source::SourceReport as _;
const _: () = { fn field(it: SourceReport) { let _: &SourceState = &it.state; } };
const _: () = { fn field(it: SourceReport) { let _: &Option<String> = &it.reason; } };
const _: () = { fn field(it: SourceReport) { let _: &Option<String> = &it.problem; } };
const _: () = { fn field(it: SourceReport) { let _: &Option<String> = &it.divergence; } };
const _: () = { fn field(it: SourceReport) { let _: &Option<SourceOwner> = &it.owner; } };
const _: () = { fn field(it: SourceReport) { let _: &Vec<ClusterId> = &it.standbys; } };
const _: () = { fn field(it: SourceReport) { let _: &usize = &it.min_replicas; } };
const _: () = { fn field(it: SourceReport) { let _: &Option<String> = &it.position; } };
const _: () = { fn field(it: SourceReport) { let _: &bool = &it.is_partial; } };
const _: () = { fn field(it: SourceReport) { let _: &SourceLag = &it.lag; } };
const _: () = { fn field(it: SourceReport) { let _: &Duration = &it.unconfirmed; } };
const _: () = { fn field(it: SourceReport) { let _: &u64 = &it.applied; } };
const _: () = { fn field(it: SourceReport) { let _: &u64 = &it.batches; } };
const _: () = { fn field(it: SourceReport) { let _: &u64 = &it.skipped; } };
const _: () = { fn field(it: SourceReport) { let _: &u32 = &it.failures; } };
const _: () = { fn field(it: SourceReport) { let _: &Option<Duration> = &it.next_try; } };

// tidewire_source::SourceReporter
use tidewire_source::SourceReporter as _;
const _: () = { fn set_phase<'it>(it: &'it SourceReporter, phase: SourcePhase) { <SourceReporter>::set_phase(it, phase) } };
const _: () = { fn set_lag<'it>(it: &'it SourceReporter, lag: SourceLag) { <SourceReporter>::set_lag(it, lag) } };
const _: () = { fn set_position_text<'it>(it: &'it SourceReporter, text: impl Into<String>) { <SourceReporter>::set_position_text(it, text) } };
const _: () = { fn set_problem<'it>(it: &'it SourceReporter, problem: Option<String>) { <SourceReporter>::set_problem(it, problem) } };
const _: () = { fn add_skipped<'it>(it: &'it SourceReporter, changes: u64) { <SourceReporter>::add_skipped(it, changes) } };

// tidewire_source::SourceSettings
use tidewire_source::SourceSettings as _;
const _: () = { fn field(it: SourceSettings) { let _: &Option<ClusterId> = &it.owner; } };
const _: () = { fn field(it: SourceSettings) { let _: &Option<usize> = &it.min_replicas; } };
const _: () = { fn field(it: SourceSettings) { let _: &Duration = &it.backoff_min; } };
const _: () = { fn field(it: SourceSettings) { let _: &Duration = &it.backoff_max; } };

// tidewire_source::SourceState
use tidewire_source::SourceState as _;
const _: () = { fn build(it: SourceState) { let _: SourceState = SourceState::Starting; } };
const _: () = { fn build(it: SourceState) { let _: SourceState = SourceState::Snapshot; } };
const _: () = { fn build(it: SourceState) { let _: SourceState = SourceState::Running; } };
const _: () = { fn build(it: SourceState) { let _: SourceState = SourceState::Waiting; } };
const _: () = { fn build(it: SourceState) { let _: SourceState = SourceState::BackingOff; } };
const _: () = { fn build(it: SourceState) { let _: SourceState = SourceState::Halted; } };
const _: () = { fn build(it: SourceState) { let _: SourceState = SourceState::Paused; } };
const _: () = { fn build(it: SourceState) { let _: SourceState = SourceState::Standby; } };
const _: () = { fn build(it: SourceState) { let _: SourceState = SourceState::TakingOver; } };
const _: () = { fn build(it: SourceState) { let _: SourceState = SourceState::Stopped; } };
const _: () = { const fn name(it: SourceState) -> &'static str { <SourceState>::name(it) } };

// tidewire_source::StoredValue
use tidewire_source::StoredValue as _;
const _: () = { fn field(it: StoredValue) { let _: &Bytes = &it.value; } };
const _: () = { fn field(it: StoredValue) { let _: &bool = &it.is_own; } };
#[cfg(feature = "test-util")] use tidewire_source::testing as _;

// tidewire_source::testing::MemoryUpstream
#[cfg(feature = "test-util")] use tidewire_source::testing::MemoryUpstream as _;
#[cfg(feature = "test-util")] const _: () = { fn new() -> MemoryUpstream { <MemoryUpstream>::new() } };
#[cfg(feature = "test-util")] const _: () = { fn commit<'it>(it: &'it MemoryUpstream, transaction: SourceBatch) -> u64 { <MemoryUpstream>::commit(it, transaction) } };
#[cfg(feature = "test-util")] const _: () = { fn put<'it>(it: &'it MemoryUpstream, key: impl Into<Bytes>, value: impl Into<Bytes>) -> u64 { <MemoryUpstream>::put(it, key, value) } };
#[cfg(feature = "test-util")] const _: () = { fn end<'it>(it: &'it MemoryUpstream) -> u64 { <MemoryUpstream>::end(it) } };
#[cfg(feature = "test-util")] const _: () = { fn confirmed<'it>(it: &'it MemoryUpstream) -> u64 { <MemoryUpstream>::confirmed(it) } };
#[cfg(feature = "test-util")] const _: () = { fn set_failure<'it>(it: &'it MemoryUpstream, failure: Option<SourceError>) { <MemoryUpstream>::set_failure(it, failure) } };

// tidewire_source::testing::SourceRig
#[cfg(feature = "test-util")] use tidewire_source::testing::SourceRig as _;
#[cfg(feature = "test-util")] const _: () = { fn constant() { let _: &'static str = <SourceRig>::TREE; } };
#[cfg(feature = "test-util")] const _: () = { fn constant() { let _: &'static str = <SourceRig>::SOURCE; } };
#[cfg(feature = "test-util")] const _: () = { fn new() -> SourceRig { crate::sent(<SourceRig>::new()) } };
#[cfg(feature = "test-util")] const _: () = { fn with_limits(limits: Limits) -> SourceRig { crate::sent(<SourceRig>::with_limits(limits)) } };
#[cfg(feature = "test-util")] const _: () = { fn tree<'it>(it: &'it SourceRig) -> &'it Tree { <SourceRig>::tree(it) } };
#[cfg(feature = "test-util")] const _: () = { fn disk<'it>(it: &'it SourceRig) -> &'it MemDisk { <SourceRig>::disk(it) } };
#[cfg(feature = "test-util")] const _: () = { fn start<'it>(it: &'it mut SourceRig, source: impl Source + Send + Sync) { crate::sent(<SourceRig>::start(it, source)) } };
#[cfg(feature = "test-util")] const _: () = { fn start_with<'it>(it: &'it mut SourceRig, source: impl Source + Send + Sync, settings: SourceSettings) { crate::sent(<SourceRig>::start_with(it, source, settings)) } };
#[cfg(feature = "test-util")] const _: () = { fn stop<'it>(it: &'it mut SourceRig) { crate::sent(<SourceRig>::stop(it)) } };
#[cfg(feature = "test-util")] const _: () = { fn crash<'it>(it: &'it mut SourceRig) { crate::sent(<SourceRig>::crash(it)) } };
#[cfg(feature = "test-util")] const _: () = { fn reset<'it>(it: &'it mut SourceRig) { crate::sent(<SourceRig>::reset(it)) } };
#[cfg(feature = "test-util")] const _: () = { fn handle<'it>(it: &'it SourceRig) -> &'it SourceHandle { <SourceRig>::handle(it) } };
#[cfg(feature = "test-util")] const _: () = { fn report<'it>(it: &'it SourceRig) -> SourceReport { <SourceRig>::report(it) } };
#[cfg(feature = "test-util")] const _: () = { fn position<'it>(it: &'it SourceRig) -> Option<Bytes> { <SourceRig>::position(it) } };
#[cfg(feature = "test-util")] const _: () = { fn hold_confirmations<'it>(it: &'it SourceRig, is_holding: bool) { <SourceRig>::hold_confirmations(it, is_holding) } };
#[cfg(feature = "test-util")] const _: () = { fn contents<'it>(it: &'it SourceRig) -> BTreeMap<Bytes, Bytes> { <SourceRig>::contents(it) } };
#[cfg(feature = "test-util")] const _: () = { fn history<'it>(it: &'it SourceRig) -> Vec<(Bytes, Option<Bytes>)> { crate::sent(<SourceRig>::history(it)) } };
#[cfg(feature = "test-util")] const _: () = { fn wait_until<'it>(it: &'it SourceRig, what: &str, is_done: impl FnMut(&SourceRig) -> bool + Send + Sync) { crate::sent(<SourceRig>::wait_until(it, what, is_done)) } };
#[cfg(feature = "test-util")] const _: () = { fn wait_halted<'it>(it: &'it SourceRig) -> String { crate::sent(<SourceRig>::wait_halted(it)) } };
#[cfg(feature = "test-util")] use tidewire_source::testing::conformance as _;

// tidewire_source::testing::conformance::SourceFixture
#[cfg(feature = "test-util")] use tidewire_source::testing::conformance::SourceFixture as _;
#[cfg(feature = "test-util")] const _: () = { fn object(_: &dyn SourceFixture) {} };
#[cfg(feature = "test-util")] const _: () = { fn has<This: ?Sized + Send + Sync>() {} fn supertraits<This: ?Sized + SourceFixture>() { has::<This>() } };
#[cfg(feature = "test-util")] const _: () = { fn source<'it, This: ?Sized + SourceFixture>(it: &'it This) -> Box<dyn Source> { <This as SourceFixture>::source(it) } };
#[cfg(feature = "test-util")] const _: () = { fn produce<'life0, 'async_trait, This: ?Sized + SourceFixture>(it: &'life0 This, id: u64) -> Pin<Box<dyn Future<Output = (Bytes, Bytes)> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as SourceFixture>::produce(it, id) } };
#[cfg(feature = "test-util")] const _: () = { fn acknowledged<'life0, 'async_trait, This: ?Sized + SourceFixture>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Option<Bytes>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as SourceFixture>::acknowledged(it) } };
#[cfg(feature = "test-util")] const _: () = { #[derive(Clone, Debug)] struct Own; impl SourceFixture for Own {
    fn source(self: &Self) -> Box<dyn Source> { crate::any() }
    fn produce<'life0, 'async_trait>(self: &'life0 Self, _: u64) -> Pin<Box<dyn Future<Output = (Bytes, Bytes)> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_source::testing::conformance::check_source
#[cfg(feature = "test-util")] use tidewire_source::testing::conformance::check_source as _;
#[cfg(feature = "test-util")] const _: () = { fn check_source(fixture: impl SourceFixture + Send + Sync) { crate::sent(tidewire_source::testing::conformance::check_source(fixture)) } };

// Trait implementations
const _: () = { fn has<S: Source + ?Sized, This: ?Sized + Source>() {} fn traits<S: Source + ?Sized>() { has::<S, Box<S>>() } };
const _: () = { fn has<S: Source + ?Sized, This: ?Sized + Source>() {} fn traits<S: Source + ?Sized>() { has::<S, Arc<S>>() } };
const _: () = { fn traits() where tidewire_core::error::Error: From<SourceError> {} };
const _: () = { fn traits() where BatchLimits: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Confirmed: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceBatch: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceContext: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceError: Clone + Eq + From<tidewire_core::error::Error> + PartialEq + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where SourceHandle: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceHost: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceLag: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceOwner: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourcePhase: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceReporter: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceState: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StoredValue: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemoryUpstream: Clone + Default + Send + Sync + Unpin + Debug + Source {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where SourceRig: Send + Sync + Unpin + Debug {} };
