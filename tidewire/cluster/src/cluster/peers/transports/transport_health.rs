//! [`TransportHealth`]: remembers the damaged frames and the failed listeners of one transport, and describes them.

use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::metrics::Metrics;
use tidewire_core::transport::{extend_timeout, names_lost_message};
use tokio::time::Instant;

use crate::metrics::SiteSeries;
use crate::status::causes::links as causes;
use crate::status::{HealthProblem, ProblemSubject};

/// How long damage is reported. This is longer than a shipper waits between two attempts.
const DAMAGE_SHOWN_FOR: Duration = causes::FRAMES_DAMAGED.reported_for();
/// How long a listener that has failed repeatedly must last without a caller until it counts as working.
const PROBATION: Duration = Duration::from_secs(10);

/// Where a transport comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransportSource<'a> {
    BuiltIn,
    /// The embedding program has replaced the built-in transport.
    Program,
    /// The configuration defines it under this name.
    Named(&'a str),
}

/// A series of failures to listen or to accept.
struct ListenFailures {
    last: LinkError,
    count: u32,
    /// Since when there is a listener again.
    replaced_at: Option<Instant>,
}

impl ListenFailures {
    fn are_recent(&self) -> bool {
        self.replaced_at.is_none_or(|at| at.elapsed() < PROBATION)
    }
}

#[derive(Default)]
struct Findings {
    /// The latest damage, and when it was found.
    damage: Option<(String, Instant)>,
    /// The damaged and repeated frames that the metric does not include yet.
    uncounted_frames: u64,
    failures: Option<ListenFailures>,
    address: Option<String>,
}

/// What a site has found out about one of its transports.
pub(super) struct TransportHealth {
    /// The name in logs, metrics and the subjects of problems.
    name: String,
    /// The name in sentences.
    title: String,
    is_custom: bool,
    damage_shown_for: Duration,
    findings: Mutex<Findings>,
}

impl TransportHealth {
    pub(super) fn new(source: TransportSource<'_>, round_trip: Duration) -> Self {
        let (name, title) = match source {
            TransportSource::BuiltIn => ("grpc", "the gRPC transport".to_owned()),
            TransportSource::Program => ("custom", "this program's custom transport".to_owned()),
            TransportSource::Named(name) => (name, format!("the transport {name:?}")),
        };
        Self {
            name: name.to_owned(),
            title,
            is_custom: source != TransportSource::BuiltIn,
            damage_shown_for: extend_timeout(DAMAGE_SHOWN_FOR, round_trip),
            findings: Mutex::default(),
        }
    }

    pub(super) fn is_custom(&self) -> bool {
        self.is_custom
    }

    /// Updates the metric.
    pub(super) fn show(&self, metrics: &Metrics) {
        let count = std::mem::take(&mut self.findings.lock().uncounted_frames);
        SiteSeries::new(metrics, []).damaged_frames.with(&self.name).inc_by(count);
    }

    /// Returns the address of the latest listener.
    pub(super) fn address(&self) -> Option<String> {
        self.findings.lock().address.clone()
    }

    /// Counts a repeated frame. It is dropped and does no harm, so it is no problem for health.
    pub(super) fn note_repeat(&self, peer: &str) {
        self.findings.lock().uncounted_frames += 1;
        tracing::debug!(transport = self.name, peer, "dropped a repeated frame");
    }

    /// Records damage, and returns the error with which its link ends.
    pub(super) fn note_damage(&self, finding: &str) -> LinkError {
        self.findings.lock().uncounted_frames += 1;
        let message = if self.is_custom {
            format!("{finding}; the likely cause is {}", self.title)
        } else {
            format!("{finding}; the likely cause is the network, or a proxy between the sites")
        };
        let earlier = self.findings.lock().damage.replace((message.clone(), Instant::now()));
        if earlier.is_none_or(|(_, at)| at.elapsed() >= self.damage_shown_for) {
            tracing::warn!(
                transport = self.name,
                finding,
                "a link does not deliver frames as they were sent"
            );
        }
        LinkError::new(LinkErrorKind::Protocol, message)
    }

    /// Records why a link has ended, if the medium cannot carry one of its messages. The next link connects and looks
    /// healthy until it fails in the same way, so the status of the link does not show this.
    pub(super) fn note_link_error(&self, error: &LinkError) {
        let cause = error.to_string();
        if names_lost_message(&cause) {
            let message = format!("{} loses messages: {cause}", self.title);
            self.findings.lock().damage = Some((message, Instant::now()));
        }
    }

    /// Records a failure to listen or to accept. Returns how many came directly before it.
    pub(super) fn note_listen_failure(&self, error: LinkError) -> u32 {
        let mut findings = self.findings.lock();
        let earlier = findings.failures.take().filter(ListenFailures::are_recent).map_or(0, |it| it.count);
        if earlier == 0 {
            tracing::warn!(transport = self.name, %error, "a transport accepts no links; retrying");
        }
        findings.failures =
            Some(ListenFailures { last: error, count: earlier.saturating_add(1), replaced_at: None });
        earlier
    }

    pub(super) fn note_listening(&self, address: String) {
        let mut findings = self.findings.lock();
        if let Some(failures) = &mut findings.failures {
            tracing::info!(transport = self.name, address, "transport listening again");
            failures.replaced_at = Some(Instant::now());
        }
        findings.address = Some(address);
    }

    pub(super) fn note_accepted(&self) {
        self.findings.lock().failures = None;
    }

    pub(super) fn damage_problem(&self) -> Option<HealthProblem> {
        let (message, at) = self.findings.lock().damage.clone()?;
        let cause = if names_lost_message(&message) {
            &causes::MESSAGE_LOST
        } else if self.is_custom {
            &causes::TRANSPORT_FAULTY
        } else {
            &causes::FRAMES_DAMAGED
        };
        (at.elapsed() < self.damage_shown_for).then(|| cause.problem(self.subject(), &[("error", &message)]))
    }

    pub(super) fn listen_problem(&self) -> Option<HealthProblem> {
        let findings = self.findings.lock();
        let is_current = |it: &&ListenFailures| it.replaced_at.is_none() || (it.count > 1 && it.are_recent());
        let error = &findings.failures.as_ref().filter(is_current)?.last;
        // A medium that is down affects all sites alike, and they must keep serving their clients.
        let cause = match error.kind() {
            LinkErrorKind::Unreachable => &causes::MEDIUM_DOWN,
            _ => &causes::NOT_LISTENING,
        };
        Some(cause.problem(self.subject(), &[("transport", &self.title), ("error", &error)]))
    }

    fn subject(&self) -> ProblemSubject {
        ProblemSubject::site().component(&self.name)
    }
}
