//! Reads the certificates and secrets of sinks again, and restarts a sink whose files have changed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_connectors::tls::CertificateReport;
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::small_map::SmallMap;

use super::watched_files::{Reread, WatchedSinkFiles};
use super::{SinkKey, Sinks};
use crate::cluster::context::SiteContext;
use crate::config::SinkConfig;

/// How often the certificate files of sinks are read. The listeners poll their own files at the same interval.
const POLL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct SinkFileWatch {
    files: Mutex<SmallMap<SinkKey, WatchedSinkFiles>>,
    is_polling: AtomicBool,
}

impl Sinks {
    /// Watches the files of a sink that has just been started with these settings.
    pub(in crate::cluster) async fn watch_sink_files(self: &Arc<Self>, sink: &SinkConfig) {
        let (Ok(tree), Ok(name)) = (TreeName::new(&sink.tree), SinkName::new(&sink.name)) else { return };
        let (watch, tasks) = (&self.file_watch, &self.context.tasks);
        let Some(files) = sink.files() else {
            watch.files.lock().remove(&(tree, name));
            return;
        };
        let Ok(watched) = tasks.blocking(move || WatchedSinkFiles::read(files)).await else { return };
        watch.files.lock().insert((tree, name), watched);
        if !watch.is_polling.swap(true, Ordering::Relaxed) {
            let (weak, mut rounds) = (Arc::downgrade(self), tasks.background_loop(POLL));
            tasks.spawn("sink certificates", async move {
                while let Some(sinks) = rounds.next_round_with(&weak).await {
                    sinks.reread_sink_files(Reread::Certificates).await;
                }
            });
        }
    }

    pub(in crate::cluster) async fn reread_sink_files(&self, which: Reread) {
        let watch = &self.file_watch;
        let SiteContext { tasks, reloading, .. } = &*self.context;
        // Forget removed sinks, but not during a change of settings, when a sink is briefly missing.
        if let Ok(_no_change) = reloading.try_lock() {
            watch.files.lock().retain(|(tree, name), _| self.handle(tree, name).is_ok());
        }
        let all = watch.files.lock().clone();
        for (key, mut watched) in all {
            let refused_before = watched.report.refused_renewal.clone();
            let reread = tasks.blocking(move || (watched.reread(which), watched)).await;
            let Ok((has_changed, watched)) = reread else { return };
            let (tree, sink) = &key;
            let refusal = watched.report.refused_renewal.as_ref();
            if let Some(error) = refusal.filter(|error| Some(*error) != refused_before.as_ref()) {
                tracing::error!(%tree, %sink, error, "the changed certificate files of a sink cannot be used");
            }
            match watch.files.lock().get_mut(&key) {
                Some(known) if known.files() == watched.files() => *known = watched,
                _ => continue, // its settings changed in the meantime
            }
            if has_changed && self.restart(tree, sink).is_ok() {
                tracing::info!(%tree, %sink, "the files of a sink have changed; it restarts with them");
            }
        }
    }

    /// Returns the report on the certificates of each running sink that has any.
    pub(in crate::cluster) fn sink_certificate_reports(&self) -> Vec<(SinkKey, CertificateReport)> {
        let files = self.file_watch.files.lock();
        let running = files.iter().filter(|((tree, name), _)| self.handle(tree, name).is_ok());
        running.map(|(key, watched)| (key.clone(), watched.report.clone())).collect()
    }
}
