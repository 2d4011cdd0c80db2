//! Announces leases by appending an item to a consumer's wake stream when there is work to claim.

use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::claims::unless_changed;
use super::handle::Consumer;
use super::pending::{Found, Next};
use crate::error::{Error, ErrorDetail};
use crate::record::Mutation;
use crate::tree::handle::{Tree, TreeInner};
use crate::tree::streams::write;
use crate::tree::write::batch::Batch;

/// The polling interval. Polling detects workers that disappeared and items that came with a seed.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

impl Tree {
    /// Resumes announcements for the consumers that existed before the tree was opened.
    pub(in crate::tree) fn announce_again(&self) {
        if self.0.applied.read().has_streams() && self.next_consumer("", None).is_some() {
            self.announce();
        }
    }

    /// Starts the task that announces leases, unless it is already running.
    pub(super) fn announce(&self) {
        if self.0.consumers.is_announcing.swap(true, Ordering::AcqRel) {
            return;
        }
        let (tree, stop) = (std::sync::Arc::downgrade(&self.0), self.0.tasks.stop_token());
        let stirred = self.0.consumers.stirred.follow();
        self.0.tasks.spawn(format!("wakes of consumers of {}", self.0.identity.tree), async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = watch(tree, stirred) => {}
            }
        });
    }
}

async fn watch(tree: Weak<TreeInner>, mut stirred: crate::latest::Follower<u64>) {
    loop {
        stirred.get();
        let Some(here) = tree.upgrade().map(Tree) else { return };
        let (mut after, mut has_holders) = (None, false);
        while let Some(name) = here.next_consumer("", after.as_deref()) {
            match here.consumer(&*name).wake().await {
                Ok(is_held) => has_holders |= is_held,
                Err(error) => {
                    tracing::warn!(consumer = name, %error, "could not wake a consumer; will retry")
                }
            }
            after = Some(name);
        }
        drop(here);
        let until = Instant::now() + if has_holders { LOOK_AGAIN } else { 30 * LOOK_AGAIN };
        tokio::select! {
            biased;
            () = stirred.changed() => {}
            () = sleep_until(until) => {}
        }
    }
}

impl Consumer {
    /// Announces the next lease if there is work to claim. Returns whether the consumer is leased or waiting to retry.
    async fn wake(&self) -> Result<bool, Error> {
        let Some((mut record, bytes)) = self.record()? else { return Ok(false) };
        let stream = record.options().wake_stream;
        let is_here = record.home == self.tree.identity().cluster.as_str();
        if !is_here {
            return Ok(false);
        }
        // After a restart, the gauges also need this scan, even before the first claim.
        self.look_through(&record).await?;
        if stream.is_empty() || record.is_woken || !record.paused.is_empty() {
            return Ok(false);
        }
        if !record.holder.is_empty() && self.is_alive(&record) {
            return Ok(true);
        }
        let Found { path, checkpoint, .. } = match self.next(&record, None)? {
            Next::Item(found) => found,
            Next::Nothing => return Ok(false),
            Next::FellOff(said) => {
                self.pause_if(&record, &bytes, &format!("fell_off: {said}"), "").await?;
                return Ok(false);
            }
        };
        let now = self.tree.0.clock.shown_millis();
        if checkpoint.retry_ms > now {
            return Ok(true);
        }
        if self.tree.stream(&*stream).info()?.is_none() {
            tracing::warn!(consumer = %self.name, stream, "a wake stream is missing; create it");
            return Ok(false);
        }
        let has_vanished = !record.holder.is_empty();
        record.lease("nobody yet", self.least_epoch());
        record.holder.clear();
        record.is_woken = true;
        let event = format!(
            r#"{{"type":"wake","subscription_id":{},"stream":{},"generation":{},"ts":{now}}}"#,
            quoted(&self.name),
            quoted(&path),
            record.epoch
        );
        let mut batch = Batch::new();
        batch.append(stream, event);
        let mutation = Mutation::set(self.key(), write(&record));
        let (write, _) = unless_changed(vec![(self.key(), Some(bytes))], vec![mutation]);
        match self.tree.commit_with(batch, Some(write)).await {
            Ok(_) => {
                self.tree.0.consumers.gauges.takeovers.inc_by(u64::from(has_vanished));
                Ok(false)
            }
            Err(error) if error.detail() == Some(ErrorDetail::ConditionFailed) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// Quotes a string for JSON.
fn quoted(text: &str) -> String {
    let mut quoted = String::from("\"");
    for letter in text.chars() {
        match letter {
            '"' | '\\' => quoted.extend(['\\', letter]),
            letter if letter.is_control() => quoted += &format!("\\u{:04x}", letter as u32),
            letter => quoted.push(letter),
        }
    }
    quoted + "\""
}
