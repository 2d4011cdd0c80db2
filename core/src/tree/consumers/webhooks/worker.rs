//! [`WebhookWorker`]: the built-in worker of a webhook consumer. It runs on the home, and only while there is work.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, sleep_until};

use super::addresses::WebhookUrl;
use super::service::{WebhookReply, WebhookService, WebhookWake};
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::logging::{RetryLog, log_at, redacted};
use crate::tree::consumers::claims::MAX_FAILURES;
use crate::tree::consumers::handle::{Consumer, ConsumerStream};
use crate::tree::consumers::homes::MEETING_POLL;
use crate::tree::consumers::pending::{IN_A_ROW, Next};
use crate::tree::consumers::records::ConsumerRecord;
use crate::tree::consumers::settling::shortened;
use crate::tree::streams::{StreamPosition, write};

/// The name under which a receiver holds the lease.
const WORKER: &str = "webhook";
/// The number of pending streams in one wake. The next wake continues with the others.
const STREAMS_PER_WAKE: usize = 1_000;
/// The number of streams that one write acknowledges.
const STREAMS_PER_WRITE: usize = 100;
/// How long a receiver may take to respond, unless its lease lasts longer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay after a storage error, and before a wake is repeated that was released without any progress.
const REPEAT_DELAY: Duration = Duration::from_secs(1);
/// The longest retry delay, with its jitter. A stored time that is further away comes from a wrong clock.
const MAX_DELAY_MILLIS: u64 = 72_000;

/// The state of a consumer's worker on this site.
#[derive(Debug, Default)]
pub(in crate::tree::consumers) struct WebhookTask {
    is_running: bool,
    /// The number of consecutive steps that could not read or write the tree, and the latest error.
    storage_errors: (u32, String),
    storage_retries: RetryLog,
    call_retries: RetryLog,
}

/// What the worker does after a step.
enum NextStep {
    Now,
    /// Continue after this time, or when the consumer changes.
    After(Duration),
    Exit,
}

impl Consumer {
    /// Fails for a webhook consumer, whose only worker is built in.
    pub(in crate::tree::consumers) fn check_accepts_workers(
        &self,
        record: &ConsumerRecord,
    ) -> Result<(), Error> {
        if record.is_webhook() {
            let message = format!(
                "consumer {:?} is a webhook, so workers cannot claim it; use another name",
                self.name
            );
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        Ok(())
    }

    /// Starts the worker of a webhook consumer if it has work and is not running.
    pub(in crate::tree::consumers) fn start_webhook(&self, record: &ConsumerRecord) {
        if self.tree.0.consumers.webhooks.lock().is_none()
            || self.is_idle(record)
            || std::mem::replace(&mut self.slot.webhook.lock().is_running, true)
        {
            return;
        }
        let worker = WebhookWorker { consumer: self.clone(), previous: None };
        let name = format!("webhook {} of {}", self.name, self.tree());
        self.tree.0.tasks.spawn_until_stopped(name, worker.run());
    }

    /// Returns why a webhook of this site delivers nothing, once that is more than a brief failure.
    pub(in crate::tree::consumers) fn webhook_problem(&self, record: &ConsumerRecord) -> Option<String> {
        if !record.is_webhook() || !record.paused.is_empty() {
            return None;
        }
        if self.tree.0.consumers.webhooks.lock().is_none() {
            return (!self.is_idle(record))
                .then(|| "this site runs no HTTP server, which would send it".to_owned());
        }
        let storage_errors = self.slot.webhook.lock().storage_errors.clone();
        let causes = [storage_errors, (record.webhook_failures, record.webhook_error.clone())];
        let (count, error) = causes.into_iter().find(|(count, _)| *count >= MAX_FAILURES)?;
        Some(format!("{error} ({count} attempts)"))
    }
}

struct WebhookWorker {
    consumer: Consumer,
    /// The time of the previous wake, and its first stream.
    previous: Option<(Instant, ConsumerStream)>,
}

impl WebhookWorker {
    async fn run(mut self) {
        let slot = self.consumer.slot.clone();
        let mut moved = slot.moved.follow();
        loop {
            let seen = moved.get_and_mark_seen();
            self.consumer = self.consumer.current();
            let next = match Box::pin(self.step()).await {
                Ok(next) => next,
                // An operator or a callback has ended the lease.
                Err(error) if error.detail() == Some(ErrorDetail::Fenced) => NextStep::Now,
                Err(error) => {
                    self.note_storage_error(&error);
                    sleep(REPEAT_DELAY).await;
                    continue;
                }
            };
            slot.webhook.lock().storage_errors = Default::default();
            match next {
                NextStep::Now => tokio::task::yield_now().await,
                NextStep::After(delay) => _ = tokio::time::timeout(delay, moved.changed()).await,
                NextStep::Exit => {
                    // An item that arrived during the step found this worker running, and started no other.
                    let mut task = slot.webhook.lock();
                    if moved.peek() == seen {
                        task.is_running = false;
                        return;
                    }
                }
            }
        }
    }

    fn note_storage_error(&self, error: &Error) {
        let mut task = self.consumer.slot.webhook.lock();
        if task.storage_errors.0 == 0 {
            task.storage_retries.succeeded();
        }
        log_at!(
            task.storage_retries.failed(), consumer = %self.consumer.name, error = redacted(error),
            "could not update a webhook consumer; will retry"
        );
        task.storage_errors = (task.storage_errors.0.saturating_add(1), error.to_string());
    }

    async fn step(&mut self) -> Result<NextStep, Error> {
        let consumer = &self.consumer;
        let service = consumer.tree.0.consumers.webhooks.lock().clone();
        let (Some(service), Ok((mut record, bytes))) = (service, consumer.own_record()) else {
            return Ok(NextStep::Exit);
        };
        if !record.is_webhook() || !record.paused.is_empty() {
            return Ok(NextStep::Exit);
        }
        consumer.tree.stream_admin().check_knows_heirs()?;
        if !record.holder.is_empty() && consumer.is_alive(&record) {
            return Ok(NextStep::After(self.lease_left(record.epoch)));
        }
        if !record.is_anchored {
            consumer.anchor().await?;
            return Ok(NextStep::Now);
        }
        consumer.look_through(&record).await?;
        let now = consumer.tree.0.clock.shown_millis();
        let next = consumer.next(&record, None)?;
        let has_item = matches!(next, Next::Item(_));
        if let Next::Item(found) = next
            && consumer.item_without_rivals(&record, found, None)?.is_none()
        {
            return Ok(NextStep::After(MEETING_POLL));
        }
        if !has_item {
            if record.holder.is_empty() && record.webhook_failures == 0 {
                return Ok(NextStep::Exit);
            }
            record.release(now);
            record.clear_webhook_failures();
            self.store(&record, bytes).await?;
        } else if !record.holder.is_empty() {
            self.fail(
                &service,
                (record, bytes),
                "the lease expired before the receiver reported that it is done",
            )
            .await?;
        } else if let left @ 1..=MAX_DELAY_MILLIS = record.webhook_retry_ms.saturating_sub(now) {
            return Ok(NextStep::After(Duration::from_millis(left)));
        } else if let Some(due) = self.repetition_time(&record)? {
            return Ok(NextStep::After(due.saturating_duration_since(Instant::now())));
        } else {
            // The lease is written only if the record is unchanged after this wait, so the checked URL is the current one.
            match service.admit(&record.webhook_url).await {
                Ok((url, _permit)) => Box::pin(self.wake(&service, &url, (record, bytes))).await?,
                Err(refusal) => self.fail(&service, (record, bytes), &refusal).await?,
            }
        }
        Ok(NextStep::Now)
    }

    /// Returns the time of the next wake if the receiver has just released its lease without processing anything.
    fn repetition_time(&self, record: &ConsumerRecord) -> Result<Option<Instant>, Error> {
        let Some((sent, before)) = &self.previous else { return Ok(None) };
        let now = self.consumer.progress(record, &before.path, before.is_named)?;
        let has_progress = now.acknowledged != before.acknowledged
            || !self.consumer.tree.0.consumers.activity.is_tracked(&self.consumer.name);
        Ok((!has_progress && sent.elapsed() < REPEAT_DELAY).then(|| *sent + REPEAT_DELAY))
    }

    /// Takes the lease, calls the receiver and stores the outcome.
    async fn wake(
        &mut self,
        service: &WebhookService,
        url: &WebhookUrl,
        (mut record, bytes): (ConsumerRecord, Bytes),
    ) -> Result<(), Error> {
        let (consumer, streams) = (&self.consumer, self.streams(&record)?);
        let Some(first) = streams.first().filter(|first| first.is_pending) else { return Ok(()) };
        record.lease(WORKER, consumer.least_epoch());
        if !self.store(&record, bytes).await? {
            return Ok(());
        }
        consumer.lives(&record);
        self.previous = Some((Instant::now(), first.clone()));
        let wake = WebhookWake {
            tree: consumer.tree().to_owned(),
            consumer: consumer.name.to_string(),
            epoch: record.epoch,
            streams,
            has_default_root: record.has_default_root,
            sent_ms: consumer.tree.0.clock.shown_millis(),
        };
        consumer.tree.0.consumers.gauges.webhook_requests.inc();
        let reply = tokio::select! {
            biased;
            reply = service.sender.send(url, &wake) => reply,
            () = self.timeout(wake.epoch) => Err(format!("{} did not respond in time", url.origin())),
        };
        match reply {
            Ok(WebhookReply::Done) => self.acknowledge(&wake).await,
            Ok(WebhookReply::Accepted) => consumer.acknowledge(wake.epoch, &[], false).await.map(drop),
            Err(reason) => self.fail(service, consumer.held(wake.epoch)?, &reason).await,
        }
    }

    /// Returns the streams of a wake, starting with the pending ones. A stream with a lost position is left out, because
    /// acknowledging its tail would hide the loss.
    fn streams(&self, record: &ConsumerRecord) -> Result<Vec<ConsumerStream>, Error> {
        let (consumer, source, mut streams) = (&self.consumer, record.options().source, Vec::new());
        let mut listed: BTreeSet<&str> = source.paths().iter().map(String::as_str).collect();
        for path in consumer.in_turn(&source) {
            if let Next::Item(found) = consumer.next_in(record, path.clone(), None)?
                && consumer.has_stream_met_rivals(&found)
            {
                let progress = consumer.progress(record, &path, listed.remove(&*path))?;
                streams.push(ConsumerStream { is_pending: true, ..progress });
                if streams.len() == STREAMS_PER_WAKE {
                    *consumer.slot.turn.lock() = (path, IN_A_ROW);
                    break;
                }
            }
        }
        for path in listed {
            streams.extend(Some(consumer.progress(record, path, true)?).filter(|stream| !stream.is_pending));
        }
        Ok(streams)
    }

    /// Acknowledges the tails that a wake has named, and releases the lease.
    async fn acknowledge(&self, wake: &WebhookWake) -> Result<(), Error> {
        let pending = wake.streams.iter().filter(|stream| stream.is_pending);
        let tails: Vec<(String, StreamPosition)> =
            pending.filter_map(|stream| Some((stream.path.clone(), stream.last?))).collect();
        let mut rest = &tails[..];
        loop {
            let (some, later) = rest.split_at(rest.len().min(STREAMS_PER_WRITE));
            let (record, _) = self.consumer.existing_record()?;
            // During the request, a stream may have been deleted or removed, or a callback may have gone further.
            let mut open = some.to_vec();
            open.retain(|(path, tail)| self.consumer.unsettled_checkpoint(&record, path, *tail).is_ok());
            self.consumer.acknowledge(wake.epoch, &open, later.is_empty()).await?;
            if later.is_empty() {
                return Ok(());
            }
            rest = later;
        }
    }

    /// Ends the lease, and stores the time of the next attempt.
    async fn fail(
        &self,
        service: &WebhookService,
        (mut record, bytes): (ConsumerRecord, Bytes),
        reason: &str,
    ) -> Result<(), Error> {
        let (consumer, now) = (&self.consumer, self.consumer.tree.0.clock.shown_millis());
        record.release(now);
        record.webhook_failures = record.webhook_failures.saturating_add(1);
        let delay = service.retry_delay(record.webhook_failures);
        record.webhook_retry_ms = now + u64::try_from(delay.as_millis()).unwrap_or(MAX_DELAY_MILLIS);
        record.webhook_error = shortened(reason);
        if self.store(&record, bytes).await? {
            consumer.tree.0.consumers.gauges.webhook_failures.inc();
            let retries = &consumer.slot.webhook.lock().call_retries;
            if record.webhook_failures == 1 {
                retries.succeeded();
            }
            log_at!(
                retries.failed(), tree = consumer.tree(), consumer = %consumer.name, reason = redacted(reason),
                "a webhook failed; will retry"
            );
        }
        Ok(())
    }

    async fn store(&self, record: &ConsumerRecord, seen: Bytes) -> Result<bool, Error> {
        let key = self.consumer.key();
        self.consumer.write_if(vec![(key.clone(), Some(seen))], vec![(key, write(record))]).await
    }

    /// Returns when a request has taken too long. Callbacks extend that time, because they renew the lease.
    async fn timeout(&self, epoch: u64) {
        let mut deadline = Instant::now() + RESPONSE_TIMEOUT;
        while deadline > Instant::now() {
            sleep_until(deadline).await;
            deadline = Instant::now() + self.lease_left(epoch);
        }
    }

    fn lease_left(&self, epoch: u64) -> Duration {
        let until =
            self.consumer.slot.life.lock().filter(|life| life.epoch == epoch).and_then(|life| life.until);
        until.map(|until| until.saturating_duration_since(Instant::now())).unwrap_or_default()
    }
}
