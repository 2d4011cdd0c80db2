//! [`RoundDecider`]: runs the steps of pipelines within one round of the log.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::context::MergeContext;
use super::large_removal::{LargeRemoval, RemovalProgress};
use super::overlay::{Overlay, WriteSize};
use super::pipeline::{Pause, Run};
use super::transaction::{DecisionState, Transaction};
use crate::contract::{Feature, FeatureSet};
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, Version};
use crate::record::{Mutation, RecordView};
use crate::tree::store::State;
use crate::wal::{Decider, JobProgress, Lookup, OpenRound};

/// A round starts no more steps once its overlay is this many times as large as a batch.
const OVERLAY_FACTOR: usize = 4;

/// The body of a transaction.
type Body<'b> = &'b mut dyn FnMut(&mut Transaction<'_>) -> Result<(), Error>;

/// The error of a transaction, with the collections whose size may be its cause.
type Failure = (Error, Option<LargeRemoval>);

/// Decides transactions on a state that stays locked for the whole round.
pub(in crate::tree) struct RoundDecider<'a> {
    state: &'a State,
    overlay: &'a mut Overlay,
    context: &'a MergeContext,
    features: FeatureSet,
    instance_floor: Hlc,
    /// The reason why this site must not write at the moment.
    refusal: Option<Error>,
}

impl<'a> RoundDecider<'a> {
    /// Starts a round with an empty overlay.
    pub(in crate::tree) fn new(
        state: &'a State,
        overlay: &'a mut Overlay,
        context: &'a MergeContext,
        features: FeatureSet,
    ) -> Self {
        let (instance_floor, refusal) = (context.instances.floor(), context.seeds.check_writable().err());
        let refusal = refusal
            .or_else(|| context.disk.refuses(crate::limits::DiskUse::Removal, 0).map(Error::disk_full));
        Self { state, overlay, context, features, instance_floor, refusal }
    }

    /// Decides the next step of a run, and returns its outcome.
    fn step(
        &mut self,
        run: &mut Run,
        round: &mut OpenRound<'_>,
    ) -> Result<Result<Option<Version>, Error>, Pause> {
        if self.overlay.bytes() > self.context.max_batch_bytes.saturating_mul(OVERLAY_FACTOR) {
            return Err(Pause::Full);
        }
        let hlc = round.tick().map_err(Pause::NoClock)?;
        let start = self.overlay.begin();
        let (step, mut shrunk) = (run.outcomes.len(), None);
        let mut decided =
            self.transact(round, hlc, &mut |transaction| run.pipeline.decide(step, transaction));
        if let Err((error, removal)) = &mut decided
            && let Some(removal) = removal.take().filter(|_| !run.removal.is_hopeless())
        {
            self.overlay.roll_back(self.state, start);
            let error = error.clone();
            decided = self.transact(round, hlc, &mut |transaction| transaction.shrink(&removal));
            // The step itself may have added the elements, in which case there is nothing to shrink.
            if decided.is_ok() && self.overlay.size().records == 0 {
                decided = Err((error, None));
            }
            shrunk = Some(removal);
        }
        let outcome = match decided {
            Ok(mutations) => self.commit(round, hlc, mutations),
            Err((error, _)) => Ok(Err(error)),
        };
        if !matches!(outcome, Ok(Ok(Some(_)))) {
            self.overlay.roll_back(self.state, start);
        } else if let Some(removal) = shrunk {
            run.removal.note(removal);
            return Err(Pause::Shrunk);
        }
        outcome
    }

    /// Runs a step against the overlay. Returns the mutations that it has added beside its writes to the overlay.
    fn transact(
        &mut self,
        round: &OpenRound<'_>,
        hlc: Hlc,
        body: Body<'_>,
    ) -> Result<Vec<Mutation>, Failure> {
        self.transact_on(&|key| round.look(key), round.shown_millis(), hlc, body)
    }

    /// Like [`transact`](Self::transact), outside a round. `shown_ms` is the time by which conditions judge expiry.
    pub(super) fn transact_on(
        &mut self,
        look: Lookup<'_>,
        shown_ms: u64,
        hlc: Hlc,
        body: Body<'_>,
    ) -> Result<Vec<Mutation>, Failure> {
        let mut transaction = Transaction::new(self.state, self.overlay, self.context, hlc);
        let decision = DecisionState {
            look,
            shown_ms,
            instance_floor: self.instance_floor,
            features: self.features,
            merges_deadlines: transaction.may_merge_deadlines(self.features),
            overlay_bytes: transaction.overlay.bytes(),
            mutations: Vec::new(),
            oversized: None,
            large_removal: None,
            removes_in_steps: false,
            shrinkable: None,
        };
        transaction.decision = Some(decision);
        let decided = catch_unwind(AssertUnwindSafe(|| body(&mut transaction)));
        let decision = transaction.decision.expect("a transaction keeps its decision");
        if let Some(error) = decision.oversized {
            let Some(key) = decision.large_removal else { return Err((error, decision.shrinkable)) };
            let message =
                format!("cannot remove the elements of \"{}\" at once: {error}", key.escape_ascii());
            return Err((error.reworded(message), decision.shrinkable));
        }
        let decided = decided.unwrap_or_else(|_| {
            tracing::error!(tree = %self.context.identity.tree, "a transaction panicked and was rolled back");
            Err(Error::new(ErrorKind::Unavailable, "the transaction panicked: nothing was written")
                .needing_operator())
        });
        decided.map(|()| decision.mutations).map_err(|error| (error, None))
    }

    /// Adds the records of a step to the round.
    fn commit(
        &mut self,
        round: &mut OpenRound<'_>,
        hlc: Hlc,
        mutations: Vec<Mutation>,
    ) -> Result<Result<Option<Version>, Error>, Pause> {
        let WriteSize { mut bytes, mut records } = self.overlay.size();
        let bypassed = self.overlay.bypassed.current.take();
        for mutation in bypassed.as_deref().unwrap_or_default().iter().chain(&mutations) {
            (bytes, records) = (bytes + mutation.record_bytes(), records + 1);
        }
        if records == 0 {
            return Ok(Ok(None));
        }
        if let Some(refusal) = self.refusal.as_ref().filter(|_| !self.overlay.is_repetition) {
            return Ok(Err(refusal.clone()));
        }
        if !self.overlay.is_repetition {
            let beside = bypassed.as_deref().unwrap_or_default().iter().chain(&mutations);
            let keys = self.overlay.records().map(|record| record.key);
            if let Err(refusal) = self.context.home.check_keys(keys.chain(beside.map(|write| &write.key[..])))
            {
                return Ok(Err(refusal));
            }
        }
        if let Some(feature) = missing_feature(self.overlay, self.features) {
            return Err(Pause::NeedsFeature(feature));
        }
        if !round.fits(bytes, records) {
            return Err(Pause::Full);
        }
        round.write(hlc, &mut self.overlay.records(), bypassed.clone(), mutations);
        let version = Version { hlc, origin: self.context.origin };
        self.overlay.bypassed.committed.extend(bypassed.map(|bypassed| (version, bypassed)));
        Ok(Ok(Some(version)))
    }
}

/// Returns a feature that the current transaction needs, and that is not among `features`.
pub(super) fn missing_feature(overlay: &Overlay, features: FeatureSet) -> Option<Feature> {
    overlay.records().find_map(|record| features.missing_for(record.key, record.value).next())
}

impl Decider for RoundDecider<'_> {
    fn absorb(&mut self, record: &RecordView<'_>) {
        self.overlay.absorb_bypassed(self.state);
        self.overlay.absorb(self.state, record, Version { hlc: record.hlc, origin: self.context.origin });
    }

    fn decide(&mut self, work: &mut (dyn Any + Send), round: &mut OpenRound<'_>) -> JobProgress {
        let run: &mut Run = work.downcast_mut().expect("the jobs of a tree are runs");
        if run.turn.as_ref().is_some_and(|turn| !turn.is_due()) {
            run.pause = Some(Pause::NotDue);
            return JobProgress::Returned;
        }
        if self.context.seeds.between_merges().is_none() {
            run.pause = Some(Pause::Merging);
            return JobProgress::Returned;
        }
        self.overlay.absorb_bypassed(self.state);
        self.overlay.was_read.set(false);
        let first = run.outcomes.len();
        while run.outcomes.len() < run.pipeline.steps() && run.pause.is_none() {
            match self.step(run, round) {
                Ok(outcome) => {
                    if outcome.is_err() {
                        round.note_refusal();
                    }
                    run.outcomes.push(outcome);
                    run.removal = RemovalProgress::default();
                }
                Err(Pause::Full) if run.outcomes.len() == first => return JobProgress::Deferred,
                Err(pause) => run.pause = Some(pause),
            }
        }
        if run.pause.is_none() {
            run.turn = None;
        }
        if self.overlay.was_read.get() {
            round.note_unapplied_read();
        }
        JobProgress::Returned
    }
}
