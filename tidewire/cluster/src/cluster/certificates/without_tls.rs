//! The certificate watch of a build without the `grpc` and `server` features, which loads no certificates.

use crate::cluster::handle::Cluster;
use crate::config::SinkConfig;
use crate::metrics::CertificateSeries;
use crate::status::HealthProblem;

/// Has no state in this build.
#[derive(Default)]
pub(in crate::cluster) struct CertificateWatch {}

impl Cluster {
    pub(in crate::cluster) async fn watch_sink_files(&self, _sink: &SinkConfig) {}

    pub(crate) async fn reread_certificates(&self) {}

    pub(in crate::cluster) fn certificate_troubles(&self) -> Vec<HealthProblem> {
        let CertificateWatch {} = &self.0.certificates;
        self.0.links.certificate_trouble().into_iter().collect()
    }

    pub(in crate::cluster) fn show_certificates(&self) {
        if let Some(seconds) = self.0.links.certificate_seconds_left() {
            CertificateSeries::new(&self.0.context.metrics, [""; 3]).seconds_left.set(seconds);
        }
    }
}
