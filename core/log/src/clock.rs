//! The hybrid logical clock of a cluster, with its durable ceiling.
//!
//! Readings follow the wall clock and never go back (Kulkarni et al., "Logical Physical Clocks", 2014). No reading
//! above the durable ceiling is given out, and a restart begins at the ceiling: so no reading is given out twice, and
//! no closed timestamp is broken by a wall clock that was set back. The first caller that finds little of it left
//! renews the ceiling, and only while the clock is used.
//!
//! A wall clock that nobody would agree with is doubted: then no local write is taken, and readings go on from what the
//! other clocks say.

mod judgement;
#[cfg(test)]
mod tests;
mod watch;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;

use self::judgement::{Doubt, FAR};
use self::watch::{ClockWatch, Look};
use crate::error::{Error, ErrorKind, MetaError};
use crate::id::{ClusterId, Hlc};

/// How far above the wall clock a new ceiling lies.
const CEILING_LEAD_MS: u64 = 2_000;
/// A ceiling nearer to the wall clock than this is renewed.
const CEILING_MARGIN_MS: u64 = 1_000;
/// While the clock is ahead of the wall, a ceiling nearer than this many readings is renewed.
const AHEAD_MARGIN: u64 = 1 << 15;
/// While the clock is ahead of the wall, a new ceiling lies this many readings (one millisecond) above the clock, so
/// that a crash loop adds milliseconds and not the whole lead.
const AHEAD_LEAD: u64 = 1 << 16;

/// Readings that an operator has confirmed are stored as such in steps of so much.
const ACCEPTED_STEP_MS: u64 = 3_600_000;

/// How long a write waits for the first peer that says what time it is.
const PEER_WAIT: Duration = Duration::from_secs(5);

/// Where the time of day comes from. One per cluster, so that a simulation can let clocks drift apart.
pub trait WallClock: Send + Sync + 'static {
    /// Milliseconds since 1970. May jump in either direction.
    fn now_millis(&self) -> u64;

    /// Milliseconds since any moment, by a clock that nobody sets and that goes on while the machine sleeps: a jump of the
    /// time of day shows against it. Without one, no jump is noticed.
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

/// Where the ceiling is kept. The metadata store implements it.
#[async_trait]
pub trait CeilingStore: Send + Sync + 'static {
    /// The stored ceiling, [`Hlc::ZERO`] if none was ever stored.
    async fn load(&self) -> Result<Hlc, MetaError>;

    /// Stores a ceiling; durable when it returns. Repeating it is harmless.
    async fn store(&self, ceiling: Hlc) -> Result<(), MetaError>;

    /// Up to where an operator has confirmed readings that are ahead; [`Hlc::ZERO`] if that never happened.
    async fn load_accepted(&self) -> Result<Hlc, MetaError> {
        Ok(Hlc::ZERO)
    }

    /// Stores that; durable when it returns. A store without it has the operator asked again after each start.
    async fn store_accepted(&self, _accepted: Hlc) -> Result<(), MetaError> {
        Ok(())
    }
}

/// The clock of a cluster: shared by all its trees.
pub struct HybridClock {
    wall: Arc<dyn WallClock>,
    store: Arc<dyn CeilingStore>,
    last: AtomicU64,
    ceiling: AtomicU64,
    renewing: tokio::sync::Mutex<()>,
    max_skew: Duration,
    watch: ClockWatch,
    /// An operator has confirmed this clock, and whatever peers have written.
    accepts: bool,
    /// Up to where it is stored that readings were confirmed.
    accepted: AtomicU64,
}

impl std::fmt::Debug for HybridClock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HybridClock").field("last", &self.last()).field("ceiling", &self.ceiling()).finish()
    }
}

impl HybridClock {
    /// Opens the clock at its stored ceiling.
    ///
    /// # Errors
    /// When the ceiling cannot be read.
    pub async fn open(
        wall: Arc<dyn WallClock>,
        store: Arc<dyn CeilingStore>,
        max_skew: Duration,
    ) -> Result<Self, Error> {
        let start = store.load().await?;
        let accepted = store.load_accepted().await?;
        let opened = Look { wall: wall.now_millis(), steady: wall.steady_millis(), last: start.millis() };
        Ok(Self {
            watch: ClockWatch::new(max_skew, opened, accepted.millis()),
            wall,
            store,
            last: AtomicU64::new(start.get()),
            ceiling: AtomicU64::new(start.get()),
            renewing: tokio::sync::Mutex::new(()),
            max_skew,
            accepts: false,
            accepted: AtomicU64::new(accepted.get()),
        })
    }

    /// The same clock, confirmed by an operator: it is believed as it is, until it jumps. Readings that were given out
    /// before are confirmed with it, and until the next start those of peers, however far ahead they are.
    ///
    /// # Errors
    /// When that cannot be stored.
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

    /// The last reading that was given out or observed.
    pub fn last(&self) -> Hlc {
        Hlc::new(self.last.load(Ordering::Acquire))
    }

    /// The highest reading that may be given out now.
    pub fn ceiling(&self) -> Hlc {
        Hlc::new(self.ceiling.load(Ordering::Acquire))
    }

    /// The wall clock, in milliseconds since 1970; while it is doubted, what other clocks say.
    pub fn wall_millis(&self) -> u64 {
        self.judged().0
    }

    /// The same, with why the wall clock is doubted. While it is believed and has moved little, no other clock is asked.
    fn judged(&self) -> (u64, Option<Doubt>) {
        let wall = self.wall.now_millis();
        if self.watch.is_near(wall) { (wall, None) } else { self.watch.look(self.look()) }
    }

    /// The moment by which readers are shown what has expired: the wall clock also after a long absence, in which no peer has
    /// confirmed it yet.
    pub fn shown_millis(&self) -> u64 {
        match self.judged() {
            (_, Some(Doubt::Away { .. })) => self.wall.now_millis(),
            (time, _) => time,
        }
    }

    /// Why the wall clock is doubted, if it is: the error of every write meanwhile.
    pub fn doubt(&self) -> Option<Error> {
        self.watch.look(self.look()).1.map(|doubt| {
            let said = format!(
                "{doubt}; no write is taken until it is right, or confirmed by a start with `tidewire serve --accept-clock`"
            );
            Error::new(ErrorKind::Unavailable, said)
        })
    }

    /// Takes over who the peers are: their clocks speak for or against the one here. None: they are not known yet.
    pub fn declare_peers(&self, peers: Option<&[ClusterId]>) {
        self.watch.declare_peers(peers);
    }

    /// Takes over what the clock of a peer says now, in milliseconds since 1970; 0: it does not know.
    pub fn hear(&self, peer: &ClusterId, millis: u64) {
        if millis > 0 {
            let now = self.look();
            self.watch.hear(peer, millis, now);
            self.watch.look(now);
        }
    }

    /// The time here as it is reported to peers, in milliseconds since 1970; 0 while a peer's clock or the readings here
    /// speak against it.
    pub fn reported_millis(&self) -> u64 {
        match self.judged() {
            (time, None) => time,
            // Clocks that were corrected at the same time confirm each other.
            (_, Some(Doubt::Away { .. } | Doubt::Jumped { .. })) => self.wall.now_millis(),
            (_, Some(_)) => 0,
        }
    }

    /// Makes sure that [`tick`](Self::tick) has room below the ceiling. Call it before each use, outside locks; it
    /// waits only when a ceiling has to be stored. Dropping it half way is harmless. Answers the wall clock as it was
    /// when this began, for [`tick_at`](Self::tick_at).
    ///
    /// # Errors
    /// `Unavailable` when nothing is left below the ceiling and a new one cannot be stored.
    pub async fn ready(&self) -> Result<u64, Error> {
        let wall = self.wall_millis();
        if self.due(wall).is_some() {
            self.renew().await?;
        }
        Ok(wall)
    }

    /// The same before a local write. After a long absence it waits a moment for the first peer.
    ///
    /// # Errors
    /// As [`ready`](Self::ready), and `Unavailable` while the wall clock is doubted.
    pub async fn ready_to_write(&self) -> Result<u64, Error> {
        let wall = self.ready().await?;
        if !self.watch.is_doubted() {
            return Ok(wall);
        }
        let heard = self.watch.heard();
        if let Some(Doubt::Away { .. }) = self.watch.look(self.look()).1 {
            let _silence = tokio::time::timeout(PEER_WAIT, heard).await;
        }
        match self.doubt() {
            Some(doubt) => Err(doubt),
            None => self.ready().await,
        }
    }

    async fn renew(&self) -> Result<(), Error> {
        // About once a second: small steps of the clock never add up to a jump.
        let (wall, _) = self.watch.look(self.look());
        let Some((_, room)) = self.due(wall) else { return Ok(()) };
        let guard = if room {
            match self.renewing.try_lock() {
                Ok(guard) => guard,
                Err(_) => return Ok(()),
            }
        } else {
            self.renewing.lock().await
        };
        let Some((target, room)) = self.due(self.wall_millis()) else { return Ok(()) };
        let stored = self.store_ceiling(target).await;
        if stored.is_ok() {
            self.ceiling.fetch_max(target.get(), Ordering::AcqRel);
        }
        drop(guard);
        match stored {
            Ok(()) => Ok(()),
            Err(error) if room => {
                tracing::warn!(%error, "clock ceiling not renewed, some room is left");
                Ok(())
            }
            Err(error) => Err(Error::new(
                ErrorKind::Unavailable,
                "the clock's ceiling cannot be stored, so no write is taken; check the disk of data_dir",
            )
            .with_source(error)),
        }
    }

    async fn store_ceiling(&self, target: Hlc) -> Result<(), MetaError> {
        let accepted = Hlc::new(self.accepted.load(Ordering::Acquire)).millis();
        if self.accepts && target.millis() > accepted.saturating_add(ACCEPTED_STEP_MS) {
            self.store_accepted(target).await?;
        }
        self.store.store(target).await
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

    /// Whether a reading can be given out below the ceiling.
    pub fn has_room(&self) -> bool {
        self.last() < self.ceiling()
    }

    /// A reading above every one given out or observed before.
    ///
    /// # Errors
    /// `Unavailable` when the ceiling is reached, which [`ready`](Self::ready) prevents.
    pub fn tick(&self) -> Result<Hlc, Error> {
        self.tick_at(self.wall_millis())
    }

    /// The same by a wall clock that was read a moment ago, in milliseconds since 1970: one look at it serves both
    /// [`ready`](Self::ready) and this, which is called under locks.
    ///
    /// # Errors
    /// As [`tick`](Self::tick).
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

    /// How far a remote reading is ahead of the wall, if that is more than this cluster accepts.
    pub fn excess_skew(&self, remote: Hlc) -> Option<Duration> {
        let now = self.wall_millis();
        let excess = self.excess(remote, now).filter(|_| !self.accepts)?;
        // What an operator has confirmed is followed by readings that are as far ahead.
        let (last, accepted) = (self.last(), self.watch.accepted());
        let is_confirmed = accepted > now && last.millis() <= accepted.saturating_add(FAR);
        if is_confirmed { self.excess(remote, now.max(last.millis())).map(|_| excess) } else { Some(excess) }
    }

    /// How far a reading is ahead of a time, if that is too far.
    fn excess(&self, reading: Hlc, millis: u64) -> Option<Duration> {
        let ahead = Duration::from_millis(reading.millis().saturating_sub(millis));
        (ahead > self.max_skew).then_some(ahead)
    }

    /// Merges a remote reading: later ones are larger. Check [`excess_skew`](Self::excess_skew) first.
    pub fn observe(&self, remote: Hlc) {
        self.last.fetch_max(remote.get(), Ordering::AcqRel);
    }

    /// Stores the exact reading, so that the next start continues from it. Only when nothing ticks any more.
    ///
    /// # Errors
    /// When the store fails; the next start then begins at the ceiling, which is safe.
    pub async fn close(&self) -> Result<(), Error> {
        let guard = self.renewing.lock().await;
        let last = self.last();
        self.ceiling.store(last.get(), Ordering::Release);
        self.store.store(last).await?;
        drop(guard);
        Ok(())
    }
}
