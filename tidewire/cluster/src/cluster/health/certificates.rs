//! Turns the reports on all certificates in use into health problems and metrics, and reads their files again.

use std::sync::Arc;

use tidewire_connectors::tls::{CertificateReport, ChainRole, DefectKind, Renewable, renew_now};
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::small_map::SmallMap;

use crate::cluster::Cluster;
use crate::cluster::certificates::{expiry_warning, seconds_left};
use crate::cluster::sinks::watched_files::Reread;
use crate::metrics::CertificateSeries;
use crate::status::causes::site as causes;
use crate::status::{Cause, HealthProblem, ProblemSubject};

/// What a set of certificates is used for.
enum CertificateUse {
    Links,
    Https,
    Redis,
    Sink((TreeName, SinkName)),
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

impl Cluster {
    /// Reads all certificates and the secrets of sinks again, and starts using those that have changed.
    #[doc(hidden)]
    pub async fn reread_certificates(&self) {
        let watch = &self.0.certificates;
        let links = watch.links.get().map(|links| links.clone() as Arc<dyn Renewable>);
        let listeners = [links, watch.https.lock().clone(), watch.redis.lock().clone()];
        for certificate in listeners.into_iter().flatten() {
            if self.0.context.tasks.blocking(move || renew_now(&*certificate)).await.is_err() {
                return; // the site is stopping
            }
        }
        self.0.sinks.reread_sink_files(Reread::CertificatesAndSecrets).await;
    }

    fn certificate_reports(&self) -> Vec<(CertificateUse, CertificateReport)> {
        let watch = &self.0.certificates;
        let https = watch.https.lock().clone();
        let redis = watch.redis.lock().clone();
        let mut reports = Vec::new();
        reports.extend(watch.links.get().map(|links| (CertificateUse::Links, links.report())));
        reports.extend(https.map(|https| (CertificateUse::Https, https.report())));
        reports.extend(redis.map(|redis| (CertificateUse::Redis, redis.report())));
        let of_sinks = self.0.sinks.sink_certificate_reports().into_iter();
        reports.extend(of_sinks.map(|(key, report)| (CertificateUse::Sink(key), report)));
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
