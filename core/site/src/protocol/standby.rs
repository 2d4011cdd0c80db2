//! [`Standby`], which watches the descriptor and claims the cluster when its owner is gone.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tokio::time::{Instant, sleep_until};

use super::claim::Claim;
use super::config::{MAX_EPOCH_STEP, ProtocolConfig, millis, min_lease};
use super::descriptor::Descriptor;
use super::evidence::Memory;
use super::fitness::{ClockComparison, ClockSample, FitnessFields};
use super::place::{DescriptorVersion, Place, RECOVERY_FROM_NODE, SwapOutcome};
use super::term::Term;

/// The result of one poll.
#[derive(Clone, Debug)]
pub struct Observation {
    /// The place where the cluster is now.
    pub place: Place,
    /// Its descriptor.
    pub descriptor: Arc<Descriptor>,
    /// The time for which this node has seen the same version of the descriptor.
    pub unchanged_for: Duration,
    /// Whether this node may [claim](Standby::claim) the cluster.
    pub claimable: bool,
}

/// One version of the descriptor, and the steady time at which a read first returned it.
#[derive(Debug)]
struct Sighting {
    stored: DescriptorVersion,
    since: u64,
    claimable: bool,
}

/// A node that does not own the cluster. It can be used again after each ownership.
#[derive(Debug)]
pub struct Standby {
    place: Place,
    config: ProtocolConfig,
    sighting: Option<Sighting>,
    memory: Memory,
    /// Whether `memory` is known to belong to the site with its boot id.
    knows_site: bool,
    /// Whether a read has ever succeeded, which shows that the store's settings are right.
    has_connected: bool,
    has_skipped_check: bool,
    next_poll: Instant,
    clocks: ClockComparison,
}

impl Standby {
    /// Creates a standby for the cluster that is in `place` or has moved from there. Sends no request.
    pub fn new(place: Place, config: ProtocolConfig) -> Self {
        let (memory, next_poll) = (Memory::default(), Instant::now());
        Self {
            place,
            config,
            sighting: None,
            memory,
            knows_site: false,
            has_connected: false,
            has_skipped_check: false,
            next_poll,
            clocks: ClockComparison::default(),
        }
    }

    /// Starts from what the node has saved earlier.
    pub(crate) fn recall(&mut self, memory: Memory) {
        (self.memory, self.knows_site) = (memory, true);
    }

    /// Returns what the node has to save, also after a poll has failed.
    pub(crate) fn memory(&self) -> Memory {
        self.memory
    }

    /// Returns whether a poll was unable to check that the store has everything that the node remembers.
    pub(crate) fn has_skipped_check(&self) -> bool {
        self.has_skipped_check
    }

    /// Returns the fields about fitness in the descriptor that the last successful poll returned.
    pub(crate) fn fitness(&self) -> FitnessFields {
        self.sighting.as_ref().map(|seen| seen.stored.evidence.fitness.clone()).unwrap_or_default()
    }

    /// Returns the place where the descriptor was found last.
    pub(crate) fn place(&self) -> &Place {
        &self.place
    }

    /// Waits until the next poll is due, and reads the descriptor. Cancel-safe.
    ///
    /// # Errors
    /// After `Unavailable`, poll again. Other errors need an operator: those of [`Place::read_live`], and `Refused` if
    /// the store has been restored from an older copy.
    pub async fn poll(&mut self) -> Result<Observation, Error> {
        if self.next_poll > Instant::now() {
            sleep_until(self.next_poll).await;
        }
        self.next_poll = Instant::now() + self.config.poll_interval();
        let asked_at = self.config.wall.steady_millis();
        let found = match self.place.read_version().await {
            // A standby that has worked keeps running, for example while expired credentials are replaced.
            Err(error) if self.has_connected => {
                return Err(Error::new(ErrorKind::Unavailable, error.to_string()));
            }
            found => found?,
        };
        self.has_connected = true;
        let (place, stored) = self.place.follow_moves(found, &self.config.stores).await?;
        self.place = place;
        self.check_continuity(&stored)?;
        self.compare_clocks(&stored, asked_at);

        // The owner counts its lease from before it sent this version, and we count from after we received it.
        let now = self.config.wall.steady_millis();
        let earlier =
            self.sighting.take().filter(|seen| seen.stored.descriptor.is_same_version(&stored.descriptor));
        let since = earlier.map_or(now, |seen| seen.since);
        let unchanged_for = Duration::from_millis(now.saturating_sub(since));
        let remaining =
            required_wait(&stored.descriptor, &self.config.node.node).saturating_sub(unchanged_for);
        let claimable = remaining.is_zero();
        if !claimable && remaining < self.config.poll_interval() {
            self.next_poll = self.next_poll.min(Instant::now() + remaining);
        }
        let descriptor = Arc::new(stored.descriptor.clone());
        self.sighting = Some(Sighting { stored, since, claimable });
        Ok(Observation { place: self.place.clone(), descriptor, unchanged_for, claimable })
    }

    /// Claims the cluster, if the last poll found it claimable and the descriptor has not changed since.
    ///
    /// Returns `None` otherwise. If the future is dropped or fails, the claim may still be stored. It then expires after
    /// one lease.
    ///
    /// # Errors
    /// Fails if the store fails, or with `Invalid` if the lease is below [`min_lease`].
    pub async fn claim(&mut self) -> Result<Option<Claim>, Error> {
        check_lease(&self.config, &self.place)?;
        let Some(Sighting { stored: previous, .. }) = self.sighting.take_if(|seen| seen.claimable) else {
            return Ok(None);
        };
        let descriptor = Descriptor {
            epoch: previous.descriptor.epoch.saturating_add(1 + self.config.random.below(MAX_EPOCH_STEP)),
            owner: Some(self.config.node.clone()),
            reserved: None,
            ..previous.descriptor.successor(&self.config.random)
        };
        let sent_at = self.config.wall.steady_millis();
        let mut evidence = previous.evidence.clone();
        // These were about the former owner.
        (evidence.time, evidence.fitness.unfit) = (0, 0);
        let outcome =
            self.place.swap(Some(&previous), &descriptor, &evidence, self.place.brief_retry()).await?;
        let SwapOutcome::Written(tag) = outcome else { return Ok(None) };
        self.memory.revision = descriptor.revision;
        let stored = DescriptorVersion { descriptor, evidence, tag };
        let guard = Term::start(self.config.clone(), self.place.clone(), stored, sent_at);
        Ok(Some(Claim::new(guard, previous.descriptor, self.memory.mark)))
    }

    /// Updates the verdict on this node's clock.
    fn compare_clocks(&mut self, stored: &DescriptorVersion, asked_at: u64) {
        let (config, descriptor) = (&self.config, &stored.descriptor);
        let (answered_at, wall) = (config.wall.steady_millis(), config.wall.now_millis());
        let sample = ClockSample {
            revision: descriptor.revision,
            site_time: stored.evidence.time,
            asked_at,
            answered_at,
            wall,
        };
        let lease = descriptor.owner.as_ref().map_or(0, |owner| owner.lease_ms);
        let max_age = lease.saturating_add(millis(config.poll_interval())).saturating_mul(2);
        let (max_skew, known) = (millis(config.limits.max_clock_skew()), self.memory.clock_lead);
        // The node saves each change, so the jitter of the measurement must not count as one.
        let is_new = |lead: &i64| lead.signum() != known.signum() || lead.abs_diff(known) > max_age;
        self.memory.clock_lead =
            self.clocks.observe(sample, max_skew, max_age).filter(is_new).unwrap_or(known);
    }

    /// Refuses a descriptor that lacks something which this node has seen.
    fn check_continuity(&mut self, stored: &DescriptorVersion) -> Result<(), Error> {
        // A site that was restored has a new boot id, and a past of its own.
        if self.knows_site && self.memory.boot != stored.descriptor.boot {
            self.memory = Memory::default();
        }
        (self.memory.boot, self.knows_site) = (stored.descriptor.boot, true);
        self.has_skipped_check |= self.memory.is_too_old_to_check(&stored.descriptor, &stored.evidence);
        self.memory.observe(&stored.descriptor, &stored.evidence).map_err(|loss| {
            let message = format!(
                "{} was restored from an older copy or has lost objects, and may lack acknowledged writes: {loss}. \
                 To keep those writes, {RECOVERY_FROM_NODE} before that happened. To continue without them, stop \
                 all nodes, move their data directories away, and run `tidewire site init --from-copy`",
                self.place.location()
            );
            Error::new(ErrorKind::Refused, message)
        })
    }
}

/// Returns how long `descriptor` must stay unchanged before `node` may claim the cluster.
///
/// An owner with the same name gets its whole lease too, because it may be another process that is still running.
fn required_wait(descriptor: &Descriptor, node: &str) -> Duration {
    Duration::from_millis(match (&descriptor.owner, &descriptor.reserved) {
        (Some(owner), _) => owner.lease_ms,
        (None, Some(reservation)) if reservation.node != node => reservation.lease_ms,
        (None, _) => 0,
    })
}

/// Checks that the node's lease is long enough for the store of `place`.
pub(super) fn check_lease(config: &ProtocolConfig, place: &Place) -> Result<(), Error> {
    let minimum = min_lease(place.latency());
    if config.lease() >= minimum {
        return Ok(());
    }
    let message = format!(
        "a lease of {:?} cannot be renewed in time on the store {}; set site.lease to at least {minimum:?}",
        config.lease(),
        place.name()
    );
    Err(Error::new(ErrorKind::Invalid, message))
}
