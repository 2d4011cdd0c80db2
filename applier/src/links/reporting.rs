//! The applier's end of the exchange of reports on a link.

use tidewire_core::transport::wire::{self, Frame};
use tidewire_core::transport::{PeerPace, ReportLink};
use tokio::time::Instant;

use crate::apply::applier::Applier;
use crate::links::link::{End, Running};
use crate::links::port::{Ending, Port};
use crate::protocol::refusal::{Refusal, RefusalKind};

/// Completes a Welcome with the facts that reports need, and starts the exchange. Returns `None` and withdraws the
/// capabilities if the tree keeps no reports.
pub(super) fn begin(
    applier: &Applier,
    port: &Port,
    pace: PeerPace,
    welcome: &mut wire::Welcome,
) -> Option<ReportLink> {
    let Some(board) = applier.target().report_board() else {
        welcome.capabilities.retain(|capability| capability != wire::REPORTS && capability != wire::PULSE);
        return None;
    };
    (welcome.run, welcome.incomplete) = (board.run().get(), applier.target().is_incomplete());
    welcome.capabilities.extend(board.home_check().offer());
    let exchanges = welcome.capabilities.iter().any(|capability| capability == wire::REPORTS);
    Some(ReportLink::new(board, port.peer.clone(), port.number, exchanges).with_pace(pace))
}

/// Waits until there may be reports to send, or the pace may have changed. Cancel-safe.
pub(super) async fn due(reports: &mut Option<ReportLink>) {
    match reports {
        Some(link) => link.due().await,
        None => std::future::pending().await,
    }
}

impl Running {
    /// Returns whether progress waits for pulses on this link.
    pub(super) fn is_pulsing(&self) -> bool {
        self.reports.as_ref().is_some_and(|link| link.pulse(Instant::now()).is_some())
    }

    /// Sends the reports that the peer does not have yet.
    pub(super) async fn send_reports(&mut self) -> Result<(), End> {
        let frames = self.reports.as_mut().map(ReportLink::frames).unwrap_or_default();
        for frame in frames {
            self.send(frame).await?;
        }
        Ok(())
    }

    /// Passes the reports in a frame to the tree. Returns `false` for any other frame.
    pub(super) fn take_reports(&mut self, frame: &Frame) -> Result<bool, End> {
        let taken = self.reports.as_mut().map_or(Ok(false), |link| link.receive(frame));
        taken.map_err(|error| {
            let detail = format!("{error}; upgrade the older of the two sites, or report a bug");
            End::Here(Ending::Refused(Refusal::new(RefusalKind::Malformed, detail)))
        })
    }
}
