//! [`KafkaRun`]: one run of a sink, from `resume` to `close`. It holds the parts together, and none of them sees it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::id::Version;
use tidewire_core::sink::{OwnerRecord, SinkContext};
use tidewire_core::tree::Outlook;

use super::context::RunContext;
use super::guarantee::exactly_once::ExactlyOnce;
use super::guarantee::late::LateWatch;
use super::guarantee::{Guarantee, GuaranteeMemory, lost_writes};
use super::messages::{Messages, Pipeline};
use super::output::Output;
use super::topics::key_page::Listing;
use super::topics::placement::PlacementMemory;
use super::topics::recognition::inherit_state;
use crate::audit::awaited_ends::AwaitedEnds;
use crate::audit::compaction::check_keeps_items;
use crate::audit::topic_audit::TopicAudits;
use crate::config::KafkaConfig;

pub(crate) struct KafkaRun {
    pub(crate) pipeline: Pipeline,
    messages: Messages,
}

impl KafkaRun {
    pub(crate) fn new(config: KafkaConfig, ctx: SinkContext, memory: &GuaranteeMemory) -> Self {
        let (messages, late) =
            (Messages::new(&config), LateWatch::new(memory.late.clone(), ctx.log.end().lsn));
        let run = RunContext::new(config, ctx);
        let guarantee = Guarantee::new(&run, memory);
        Self { pipeline: Pipeline { out: Output::new(run), guarantee, late }, messages }
    }

    /// Checks the topics, and returns the position that the progress topic has, if it applies. `placement` is what
    /// the previous run has left, and is replaced for the next one.
    pub(crate) async fn resume(
        &mut self,
        audits: Arc<TopicAudits>,
        placement: &mut Option<PlacementMemory>,
        checks_writes: bool,
    ) -> Result<Option<Cursor>, SinkError> {
        let has_delivered = self.pipeline.late.begin(&mut self.pipeline.out);
        self.recognise(audits).await?;
        let Pipeline { out, guarantee, .. } = &mut self.pipeline;
        // An idle run opens no topic, but compaction would remove the earlier items too.
        if out.topics.iter().any(|topic| topic.delivered_before) {
            check_keeps_items(&out.run.ctx, &out.run.config, &out.run.topic).await?;
        }
        let position = guarantee.resume(out).await?;
        if checks_writes {
            lost_writes::check(out).await?;
        }
        if let Messages::Events(events) = &mut self.messages {
            events.resume(&mut self.pipeline)?;
        }
        let Pipeline { out, late, .. } = &mut self.pipeline;
        *placement = Some(out.topics.resume_placement(&out.run, placement.take()));
        if has_delivered {
            late.start_watcher(out);
        }
        Ok(position)
    }

    /// Loads the stored state, and compares the topics with it.
    pub(crate) async fn recognise(&mut self, audits: Arc<TopicAudits>) -> Result<(), SinkError> {
        let out = &mut self.pipeline.out;
        inherit_state(&mut out.run).await?;
        out.topics.load_state(&mut out.run)?;
        self.messages.read_tables(out)?;
        out.topics.recognise(&out.run, audits).await
    }

    /// Hands the messages of a batch to the client.
    pub(crate) async fn write(&mut self, batch: &Batch) -> Result<(), SinkError> {
        let run = &self.pipeline.out.run;
        run.deliveries.look()?;
        if run.progress_topic.is_some() {
            Outlook::request_after(batch, run.ctx.log.as_ref());
        }
        self.messages.write(&mut self.pipeline, batch).await
    }

    /// Completes when the durable position has advanced past the one last returned.
    pub(crate) async fn durable(&mut self) -> Result<Cursor, SinkError> {
        let Pipeline { out, guarantee, late } = &mut self.pipeline;
        match guarantee {
            Guarantee::AtLeastOnce(plain) => plain.durable(out, late).await,
            Guarantee::ExactlyOnce(once) => once.durable(out).await,
        }
    }

    /// Waits until everything is durable, and returns the durable position.
    pub(crate) async fn sync(&mut self) -> Result<Cursor, SinkError> {
        let Pipeline { out, guarantee, .. } = &mut self.pipeline;
        match guarantee {
            Guarantee::AtLeastOnce(plain) => plain.sync(out).await,
            Guarantee::ExactlyOnce(once) => once.sync(out).await,
        }
    }

    /// Returns the state by which a later run recognizes the topics.
    pub(crate) fn state(&self) -> Bytes {
        let Pipeline { out, guarantee, .. } = &self.pipeline;
        match guarantee {
            Guarantee::AtLeastOnce(_) => out.topics.state(&out.run, None),
            Guarantee::ExactlyOnce(once) => once.state(&out.run),
        }
    }

    /// Returns the transactions of the run, if it has any.
    pub(crate) fn transactions(&self) -> Option<&ExactlyOnce> {
        match &self.pipeline.guarantee {
            Guarantee::AtLeastOnce(_) => None,
            Guarantee::ExactlyOnce(once) => Some(once),
        }
    }

    /// Returns some of the keys that the topics hold for this tree. Change events have none.
    pub(crate) async fn keys(
        &mut self,
        anew: Option<Listing>,
        awaited: &mut BTreeMap<Arc<str>, AwaitedEnds>,
    ) -> Result<Vec<(Bytes, Version)>, SinkError> {
        if let Messages::Events(_) = self.messages {
            return Ok(Vec::new());
        }
        let Pipeline { out, guarantee, .. } = &mut self.pipeline;
        guarantee.connect(out).await?;
        if anew.is_some() {
            self.messages.read_tables(out)?;
        }
        out.topics.keys(&out.run, anew, awaited).await
    }

    /// Makes this site the owner in the progress topic, if the sink has an owner and delivers exactly once.
    pub(crate) async fn claim(&mut self) -> Result<OwnerRecord, SinkError> {
        match self.pipeline.guarantee.transactions() {
            Some(once) => once.claim(&mut self.pipeline.out).await,
            None => Ok(OwnerRecord::default()),
        }
    }

    /// Names the change that has caused a `Record` error. Other errors stay as they are.
    pub(super) fn blame(&self, error: SinkError) -> SinkError {
        if error.kind() == SinkErrorKind::Record {
            self.messages.blame(&self.pipeline.out, error)
        } else {
            error
        }
    }

    pub(crate) fn context(&self) -> &RunContext {
        &self.pipeline.out.run
    }

    /// Closes the clients. Messages that have not arrived are dropped, and sent again in the next run.
    pub(crate) async fn stop(&mut self, memory: &mut GuaranteeMemory) {
        let Pipeline { out, guarantee, late } = &mut self.pipeline;
        let watcher = late.end(out);
        guarantee.stop(out, memory).await;
        if let Some(mut producer) = out.run.producer.take() {
            producer.stop().await;
        }
        out.run.clients.close().await;
        if let Some(ended) = watcher {
            // Nothing is sent: the channel closes.
            let _ = ended.await;
        }
    }
}
