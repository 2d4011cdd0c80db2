//! [`TopicWatch`]: audits the topic while a sink runs. [`SharedMarks`]: the marks that the run provides for that.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::SinkError;
use tidewire_core::id::Version;
use tidewire_core::tasks::{Begun, Tasks};
use tokio::time::{Instant, sleep_until};

use super::audit::{AuditFailure, TopicAudit};
use super::marks::{Mark, Marks, checksum};
use super::reader::{CallerHandle, TopicReader};
use crate::config::KafkaConfig;
use crate::delivery_tracker::DeliveryTracker;
use crate::faults;
use crate::run::KafkaRun;
use crate::sent_versions::SentVersions;

/// How often the watch sees whether an audit is due. Each audit starts a client, so this is also the shortest pause.
const TICK: Duration = Duration::from_secs(1);

/// The marks of a run, with the versions from which they are made.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedMarks(Arc<Mutex<(SentVersions, Marks)>>);

impl SharedMarks {
    /// Notes that the messages of a change end before this number.
    pub(crate) fn end(&self, number: u64, version: Version) {
        self.0.lock().0.end(number, version);
    }

    /// Returns the version of a message.
    pub(crate) fn of(&self, number: u64) -> Option<Version> {
        self.0.lock().0.of(number)
    }

    /// Uses the marks, after adding the messages that have arrived since the last call.
    pub(crate) fn with<T>(&self, tracker: &DeliveryTracker, action: impl FnOnce(&mut Marks) -> T) -> T {
        let (versions, marks) = &mut *self.0.lock();
        for arrival in tracker.take_arrivals() {
            let (checksum, number) = (versions.of(arrival.number).map(checksum), Some(arrival.number));
            marks.add(Mark { partition: arrival.partition, offset: arrival.offset, checksum, number });
        }
        action(marks)
    }

    /// Releases the versions that neither a mark nor the newest message can need any more.
    pub(crate) fn trim(&self, tracker: &DeliveryTracker) {
        let (Ok(arrived), Some(newest)) = (tracker.look(), tracker.newest()) else { return };
        self.with(tracker, |_| ());
        self.0.lock().0.forget_below(arrived.prefix.min(newest.number));
    }
}

/// An audit that is running, and the token that keeps it going.
type RunningAudit = (Begun<Result<(), AuditFailure>>, Arc<()>);

/// The periodic audit of one run.
pub(crate) struct TopicWatch {
    config: KafkaConfig,
    topic: Arc<str>,
    tasks: Tasks,
    tracker: Arc<DeliveryTracker>,
    marks: SharedMarks,
    audit: Arc<Mutex<TopicAudit>>,
    next_tick: Instant,
    next_audit: Instant,
    running: Option<RunningAudit>,
}

impl TopicWatch {
    pub(crate) fn new(run: &KafkaRun, audit: Arc<Mutex<TopicAudit>>) -> Self {
        let now = Instant::now();
        Self {
            config: run.config.clone(),
            topic: run.topic.clone(),
            tasks: run.ctx.tasks.clone(),
            tracker: run.progress.clone(),
            marks: run.sent.clone(),
            audit,
            next_tick: now + TICK,
            next_audit: now + run.config.partition_check.get(),
            running: None,
        }
    }

    /// Runs a call of the sink, unless an audit fails first. Audits start only during such calls.
    pub(crate) async fn during<T>(
        watch: Option<&mut Self>,
        call: impl Future<Output = Result<T, SinkError>>,
    ) -> Result<T, SinkError> {
        let Some(watch) = watch else { return call.await };
        tokio::select! { biased;
            error = watch.failure() => Err(error),
            result = call => result,
        }
    }

    /// Completes when an audit has found a loss, or cannot rule one out. Cancel-safe.
    async fn failure(&mut self) -> SinkError {
        loop {
            if let Some((running, _)) = &mut self.running {
                let result = running.await;
                let now = Instant::now();
                (self.running, self.next_tick) = (None, now + TICK);
                self.next_audit = now + self.config.partition_check.get();
                match result {
                    Ok(Ok(())) => {}
                    Ok(Err(AuditFailure::Finding(error))) => return error,
                    // The marks stay. If the brokers remain unavailable, the next message or run reports that.
                    Ok(Err(AuditFailure::Unanswered(error))) => {
                        tracing::debug!(%error, "the topic was not checked")
                    }
                    Err(error) => tracing::debug!(%error, "the topic was not checked"),
                }
            }
            // A busy sink polls this only once per call, which a new timer would not notice.
            if Instant::now() < self.next_tick {
                sleep_until(self.next_tick).await;
            }
            self.next_tick = Instant::now() + TICK;
            if self.tracker.take_doubt() || Instant::now() >= self.next_audit {
                self.begin_audit();
            }
        }
    }

    fn begin_audit(&mut self) {
        let due = self.marks.with(&self.tracker, |marks| marks.all());
        if due.is_empty() {
            return;
        }
        let (config, topic, tracker) = (self.config.clone(), self.topic.clone(), self.tracker.clone());
        let (marks, shared) = (self.marks.clone(), self.audit.clone());
        let (token, caller) = CallerHandle::new();
        let work = move || {
            let reader = TopicReader::sampling(&config, &topic, &caller).map_err(AuditFailure::Unanswered)?;
            if reader.leaders().is_ok_and(|leaders| leaders.partitions.is_empty()) {
                // The next run gives brokers that are starting up time to find it.
                return Err(AuditFailure::Finding(faults::missing(&topic)));
            }
            let mut audit = shared.lock().clone();
            audit.run(&reader, &due)?;
            *shared.lock() = audit;
            marks.with(&tracker, |marks| marks.confirm(&due));
            Ok(())
        };
        self.running = Some((self.tasks.begin_blocking(work), token));
    }
}
