//! [`Reporting`]: passes a peer's Welcome, acknowledgements and reports to the tree, and sends reports to the peer.

use tidewire_core::id::ClusterId;
use tidewire_core::reports::{Pulse, SiteCopy};
use tidewire_core::transport::ReportLink;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::LogView;
use tokio::time::Instant;

use crate::error::ShipError;
use crate::handshake::PeerWelcome;
use crate::outbox::Outbox;
use crate::session::Session;

/// Adds the capabilities for reports and pulses, and the starts of homes, to a Hello, if the log keeps reports.
pub(crate) fn offer(hello: &mut Frame, log: &dyn LogView) {
    if let (Some(Body::Hello(hello)), Some(board)) = (&mut hello.body, log.report_board()) {
        hello.capabilities.extend([wire::REPORTS, wire::PULSE].map(str::to_owned));
        hello.capabilities.extend(board.home_check().offer());
    }
}

/// The reports of one session. It does nothing if the log keeps no reports.
pub(crate) struct Reporting {
    peer: ClusterId,
    link: Option<ReportLink>,
}

impl Reporting {
    /// Replaces the tree's knowledge of the peer with the contents of its Welcome.
    pub(crate) fn begin(log: &dyn LogView, peer: &ClusterId, welcomed: &PeerWelcome) -> Self {
        let link = log.report_board().map(|board| {
            let mut link = ReportLink::new(board, peer.clone(), welcomed.session, welcomed.reports)
                .with_pace(welcomed.pace);
            link.welcome(SiteCopy {
                run: welcomed.run,
                frontier: welcomed.frontier.clone(),
                interest: welcomed.interest.clone(),
                incomplete: welcomed.incomplete,
            });
            link
        });
        Self { peer: peer.clone(), link }
    }

    /// Processes a frame like [`Session::receive`], after taking the reports or the frontier from it.
    pub(crate) fn receive(&mut self, frame: Frame, session: &mut Session) -> Result<bool, ShipError> {
        let taken = self.link.as_mut().map_or(Ok(false), |link| link.receive(&frame));
        if taken.map_err(|error| ShipError::Link { peer: self.peer.clone(), error })? {
            return Ok(false);
        }
        session.receive(frame, Instant::now())
    }

    /// Returns the pulses that progress has to wait for, or `None` if it is to be sent at once.
    pub(crate) fn pulse(&self, now: Instant) -> Option<Pulse> {
        self.link.as_ref()?.pulse(now)
    }

    /// Waits until there may be reports to send, or the pace may have changed. Cancel-safe.
    pub(crate) async fn due(&mut self) {
        match &mut self.link {
            Some(link) => link.due().await,
            None => std::future::pending().await,
        }
    }

    /// Queues the reports that are due. They wait while earlier ones are queued, so they cannot pile up on a slow link.
    pub(crate) fn send(&mut self, outbox: &mut Outbox) {
        let Some(link) = &mut self.link else { return };
        if outbox.has_reports() {
            link.postpone();
        } else {
            self.send_now(outbox);
        }
    }

    /// Queues the reports that the peer lacks, without the usual pause. The peer must support reports.
    pub(crate) fn send_now(&mut self, outbox: &mut Outbox) {
        self.link.iter_mut().flat_map(ReportLink::frames).for_each(|frame| outbox.push(frame));
    }
}
