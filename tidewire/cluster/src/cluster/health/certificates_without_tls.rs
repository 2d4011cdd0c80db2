//! Reports the certificate of the transport in a build without the `grpc` and `server` features, which loads no others.

use crate::cluster::Cluster;
use crate::cluster::certificates::CertificateWatch;
use crate::metrics::CertificateSeries;
use crate::status::HealthProblem;

impl Cluster {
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
