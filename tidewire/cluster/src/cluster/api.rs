//! Implements the interface that the HTTP API uses for a cluster.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use async_trait::async_trait;
use futures::future::BoxFuture;
use serde_json::Value;
use tidewire_connectors::tls::ServerCertificate;
use tidewire_core::cross_tree::CommittedBatch;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::gc::GcReport;
use tidewire_core::id::ClusterId;
use tidewire_core::metrics::Metrics;
use tidewire_core::tree::{Batch, SagaHost, Tree, WebhookAllowList, WebhookSender};
use tokio_util::sync::CancellationToken;

use super::handle::Cluster;
use super::redis_port::RedisPort;
use crate::admin::AdminRequest;
use crate::admin::maintenance::{RepairTree, VerifyTree};
use crate::admin::peers::{self, AffectedPeer, RequestedSeeds, ResentBundles};
use crate::admin::readers::{RemoveReader, RemovedReader};
use crate::admin::sinks::{self, AffectedSink, SkippedRecord};
use crate::admin::streams::{
    AppendRolledBackItems, ListRolledBackItems, MoveConsumer, MoveStreams, TakeConsumerOver, TakeStreamsOver,
};
use crate::admin::trees::{self, ChangedTree, CreatedTree, DeletedTree, TreeList};
use crate::config::{ConfigError, tree_of, tree_with};
use crate::frontend::admin_command::{AdminCommand, PeerAction, SinkAction};
use crate::frontend::client_links::ClientLinks;
use crate::frontend::latency::RequestLatencies;
use crate::frontend::site::Site;
use crate::retirement::{ReturnMode, ReturnSummary};
use crate::status::{DetailedStatus, HealthProblem, HomeMove, Member, PeerSource, Readiness, Status};

impl Cluster {
    /// Executes an admin command about trees or their streams.
    async fn carry_out_of_trees(&self, order: AdminCommand) -> Result<Value, Error> {
        match order {
            AdminCommand::StreamHome { tree, prefix, to } => {
                let moved = self.change_homes(&tree, &prefix, to.as_deref()).await?;
                let moved = self.follow_streams((&tree, &prefix, to.as_deref()), moved).await?;
                Ok(if to.is_some() { MoveStreams::respond(moved) } else { TakeStreamsOver::respond(moved) })
            }
            AdminCommand::ConsumerHome { tree, name, to } => {
                let home = self.change_consumer_home(&tree, &name, to.as_deref()).await?;
                Ok(if to.is_some() { MoveConsumer::respond(home) } else { TakeConsumerOver::respond(home) })
            }
            AdminCommand::LeftOut { tree, path, append } => {
                let respond =
                    if append { AppendRolledBackItems::respond } else { ListRolledBackItems::respond };
                self.left_out_items(&tree, &path, append).await.map(respond)
            }
            AdminCommand::ListTrees => {
                let (deleted, named) = (self.catalog().deleted_trees(), self.catalog().named_trees());
                Ok(trees::ListTrees::respond(TreeList { trees: self.tree_members(), deleted, named }))
            }
            AdminCommand::CreateTree(settings) => {
                let settings = tree_of(settings).map_err(|error| unfit("", &error))?;
                let tree = self.create_tree(settings).await?;
                let (tree, entries) = (tree.identity().tree.to_string(), tree.size().entries);
                Ok(trees::CreateTree::respond(CreatedTree { tree, entries }))
            }
            AdminCommand::SetTree { tree, settings, force } => {
                let changed = tree_with(&self.catalog().tree_settings(&tree)?, settings);
                let changed = changed.map_err(|error| unfit(&tree, &error))?;
                let needs_restart = self.set_tree(changed, force).await?;
                Ok(trees::SetTree::respond(ChangedTree { tree, needs_restart }))
            }
            AdminCommand::DeleteTree { tree, force } => {
                let freed_bytes = self.delete_tree(&tree, force).await?;
                Ok(trees::DeleteTree::respond(DeletedTree { tree, freed_bytes }))
            }
            _ => Err(Error::new(ErrorKind::NotFound, "not a command about trees")),
        }
    }

    /// Executes an admin command about sinks or named readers.
    async fn carry_out_of_sinks(&self, order: AdminCommand) -> Result<Value, Error> {
        match order {
            AdminCommand::Sink { name, tree, action } => {
                self.act_on_sink(&self.tree_or_that_of_sink(tree, &name)?, &name, action).await
            }
            AdminCommand::DeadLetters { name, tree, action } => {
                self.carry_out_sink_letters(&self.tree_or_that_of_sink(tree, &name)?, &name, action).await
            }
            AdminCommand::AddSink(settings) => {
                let sink = self.keep_sink(settings).await?;
                Ok(sinks::AddSink::respond(self.configured_sink(sink.tree, sink.name).await))
            }
            AdminCommand::ChangeSink { name, tree, settings } => {
                let tree = self.tree_or_that_of_sink(tree, &name)?;
                self.change_sink(&tree, &name, settings).await?;
                Ok(sinks::ChangeSink::respond(self.configured_sink(tree, name).await))
            }
            AdminCommand::Resend { name, tree, keys } => {
                let tree = self.tree_or_that_of_sink(tree, &name)?;
                self.resend_page(&tree, &name, keys).await.map(sinks::ResendToSink::respond)
            }
            AdminCommand::Skip { name, tree, dot } => {
                let tree = self.tree_or_that_of_sink(tree, &name)?;
                self.skip_sink_record(&tree, &name, &dot).await?;
                Ok(sinks::SkipSinkRecord::respond(SkippedRecord { sink: name, tree, dot }))
            }
            AdminCommand::ListReaders => Ok(self.retention().readers_as_json()),
            AdminCommand::RemoveReader { name, tree } => {
                let tree = self.retention().tree_or_that_of_reader(tree, &name)?;
                let freed_bytes = self.remove_reader(&tree, &name).await?;
                Ok(RemoveReader::respond(RemovedReader { reader: name, tree, freed_bytes }))
            }
            _ => Err(Error::new(ErrorKind::NotFound, "not a command about sinks or readers")),
        }
    }
}

#[async_trait]
impl Site for Cluster {
    fn watch_certificate(&self, certificate: Arc<ServerCertificate>) {
        *self.0.certificates.https.lock() = Some(certificate);
    }

    fn watch_redis(
        &self,
        address: SocketAddr,
        connections: Arc<AtomicU64>,
        certificate: Option<Arc<ServerCertificate>>,
    ) {
        *self.0.redis.lock() = Some(RedisPort {
            address,
            connections,
            notices: Arc::new(Vec::new),
            has_database: Arc::new(|_| false),
        });
        if let Some(certificate) = certificate {
            *self.0.certificates.redis.lock() = Some(certificate);
        }
    }

    fn client_links(&self) -> Option<Arc<dyn ClientLinks>> {
        Some(Arc::new(self.clone()))
    }

    async fn added_sinks(&self) -> Result<(Vec<crate::config::SinkConfig>, bool), Error> {
        Ok((self.kept_sinks().await?, self.restoration().has_members_file()))
    }

    async fn accept_problem(&self, id: &str) -> Result<HealthProblem, Error> {
        Self::accept_problem(self, id).await
    }

    async fn accept_loss(&self, tree: Option<&str>) -> Result<Vec<String>, Error> {
        Ok(Self::accept_loss(self, tree).await?.into_iter().map(|problem| problem.description).collect())
    }

    async fn resync_source(
        &self,
        tree: Option<String>,
        name: &str,
        table: Option<&str>,
    ) -> Result<String, Error> {
        let tree = tree.map_or_else(|| self.tree_of_source(name), Ok)?;
        Self::resync_source(self, &tree, name, table).await?;
        Ok(tree)
    }

    async fn dismiss_rolled_back(&self, tree: &str, path: &str) -> Result<(), Error> {
        Self::dismiss_rolled_back(self, tree, path).await
    }

    async fn rejoin_tree(&self, tree: &str, mut settings: BTreeMap<String, Value>) -> Result<Tree, Error> {
        if settings.insert("name".to_owned(), tree.into()).is_some_and(|name| name != tree) {
            let message = format!("the name in the body contradicts the tree {tree} in the path; omit it");
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        Self::rejoin_tree(self, tree_of(settings).map_err(|error| unfit(tree, &error))?).await
    }

    async fn move_tree(&self, tree: &str, to: &str) -> Result<HomeMove, Error> {
        Self::move_tree(self, tree, to).await
    }

    async fn complete_return(&self, id: &str, mode: ReturnMode) -> Result<ReturnSummary, Error> {
        Self::complete_return(self, id, mode).await
    }

    fn id(&self) -> &ClusterId {
        Self::id(self)
    }

    // Every request calls the inlined methods. That moves them out of this crate, which `cargo install` does not optimize.
    #[inline]
    fn find_tree(&self, name: &str) -> Option<Tree> {
        Self::find_tree(self, name)
    }

    #[inline]
    fn trees(&self) -> Vec<Tree> {
        Self::trees(self)
    }

    #[inline]
    fn damaged_trees(&self) -> BTreeMap<String, Error> {
        self.0.damaged_trees()
    }

    fn gaps(&self, tree: &Tree) -> Vec<&'static str> {
        self.gaps_of(tree)
    }

    fn is_isolated(&self) -> bool {
        self.0.is_isolated
    }

    fn serve_webhooks(&self, allowed: WebhookAllowList, sender: Arc<dyn WebhookSender>) {
        self.send_webhooks(allowed, sender);
    }

    fn sagas(&self) -> Option<Arc<dyn SagaHost>> {
        Some(self.saga_host())
    }

    async fn batch(&self, parts: Vec<(String, Batch)>) -> Result<CommittedBatch, Error> {
        self.commit_parts(parts).await
    }

    fn status(&self) -> Status {
        Self::status(self)
    }

    fn gc<'a>(&'a self, tree: &'a str, dry_run: bool) -> BoxFuture<'a, Result<GcReport, Error>> {
        Box::pin(Self::gc(self, tree, dry_run))
    }

    async fn trace(&self, tree: &str, key: &[u8]) -> Result<crate::trace::KeyTrace, Error> {
        Self::trace(self, tree, key).await
    }

    fn metrics(&self) -> &Metrics {
        Self::metrics(self)
    }

    fn wall_millis(&self) -> u64 {
        self.0.clock.wall_millis()
    }

    fn memory_limit(&self) -> Option<u64> {
        Some(self.0.limits.memory.most())
    }

    #[inline]
    fn latencies(&self) -> Option<&RequestLatencies> {
        Some(&self.0.latencies)
    }

    fn count_abandoned_connection(&self, has_request: bool) {
        self.0.shutdowns.clients.count_connection(has_request);
    }

    fn free_bytes(&self) -> Option<u64> {
        self.0.disk.available(&self.0.config().cluster.data_dir).ok().flatten()
    }

    fn readiness(&self) -> Result<(), Vec<String>> {
        Self::readiness(self)
    }

    fn readiness_without_sinks(&self) -> Result<(), Vec<String>> {
        Self::readiness_without_sinks(self)
    }

    fn detailed_status(&self) -> DetailedStatus {
        Self::detailed_status(self)
    }

    fn detailed_readiness(&self, with_sinks: bool) -> Readiness {
        Self::detailed_readiness(self, with_sinks)
    }

    async fn carry_out(&self, order: AdminCommand) -> Result<Value, Error> {
        match order {
            order @ (AdminCommand::Sink { .. }
            | AdminCommand::DeadLetters { .. }
            | AdminCommand::AddSink(_)
            | AdminCommand::ChangeSink { .. }
            | AdminCommand::Resend { .. }
            | AdminCommand::Skip { .. }
            | AdminCommand::ListReaders
            | AdminCommand::RemoveReader { .. }) => self.carry_out_of_sinks(order).await,
            AdminCommand::Source { name, tree, action } => self.act_on_source(tree, &name, action).await,
            AdminCommand::Letters { tree, action } => self.carry_out_letters(&tree, action).await,
            AdminCommand::Nodes(action) => self.act_on_nodes(action).await,
            AdminCommand::Backup { name } => self.request_backup(name.as_deref()).await,
            AdminCommand::Verify { tree, peer } => {
                self.repairs().verify_by_command(&tree, &peer).await.map(VerifyTree::respond)
            }
            AdminCommand::Repair { tree, peer, options } => {
                self.repairs().repair_by_command(&tree, &peer, &options).await.map(RepairTree::respond)
            }
            order @ (AdminCommand::StreamHome { .. }
            | AdminCommand::ConsumerHome { .. }
            | AdminCommand::LeftOut { .. }
            | AdminCommand::ListTrees
            | AdminCommand::CreateTree(_)
            | AdminCommand::SetTree { .. }
            | AdminCommand::DeleteTree { .. }) => self.carry_out_of_trees(order).await,
            AdminCommand::AddPeer(peer) => self.add_peer_by_command(peer).await.map(peers::AddPeer::respond),
            AdminCommand::SetPeer { id, settings } => {
                self.set_peer_by_command(&id, settings).await.map(peers::SetPeer::respond)
            }
            AdminCommand::ResendBundles { id, tree, from } => {
                let tree = self.resend_bundles(&id, tree.as_deref(), from).await?;
                Ok(peers::ResendBundles::respond(ResentBundles { peer: id, tree, from }))
            }
            AdminCommand::Peer { id, action } => self.act_on_peer(&id, action).await,
            AdminCommand::RetirePeers { ids, options } => {
                let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
                Ok(peers::RetirePeers::respond(self.retire_sites(&ids, &options).await?))
            }
            AdminCommand::ReseedPeer { id, tree } => {
                let trees = self.reseed(&id, tree.as_deref()).await?;
                Ok(peers::ReseedPeer::respond(RequestedSeeds { peer: id, trees }))
            }
            AdminCommand::RemovePeer { id, until_restart } => {
                if !until_restart {
                    self.demand_unlisted(&id)?;
                }
                let freed_bytes = self.remove_peer(&id).await?;
                Ok(peers::RemovePeer::respond(AffectedPeer {
                    peer: id,
                    freed_bytes,
                    ..AffectedPeer::default()
                }))
            }
        }
    }

    fn stop_token(&self) -> CancellationToken {
        Self::stop_token(self)
    }
}

/// Returns the error for invalid tree settings in an admin command.
fn unfit(tree: &str, error: &ConfigError) -> Error {
    let said: Vec<String> = error.problems().iter().map(ToString::to_string).collect();
    let at = if tree.is_empty() { String::new() } else { format!(" {tree}") };
    Error::new(ErrorKind::Invalid, format!("tree{at}: {}", said.join("; ")))
}

impl Cluster {
    async fn act_on_sink(&self, tree: &str, name: &str, action: SinkAction) -> Result<Value, Error> {
        let mut sink = AffectedSink { sink: name.to_owned(), tree: tree.to_owned(), freed_bytes: 0 };
        match action {
            SinkAction::Pause => self.pause_sink(tree, name).await.map(|()| sinks::PauseSink::respond(sink)),
            SinkAction::Resume => {
                self.resume_sink(tree, name).await.map(|()| sinks::ResumeSink::respond(sink))
            }
            SinkAction::Restart => self.restart_sink(tree, name).map(|()| sinks::RestartSink::respond(sink)),
            SinkAction::Reset(to) => {
                self.reset_sink(tree, name, to).await.map(|()| sinks::ResetSink::respond(sink))
            }
            SinkAction::Accept => {
                self.accept_sink(tree, name).await.map(|()| sinks::AcceptSink::respond(sink))
            }
            SinkAction::Takeover => self.take_over_sink(tree, name).await.map(sinks::TakeOverSink::respond),
            SinkAction::Remove => {
                sink.freed_bytes = self.remove_sink(tree, name).await?;
                Ok(sinks::RemoveSink::respond(sink))
            }
        }
    }

    async fn act_on_peer(&self, id: &str, action: PeerAction) -> Result<Value, Error> {
        let mut peer = AffectedPeer { peer: id.to_owned(), ..AffectedPeer::default() };
        match action {
            PeerAction::Pause => self.pause_peer(id).await.map(|()| peers::PausePeer::respond(peer)),
            PeerAction::Restart => self.restart_peer(id).await.map(|()| peers::RestartPeer::respond(peer)),
            PeerAction::Resume => {
                let was_retired = self.retirements().iter().any(|retired| retired.id == id);
                let was_sealed = self.peers().iter().any(|member| member.sealed && member.id == id);
                self.resume_peer(id).await?;
                peer.readmitted = was_retired.then_some(true);
                // The consumers and streams of a site that is only sealed can have failed over too.
                if was_retired || was_sealed {
                    peer.warning = Some(format!(
                        "{id} may bring commits of sagas that only it had, and another site may have repeated them; \
                         stream items that only {id} had are listed by `tidewire streams rolled-back`"
                    ));
                }
                if let Some(late_writes) = self.0.homes.readmission_warning(id).filter(|_| was_retired) {
                    peer.warning = peer.warning.map(|warning| format!("{warning}; {late_writes}"));
                }
                Ok(peers::ResumePeer::respond(peer))
            }
            PeerAction::Seal => {
                let sealed = self.seal_site(id).await?;
                peer.freed_bytes = sealed.freed_bytes;
                peer.unfetched = Some(sealed.unfetched);
                Ok(peers::SealPeer::respond(peer))
            }
        }
    }

    /// A peer that the configuration lists would come back at the next start, so it cannot be removed here.
    fn demand_unlisted(&self, id: &str) -> Result<(), Error> {
        let listed = |member: &Member| member.id == id && member.source == PeerSource::Listed;
        if !self.peers().iter().any(listed) {
            return Ok(());
        }
        let said = format!(
            "peer {id} is listed in the configuration and would return at the next start or reload; \
             delete it from the file and send SIGHUP, or remove it temporarily with until_restart"
        );
        Err(Error::new(ErrorKind::Conflict, said))
    }
}
