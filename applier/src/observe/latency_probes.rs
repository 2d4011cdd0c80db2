//! [`LatencyProbes`]: closed timestamps that are used to measure replication latency. Does no I/O.

use tidewire_core::causal::VersionVector;
use tidewire_core::id::{Hlc, OriginTag};

/// The maximum number of pending probes. Additional probes are not measured.
const MOST: usize = 256;

/// Latency probes that have arrived but that the frontier has not reached yet.
#[derive(Debug, Default)]
pub(crate) struct LatencyProbes(Vec<(OriginTag, Hlc)>);

impl LatencyProbes {
    /// Adds a probe. It completes once all earlier writes of its origin are applied.
    pub(crate) fn add(&mut self, origin: OriginTag, closed: Hlc) {
        if self.0.len() < MOST {
            self.0.push((origin, closed));
        }
    }

    /// Removes and returns the probes that the frontier has reached.
    pub(crate) fn arrived(&mut self, frontier: &VersionVector) -> Vec<(OriginTag, Hlc)> {
        self.0.extract_if(.., |(origin, closed)| frontier.get(*origin) >= *closed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_arrives_once_and_only_when_its_promise_holds() {
        let (a, b) = (OriginTag::new(1), OriginTag::new(2));
        let mut latency_probes = LatencyProbes::default();
        latency_probes.add(a, Hlc::new(5));
        latency_probes.add(b, Hlc::new(5));
        let mut frontier = VersionVector::default();
        frontier.raise(a, Hlc::new(4));
        assert_eq!(latency_probes.arrived(&frontier), []);
        frontier.raise(a, Hlc::new(9));
        assert_eq!(latency_probes.arrived(&frontier), [(a, Hlc::new(5))]);
        assert_eq!(latency_probes.arrived(&frontier), []);
        (0..2 * MOST).for_each(|_| latency_probes.add(b, Hlc::new(5)));
        frontier.raise(b, Hlc::new(5));
        assert_eq!(latency_probes.arrived(&frontier).len(), MOST, "bounded");
    }
}
