//! The hybrid logical clock of a site, and its durable ceiling.
//!
//! Readings follow the wall clock and never decrease (Kulkarni et al., "Logical Physical Clocks", 2014). The clock
//! never issues a reading above a durably stored ceiling, and resumes from that ceiling after a restart. As a result,
//! no reading is issued twice, and setting the wall clock back cannot violate a closed timestamp. The first caller that
//! finds the clock near the ceiling renews it, so an unused clock does no I/O.
//!
//! If other clocks contradict the wall clock, it is *distrusted*. Local writes are then rejected, and readings follow
//! the other clocks.

mod downtime;
mod idle;
mod judgement;
mod renewal;
#[cfg(test)]
mod tests;
mod watch;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;

use self::downtime::DowntimeGuard;
use self::idle::{IDLE_EXTENSION_MS, WriteActivity, load_ceiling};
use self::judgement::{Doubt, FAR};
use self::renewal::{PendingRenewal, unstored_ceiling};
use self::watch::{ClockWatch, Look};
use crate::error::{Error, ErrorKind, MetaError};
use crate::id::{ClusterId, Hlc};
use crate::limits::Limits;

/// The distance between the wall clock and a new ceiling.
const CEILING_LEAD_MS: u64 = 2_000;
/// A ceiling nearer to the wall clock than this is renewed.
const CEILING_MARGIN_MS: u64 = 1_000;
/// While the clock is ahead of the wall, a ceiling nearer than this many readings is renewed.
const AHEAD_MARGIN: u64 = 1 << 15;
/// While the clock is ahead of the wall, a new ceiling lies this many readings (one millisecond) above the clock, so
/// that a crash loop adds milliseconds and not the whole lead.
const AHEAD_LEAD: u64 = 1 << 16;

/// The granularity with which operator-confirmed readings are stored.
const ACCEPTED_STEP_MS: u64 = 3_600_000;

/// The time that a write waits for the first peer to report its clock.
const PEER_WAIT: Duration = Duration::from_secs(5);

/// A source of wall-clock time. Each site has its own, so that a simulation can let clocks drift apart.
pub trait WallClock: Send + Sync + 'static {
    /// Returns the milliseconds since the Unix epoch. The value may jump in either direction.
    fn now_millis(&self) -> u64;

    /// Returns the milliseconds since an arbitrary instant, from a monotonic clock that keeps running during suspend.
    ///
    /// This is used to detect jumps of the wall clock. The default returns the wall clock, so no jump is detected.
    fn steady_millis(&self) -> u64 {
        self.now_millis()
    }
}

/// The wall clock of the machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl WallClock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "this is the one place that reads the machine's clock")]
    fn now_millis(&self) -> u64 {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        since.map_or(0, |duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
    }

    fn steady_millis(&self) -> u64 {
        #[cfg(target_os = "linux")]
        const STEADY: rustix::time::ClockId = rustix::time::ClockId::Boottime;
        #[cfg(not(target_os = "linux"))]
        const STEADY: rustix::time::ClockId = rustix::time::ClockId::Monotonic;
        let now = rustix::time::clock_gettime(STEADY);
        now.tv_sec.unsigned_abs() * 1_000 + now.tv_nsec.unsigned_abs() / 1_000_000
    }
}

/// Durable storage for the clock's ceiling, normally backed by the metadata store.
#[async_trait]
pub trait CeilingStore: Send + Sync + 'static {
    /// Returns the stored ceiling, or [`Hlc::ZERO`] if none has been stored.
    async fn load(&self) -> Result<Hlc, MetaError>;

    /// Stores the ceiling durably. Must be idempotent.
    async fn store(&self, ceiling: Hlc) -> Result<(), MetaError>;

    /// Like [`store`](Self::store), for the more distant ceiling of a site without writes. Returns `false`, and stores
    /// nothing, if the store does not support such ceilings. That is the default.
    async fn store_idle(&self, _ceiling: Hlc) -> Result<bool, MetaError> {
        Ok(false)
    }

    /// Returns the last ceiling that [`store_idle`](Self::store_idle) has stored, or [`Hlc::ZERO`] if there is none.
    async fn load_idle(&self) -> Result<Hlc, MetaError> {
        Ok(Hlc::ZERO)
    }

    /// Returns the highest reading that an operator has confirmed, or [`Hlc::ZERO`] if there is none.
    async fn load_accepted(&self) -> Result<Hlc, MetaError> {
        Ok(Hlc::ZERO)
    }

    /// Durably stores the highest confirmed reading. The default stores nothing, so the operator has to confirm the
    /// clock again after each start.
    async fn store_accepted(&self, _accepted: Hlc) -> Result<(), MetaError> {
        Ok(())
    }
}

/// The hybrid logical clock of a site, shared by all of its trees.
pub struct HybridClock {
    wall: Arc<dyn WallClock>,
    store: Arc<dyn CeilingStore>,
    last: AtomicU64,
    ceiling: AtomicU64,
    renewing: tokio::sync::Mutex<()>,
    /// The renewal that has begun and has not succeeded yet.
    pending: parking_lot::Mutex<Option<PendingRenewal>>,
    watch: ClockWatch,
    activity: WriteActivity,
    downtime: DowntimeGuard,
    /// Whether an operator has confirmed this clock and all timestamps written by peers.
    accepts: bool,
    /// The highest confirmed reading that has been stored.
    accepted: AtomicU64,
    opened_at: tokio::time::Instant,
}

impl std::fmt::Debug for HybridClock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HybridClock").field("last", &self.last()).field("ceiling", &self.ceiling()).finish()
    }
}

impl HybridClock {
    /// Opens the clock, starting at its stored ceiling. After the crash of an idle site, this waits up to 10 seconds.
    ///
    /// # Errors
    /// Fails if the ceiling cannot be read.
    pub async fn open(
        wall: Arc<dyn WallClock>,
        store: Arc<dyn CeilingStore>,
        max_skew: Duration,
    ) -> Result<Self, Error> {
        let start = load_ceiling(store.as_ref(), wall.as_ref()).await?;
        let accepted = store.load_accepted().await?;
        let opened = Look { wall: wall.now_millis(), steady: wall.steady_millis(), last: start.millis() };
        Ok(Self {
            watch: ClockWatch::new(max_skew, opened, accepted.millis()),
            wall,
            store,
            last: AtomicU64::new(start.get()),
            ceiling: AtomicU64::new(start.get()),
            renewing: tokio::sync::Mutex::new(()),
            pending: parking_lot::Mutex::default(),
            activity: WriteActivity::new(),
            downtime: DowntimeGuard::default(),
            accepts: false,
            accepted: AtomicU64::new(accepted.get()),
            opened_at: tokio::time::Instant::now(),
        })
    }

    /// Returns when the clock was opened. All trees of the site count the pulses of their links from then.
    pub fn opened_at(&self) -> tokio::time::Instant {
        self.opened_at
    }

    /// Marks the clock as confirmed by an operator, so that it is trusted until it jumps.
    ///
    /// This also confirms all earlier readings and, until the next start, the readings of peers, however far ahead they
    /// are.
    ///
    /// # Errors
    /// Fails if the confirmation cannot be stored.
    pub async fn accepting(self) -> Result<Self, Error> {
        let now = self.look();
        self.watch.confirm(now);
        self.store_accepted(self.last().max(Hlc::from_millis(now.wall))).await?;
        Ok(Self { accepts: true, ..self })
    }

    async fn store_accepted(&self, accepted: Hlc) -> Result<(), MetaError> {
        self.store.store_accepted(accepted).await?;
        self.accepted.store(accepted.get(), Ordering::Release);
        Ok(())
    }

    fn look(&self) -> Look {
        Look { wall: self.wall.now_millis(), steady: self.wall.steady_millis(), last: self.last().millis() }
    }

    /// Returns the highest reading that has been issued or observed.
    pub fn last(&self) -> Hlc {
        Hlc::new(self.last.load(Ordering::Acquire))
    }

    /// Returns the highest reading that may currently be issued.
    pub fn ceiling(&self) -> Hlc {
        Hlc::new(self.ceiling.load(Ordering::Acquire))
    }

    /// Returns the wall-clock time in milliseconds since the Unix epoch. While the wall clock is distrusted, returns an
    /// estimate from other clocks.
    pub fn wall_millis(&self) -> u64 {
        self.judged().0
    }

    /// Returns the time and, if the wall clock is distrusted, the reason. Skips the other clocks while the wall clock
    /// is trusted and has moved little.
    fn judged(&self) -> (u64, Option<Doubt>) {
        let wall = self.wall.now_millis();
        if self.watch.is_near(wall) { (wall, None) } else { self.watch.look(self.look()) }
    }

    /// Returns the time that decides which values readers see as expired.
    ///
    /// Unlike [`wall_millis`](Self::wall_millis), this uses the wall clock after a long downtime even if no peer has
    /// confirmed it yet.
    pub fn shown_millis(&self) -> u64 {
        match self.judged() {
            (_, Some(Doubt::Away { .. })) => self.wall.now_millis(),
            (time, _) => time,
        }
    }

    /// Returns the error that writes fail with while the wall clock is distrusted, or `None` if it is trusted.
    pub fn doubt(&self) -> Option<Error> {
        self.watch.look(self.look()).1.map(|doubt| {
            let said = format!(
                "{doubt}; writes are rejected until the clock is corrected, or confirmed by restarting with \
                 `tidewire serve --accept-clock`"
            );
            Error::new(ErrorKind::Unavailable, said).needing_operator()
        })
    }

    /// Sets the peers whose clocks are compared with the local one. `None` means that the peers are not known yet.
    pub fn declare_peers(&self, peers: Option<&[ClusterId]>) {
        self.watch.declare_peers(peers);
    }

    /// Lets a site write after a downtime of up to `longest` without a peer's confirmation. Zero restores the usual rule.
    pub fn allow_downtime(&self, longest: Duration) {
        self.watch.allow_downtime(longest, self.look());
    }

    /// Records whether the clock of a standby agrees with the site's time. While one does, a jump of the wall clock is
    /// distrusted, even without peers.
    pub fn set_standby_agrees(&self, agrees: bool) {
        self.watch.set_standby_agrees(agrees);
    }

    /// Records the current time of a peer, in milliseconds since the Unix epoch. Zero means unknown and is ignored.
    pub fn hear(&self, peer: &ClusterId, millis: u64) {
        if millis > 0 {
            let now = self.look();
            self.note_reached(millis);
            self.watch.hear(peer, millis, now);
            self.watch.look(now);
        }
    }

    /// Returns the time to report to peers, in milliseconds since the Unix epoch. Returns 0 while a peer's clock or
    /// earlier local readings contradict the wall clock.
    pub fn reported_millis(&self) -> u64 {
        match self.judged() {
            (time, None) => time,
            // Clocks that were corrected at the same time confirm each other.
            (_, Some(Doubt::Away { .. } | Doubt::Jumped { .. })) => self.wall.now_millis(),
            (_, Some(_)) => 0,
        }
    }

    /// Renews the ceiling if necessary, so that [`tick`](Self::tick) can issue a reading.
    ///
    /// Call this before each tick, without holding locks. It waits only if a ceiling has to be stored, and is
    /// cancel-safe. Returns the wall-clock time at the start of the call, for [`tick_at`](Self::tick_at).
    ///
    /// # Errors
    /// Returns `Unavailable` if the ceiling has been reached and a new one cannot be stored.
    pub async fn ready(&self) -> Result<u64, Error> {
        let wall = self.reading_millis(self.wall_millis());
        if self.due(wall).is_some() {
            self.renew().await?;
        }
        Ok(wall)
    }

    /// Prepares the clock for a local write, like [`ready`](Self::ready). After a long downtime, it also waits briefly
    /// for the first peer to report its time.
    ///
    /// # Errors
    /// Fails like [`ready`](Self::ready), and with `Unavailable` while the wall clock is distrusted, or if the ceiling is
    /// not stored within the commit deadline.
    pub async fn ready_to_write(&self, limits: &Limits) -> Result<u64, Error> {
        self.activity.note_write();
        if self.watch.is_doubted() {
            Box::pin(self.await_objection()).await;
        }
        let wall = self.wall_millis();
        self.release_readings(wall);
        let wall = self.reading_millis(wall);
        if self.due(wall).is_none() && !self.watch.is_doubted() {
            return Ok(wall);
        }
        // Boxed, so that the future of every other write stays small.
        Box::pin(self.prepare_write(limits.commit_deadline())).await
    }

    /// Gives a peer the time to contradict the clock after an allowed downtime. No reading may follow the clock before that.
    async fn await_objection(&self) {
        let heard = self.watch.heard();
        let wait = self.watch.peer_wait(self.look());
        if !wait.is_zero() && self.watch.look(self.look()).1.is_none() {
            let _silence = tokio::time::timeout(wait, heard).await;
        }
    }

    /// Renews the ceiling for a local write, and checks a distrusted wall clock again.
    async fn prepare_write(&self, deadline: Duration) -> Result<u64, Error> {
        let wall = self.ready_within(deadline).await?;
        if !self.watch.is_doubted() {
            return Ok(wall);
        }
        let heard = self.watch.heard();
        if let Some(Doubt::Away { .. }) = self.watch.look(self.look()).1 {
            let _silence = tokio::time::timeout(PEER_WAIT, heard).await;
        }
        match self.doubt() {
            Some(doubt) => Err(doubt),
            None => self.ready_within(deadline).await,
        }
    }

    async fn renew(&self) -> Result<(), Error> {
        // This runs at least every few seconds, so small steps of the clock never add up to a jump.
        let (wall, _) = self.watch.look(self.look());
        let Some((_, room)) = self.due(self.reading_millis(wall)) else { return Ok(()) };
        let guard = if room {
            match self.renewing.try_lock() {
                Ok(guard) => guard,
                Err(_) => return Ok(()),
            }
        } else {
            self.renewing.lock().await
        };
        let Some((target, room)) = self.due(self.reading_millis(self.wall_millis())) else { return Ok(()) };
        self.begin_renewal();
        let stored = self.store_ceiling(target).await.map(|ceiling| {
            self.ceiling.fetch_max(ceiling.get(), Ordering::AcqRel);
        });
        self.end_renewal(&stored);
        drop(guard);
        match stored {
            Ok(()) => Ok(()),
            Err(error) if room => {
                tracing::warn!(%error, "cannot renew the clock ceiling; the current one is still usable");
                Ok(())
            }
            Err(error) => Err(unstored_ceiling(error)),
        }
    }

    /// Stores `target`, or a higher ceiling if the site is idle. Returns the ceiling that was stored.
    async fn store_ceiling(&self, target: Hlc) -> Result<Hlc, MetaError> {
        let accepted = Hlc::new(self.accepted.load(Ordering::Acquire)).millis();
        if self.accepts && target.millis() > accepted.saturating_add(ACCEPTED_STEP_MS) {
            self.store_accepted(target).await?;
        }
        // A clock that is ahead of the wall must not get further ahead with each crash.
        if self.activity.check_idle() && self.last().millis() <= self.wall_millis() {
            let distant = Hlc::from_millis(target.millis() + IDLE_EXTENSION_MS);
            if self.store.store_idle(distant).await? {
                return Ok(distant);
            }
        }
        self.store.store(target).await.map(|()| target)
    }

    /// The next ceiling if one is due, and whether there is room below the present one.
    fn due(&self, wall: u64) -> Option<(Hlc, bool)> {
        let last = self.last();
        let ceiling = self.ceiling();
        if last.millis() > wall {
            let near = last.get().saturating_add(AHEAD_MARGIN) >= ceiling.get();
            near.then(|| (Hlc::new(last.get().saturating_add(AHEAD_LEAD)), last < ceiling))
        } else {
            let near = Hlc::from_millis(wall.saturating_add(CEILING_MARGIN_MS)) > ceiling;
            near.then(|| (Hlc::from_millis(wall + CEILING_LEAD_MS), Hlc::from_millis(wall) < ceiling))
        }
    }

    /// Returns `true` if another reading can be issued without exceeding the ceiling.
    pub fn has_room(&self) -> bool {
        self.last() < self.ceiling()
    }

    /// Issues a reading that is higher than every reading issued or observed before.
    ///
    /// # Errors
    /// Returns `Unavailable` if the ceiling has been reached. Call [`ready`](Self::ready) first to prevent this.
    pub fn tick(&self) -> Result<Hlc, Error> {
        self.tick_at(self.reading_millis(self.wall_millis()))
    }

    /// Issues a reading like [`tick`](Self::tick), using the wall-clock time that [`ready`](Self::ready) returned. This
    /// avoids reading the wall clock again while locks are held.
    ///
    /// # Errors
    /// Fails like [`tick`](Self::tick).
    pub fn tick_at(&self, wall_millis: u64) -> Result<Hlc, Error> {
        let wall = Hlc::from_millis(wall_millis).get();
        let mut last = self.last.load(Ordering::Acquire);
        loop {
            let ceiling = self.ceiling.load(Ordering::Acquire);
            let following = last.saturating_add(1);
            let wanted = if wall > last && wall <= ceiling { wall } else { following };
            if wanted > ceiling {
                return Err(Error::new(
                    ErrorKind::Unavailable,
                    "the clock has reached its durable ceiling; retry the write",
                ));
            }
            match self.last.compare_exchange_weak(last, wanted, Ordering::AcqRel, Ordering::Acquire) {
                Ok(_) => return Ok(Hlc::new(wanted)),
                Err(now) => last = now,
            }
        }
    }

    /// Changes the skew that this site accepts.
    pub fn set_max_skew(&self, max_skew: Duration) {
        self.watch.set_max_skew(max_skew);
    }

    /// Returns how far `remote` is ahead of the wall clock, if that exceeds the skew that this site accepts.
    pub fn excess_skew(&self, remote: Hlc) -> Option<Duration> {
        let now = self.wall_millis();
        let excess = self.excess(remote, now).filter(|_| !self.accepts)?;
        // After an operator has confirmed readings that are ahead, later readings are ahead by the same amount.
        let (last, accepted) = (self.last(), self.watch.accepted());
        let is_confirmed = accepted > now && last.millis() <= accepted.saturating_add(FAR);
        if is_confirmed { self.excess(remote, now.max(last.millis())).map(|_| excess) } else { Some(excess) }
    }

    /// How far a reading is ahead of a time, if that is too far.
    fn excess(&self, reading: Hlc, millis: u64) -> Option<Duration> {
        let ahead = Duration::from_millis(reading.millis().saturating_sub(millis));
        (ahead > Duration::from_millis(self.watch.max_skew())).then_some(ahead)
    }

    /// Merges a remote reading, so that all later readings are higher. Check [`excess_skew`](Self::excess_skew) first.
    pub fn observe(&self, remote: Hlc) {
        self.activity.note_write();
        self.last.fetch_max(remote.get(), Ordering::AcqRel);
    }

    /// Stores the last reading as the ceiling, so that the next start resumes exactly there. Call this only after the
    /// last tick.
    ///
    /// # Errors
    /// Fails if the store fails. The next start then resumes from the previous ceiling, which is safe.
    pub async fn close(&self) -> Result<(), Error> {
        let guard = self.renewing.lock().await;
        let last = self.last();
        self.ceiling.store(last.get(), Ordering::Release);
        self.store.store(last).await?;
        drop(guard);
        Ok(())
    }
}
