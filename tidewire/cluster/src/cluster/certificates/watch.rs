//! [`CertificateWatch`]: collects the reports on all certificates in use, and reads their files again.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_connectors::tls::{CertificateReport, ChainRole, DefectKind, Expiry, Renewable, renew_now};
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::opaque::Opaque;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tasks::BackgroundLoop;

use super::sink_files::{Reread, WatchedSinkFiles};
use super::{expiry_phrase, seconds_left};
use crate::cluster::context::SiteContext;
use crate::cluster::handle::{Cluster, Inner};
use crate::config::SinkConfig;
use crate::metrics::CertificateSeries;
use crate::status::causes::site as causes;
use crate::status::{Cause, HealthProblem, ProblemSubject};

/// How often the certificate files of sinks are read. The listeners poll their own files at the same interval.
const POLL: Duration = Duration::from_secs(10);

type SinkKey = (TreeName, SinkName);

/// The certificates of a site.
#[derive(Default)]
pub(in crate::cluster) struct CertificateWatch {
    /// The credentials of the default transport.
    pub(in crate::cluster) links: OnceLock<Arc<dyn Renewable>>,
    /// The certificate of the HTTP API.
    pub(in crate::cluster) https: Mutex<Option<Arc<dyn Renewable>>>,
    /// The certificate of the Redis port.
    pub(in crate::cluster) redis: Mutex<Option<Arc<dyn Renewable>>>,
    sinks: Mutex<SmallMap<SinkKey, WatchedSinkFiles>>,
    /// Polling starts with the first sink that has files, so that other sites have no timer for it.
    is_polling: AtomicBool,
}

/// What a set of certificates is used for.
enum CertificateUse {
    Links,
    Https,
    Redis,
    Sink(SinkKey),
}

impl CertificateUse {
    fn name(&self) -> String {
        match self {
            Self::Links => "replication".to_owned(),
            Self::Https => "HTTPS".to_owned(),
            Self::Redis => "Redis port".to_owned(),
            Self::Sink((tree, name)) => format!("sink {name} ({tree})"),
        }
    }

    fn labels(&self) -> [&str; 3] {
        match self {
            Self::Links => ["", "", ""],
            Self::Https => ["https", "", ""],
            Self::Redis => ["redis", "", ""],
            Self::Sink((tree, name)) => ["sink", tree.as_str(), name.as_str()],
        }
    }
}

/// Returns a warning if a certificate has expired or expires soon.
pub fn expiry_warning(expiry: &Expiry, now_ms: u64) -> Option<String> {
    let phrase = expiry_phrase(seconds_left(expiry.expires_ms, now_ms))?;
    let (noun, subject, file) = (expiry.role.noun(), &expiry.subject, expiry.file.display());
    Some(format!("the {noun} {subject:?} in {file} {phrase}"))
}

impl Cluster {
    /// Watches the files of a sink that has just been started with these settings.
    pub(in crate::cluster) async fn watch_sink_files(&self, sink: &SinkConfig) {
        let (Ok(tree), Ok(name)) = (TreeName::new(&sink.tree), SinkName::new(&sink.name)) else { return };
        let (watch, tasks) = (&self.0.certificates, &self.0.context.tasks);
        let Some(files) = sink.files() else {
            watch.sinks.lock().remove(&(tree, name));
            return;
        };
        let Ok(watched) = tasks.blocking(move || WatchedSinkFiles::read(files)).await else { return };
        watch.sinks.lock().insert((tree, name), watched);
        if !watch.is_polling.swap(true, Ordering::Relaxed) {
            tasks.spawn("sink certificates", poll(Arc::downgrade(&self.0), tasks.background_loop(POLL)));
        }
    }

    /// Reads all certificates and the secrets of sinks again, and starts using those that have changed.
    #[doc(hidden)]
    pub async fn reread_certificates(&self) {
        let watch = &self.0.certificates;
        let listeners = [watch.links.get().cloned(), watch.https.lock().clone(), watch.redis.lock().clone()];
        for certificate in listeners.into_iter().flatten() {
            if self.0.context.tasks.blocking(move || renew_now(&*certificate)).await.is_err() {
                return; // the site is stopping
            }
        }
        self.reread_sink_files(Reread::CertificatesAndSecrets).await;
    }

    async fn reread_sink_files(&self, which: Reread) {
        let (watch, sinks) = (&self.0.certificates, &self.0.sinks);
        let SiteContext { tasks, reloading, .. } = &*self.0.context;
        // Forget removed sinks, but not during a change of settings, when a sink is briefly missing.
        if let Ok(_no_change) = reloading.try_lock() {
            watch.sinks.lock().retain(|(tree, name), _| sinks.handle(tree, name).is_ok());
        }
        let all = watch.sinks.lock().clone();
        for (key, mut watched) in all {
            let refused_before = watched.report.refused_renewal.clone();
            let reread = tasks.blocking(move || (watched.reread(which), watched)).await;
            let Ok((has_changed, watched)) = reread else { return };
            let (tree, sink) = &key;
            let refusal = watched.report.refused_renewal.as_ref();
            if let Some(error) = refusal.filter(|error| Some(*error) != refused_before.as_ref()) {
                tracing::error!(%tree, %sink, error, "the changed certificate files of a sink cannot be used");
            }
            match watch.sinks.lock().get_mut(&key) {
                Some(known) if known.files() == watched.files() => *known = watched,
                _ => continue, // its settings changed in the meantime
            }
            if has_changed && sinks.restart(tree, sink).is_ok() {
                tracing::info!(%tree, %sink, "the files of a sink have changed; it restarts with them");
            }
        }
    }

    fn certificate_reports(&self) -> Vec<(CertificateUse, CertificateReport)> {
        let watch = &self.0.certificates;
        let https = watch.https.lock().clone();
        let redis = watch.redis.lock().clone();
        let mut reports = Vec::new();
        reports.extend(watch.links.get().map(|links| (CertificateUse::Links, links.report())));
        reports.extend(https.map(|https| (CertificateUse::Https, https.report())));
        reports.extend(redis.map(|redis| (CertificateUse::Redis, redis.report())));
        for (key, watched) in &*watch.sinks.lock() {
            if self.0.sinks.handle(&key.0, &key.1).is_ok() {
                reports.push((CertificateUse::Sink(key.clone()), watched.report.clone()));
            }
        }
        reports
    }

    /// Returns a health problem for each certificate that expires soon or does not work, and each refused renewal.
    pub(in crate::cluster) fn certificate_troubles(&self) -> Vec<HealthProblem> {
        let (links, now_ms) = (&self.0.links, self.0.context.wall.now_millis());
        let mut troubles: Vec<HealthProblem> = links.certificate_trouble().into_iter().collect();
        for (usage, report) in self.certificate_reports() {
            let is_links = matches!(usage, CertificateUse::Links);
            // The transport has already reported the site's own certificate.
            let expiries = report.expiries.iter().filter(|expiry| !is_links || expiry.role != ChainRole::Own);
            let defects = report.defects.into_iter().filter(|defect| match defect.kind {
                // The first has its own reason, and the second is normal if peers trust other authorities.
                DefectKind::Expired | DefectKind::UnknownIssuer => false,
                DefectKind::NotForClients if is_links => links.dials_with_tls(),
                DefectKind::NotForServers if is_links => links.is_dialled_with_tls(),
                _ => true,
            });
            let refusal = report
                .refused_renewal
                .map(|cause| format!("the changed certificate files cannot be used: {cause}"));
            let subject = match &usage {
                CertificateUse::Sink((tree, sink)) => ProblemSubject::of_tree(tree).sink(sink),
                _ => ProblemSubject::site().component(usage.name()),
            };
            let problem = |cause: &Cause, error: String| {
                cause.problem(subject.clone(), &[("usage", &usage.name()), ("error", &error)])
            };
            let warnings = expiries.filter_map(|expiry| expiry_warning(expiry, now_ms));
            troubles.extend(warnings.map(|warning| problem(&causes::CERTIFICATE_EXPIRING, warning)));
            let errors = defects.map(|defect| defect.message).chain(refusal);
            troubles.extend(errors.map(|error| problem(&causes::CERTIFICATE_UNUSABLE, error)));
        }
        troubles
    }

    /// Sets the gauge of each use to the time until its first certificate expires.
    pub(in crate::cluster) fn show_certificates(&self) {
        let now_ms = self.0.context.wall.now_millis();
        let reports = self.certificate_reports();
        let mut gauges =
            SmallMap::from_iter(self.0.links.certificate_seconds_left().map(|left| ([""; 3], left)));
        for (usage, report) in &reports {
            let first = report.expiries.iter().map(|expiry| seconds_left(expiry.expires_ms, now_ms)).min();
            gauges.extend(first.map(|left| (usage.labels(), left)));
        }
        for (labels, left) in &gauges {
            CertificateSeries::new(&self.0.context.metrics, *labels).seconds_left.set(*left);
        }
        CertificateSeries::GROUP.retain(&self.0.context.metrics, &Vec::from_iter(gauges.into_keys()));
    }
}

async fn poll(site: Weak<Opaque<Inner>>, mut rounds: BackgroundLoop) {
    while let Some(site) = rounds.next_round_with(&site).await {
        Cluster(site).reread_sink_files(Reread::Certificates).await;
    }
}
