//! [`Reloader`]: reads the configuration file and the tokens again after a SIGHUP, and applies them.

use std::path::Path;
use std::sync::Arc;

use tidewire_cluster::cluster::{Cluster, Reloaded};
use tidewire_cluster::config::{self, ClusterConfig};
use tidewire_cluster::frontend::accepted_tokens::AcceptedTokens;
use tidewire_cluster::frontend::token_files::reread_tokens;
use tidewire_cluster::internal::{Types, load_with};
use tidewire_cluster::site::SiteNode;
use tidewire_core::error::Error;

/// The configuration file of a running server.
pub(super) struct Reloader<'a> {
    file: &'a Path,
    types: &'a Types,
    /// The tokens of each port.
    tokens: Vec<Arc<AcceptedTokens>>,
    pub(super) last_valid: ClusterConfig,
    /// The problems of the latest reload.
    pub(super) problems: Vec<String>,
}

impl<'a> Reloader<'a> {
    pub(super) fn new(
        file: &'a Path,
        types: &'a Types,
        config: ClusterConfig,
        tokens: Vec<Arc<AcceptedTokens>>,
    ) -> Self {
        Self { file, types, tokens, last_valid: config, problems: Vec::new() }
    }

    /// Reads the file and replaces the tokens. Returns whether the file is valid.
    fn read(&mut self) -> bool {
        let file = self.file.display();
        let loaded = load_with(self.file, self.types).map(|config| self.last_valid = config);
        for problem in loaded.as_ref().err().into_iter().flat_map(|error| error.problems()) {
            tracing::error!(%file, %problem, "the configuration is not valid; its settings were not applied");
        }
        // A mistake in the configuration must not keep a removed token valid.
        self.problems = reload_tokens(&self.last_valid, &self.tokens);
        if loaded.is_err() {
            // The details may quote the file, which not every reader of the status may see.
            self.problems.push(format!(
                "the configuration is not valid, so its settings were not applied; run `tidewire config check {file}` and \
                 fix the errors"
            ));
        }
        loaded.is_ok()
    }

    /// Applies the file, the tokens and the certificates to a running cluster.
    pub(super) async fn reload_cluster(&mut self, cluster: &Cluster) {
        // Tokens come first, because the rest can take a while or fail.
        if !self.read() {
            cluster.report_reload(&self.problems);
            return cluster.reread_certificates().await;
        }
        let reloaded = cluster.reload(self.last_valid.clone()).await;
        match reloaded {
            Ok(done) => log_reloaded(done),
            Err(error) => self.note_failure(&error),
        }
        cluster.report_reload(&self.problems);
    }

    /// Applies the tokens to a standby, and gives it the settings for its next takeover.
    pub(super) fn reload_standby(&mut self, node: &SiteNode) {
        if !self.read() {
            return;
        }
        match node.reload(self.last_valid.clone()) {
            Ok(needs_restart) => {
                needs_restart.iter().for_each(|key| log_needs_restart(key));
                tracing::info!("configuration read again; it takes effect when this node takes over");
            }
            Err(error) => self.note_failure(&error),
        }
    }

    fn note_failure(&mut self, error: &Error) {
        tracing::error!(%error, "parts of the configuration were not applied; fix the error and send SIGHUP again");
        self.problems.push(format!("parts of the configuration were not applied: {error}; fix the error"));
    }
}

fn log_reloaded(done: Reloaded) {
    for key in &done.needs_restart {
        log_needs_restart(key);
    }
    let Reloaded { added, changed, removed, freed_bytes, trees, sinks, sources, interests, settings, .. } =
        done;
    tracing::info!(
        ?added,
        ?changed,
        ?removed,
        freed_bytes,
        ?trees,
        ?sinks,
        ?sources,
        ?interests,
        ?settings,
        "configuration read again"
    );
}

fn log_needs_restart(key: &str) {
    tracing::warn!(
        key,
        reason = config::restart_reason(key),
        "a changed setting needs a restart; the old value stays in force"
    );
}

/// Replaces the tokens of each port with those in the files, and returns the problems with those files. A server that
/// started without tokens stays open until a restart.
fn reload_tokens(config: &ClusterConfig, servers: &[Arc<AcceptedTokens>]) -> Vec<String> {
    let Some(current) = servers.first().and_then(|accepted| accepted.current()) else {
        if config.listen.token_file.is_some() {
            log_needs_restart("listen.token_file");
        }
        if !config.tokens.is_empty() {
            log_needs_restart("tokens");
        }
        return Vec::new();
    };
    let (tokens, problems) = reread_tokens(config, &current);
    for problem in &problems {
        tracing::error!(problem, "a token file has a problem; fix it and send SIGHUP again");
    }
    if tokens.is_empty() {
        tracing::warn!(
            "no token is configured any more; the API refuses all requests until one is, or until a restart"
        );
    }
    let secrets: usize = tokens.iter().map(|token| token.secrets.len()).sum();
    for accepted in servers {
        accepted.replace(tokens.clone());
    }
    tracing::info!(secrets, "access tokens read again");
    problems
}
