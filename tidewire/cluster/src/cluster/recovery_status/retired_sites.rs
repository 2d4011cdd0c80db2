//! [`RetirementFacts`]: what the parts of a site need to know about retirements.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;

use super::RecoveryStatus;
use crate::retirement::{RetirementStage, RetirementStatus};
use crate::status::causes::retirements as causes;
use crate::status::{HealthProblem, ProblemSubject};

/// A summary of the stored notices.
#[derive(Debug, Default)]
pub(in crate::cluster) struct RetirementFacts {
    /// The number of the latest notice about each site, which either retires or readmits it.
    pub(in crate::cluster) notice_numbers: SmallMap<ClusterId, u32>,
    pub(in crate::cluster) successions: SmallMap<ClusterId, Succession>,
}

/// The retirement of one site.
#[derive(Clone, Debug)]
pub(in crate::cluster) struct Succession {
    pub(in crate::cluster) by: ClusterId,
    pub(in crate::cluster) heir: ClusterId,
    pub(in crate::cluster) stage: RetirementStage,
    pub(in crate::cluster) accepts_loss: bool,
    /// Whether this site has taken over as the heir.
    pub(in crate::cluster) has_handed_over: bool,
}

impl RecoveryStatus {
    pub(in crate::cluster) fn publish_retirements(&self, facts: RetirementFacts) {
        *self.retirements.lock() = facts;
    }

    /// Returns the retirement of `site`, or `None` if it is not retired.
    pub(in crate::cluster) fn succession(&self, site: &ClusterId) -> Option<Succession> {
        self.retirements.lock().successions.get(site).cloned()
    }

    pub(in crate::cluster) fn retirements(&self) -> Vec<RetirementStatus> {
        let status = |(site, succession): (&ClusterId, &Succession)| RetirementStatus {
            id: site.to_string(),
            by: succession.by.to_string(),
            heir: succession.heir.to_string(),
            stage: succession.stage,
        };
        self.retirements.lock().successions.iter().map(status).collect()
    }

    /// Returns why this site refuses writes, if the others have retired it.
    pub(in crate::cluster) fn own_retirement(&self) -> Option<HealthProblem> {
        let by = self.succession(&self.site)?.by;
        Some(causes::RETIRED.problem(ProblemSubject::site(), &[("peer", &by), ("site", &self.site)]))
    }

    /// Returns the number of the latest notice that has retired or readmitted `site`, or 0 if there is none.
    pub(in crate::cluster) fn notice_number(&self, site: &ClusterId) -> u32 {
        self.retirements.lock().notice_numbers.get(site).copied().unwrap_or(0)
    }

    /// Returns a number that changes with every retirement and readmission.
    pub(in crate::cluster) fn notice_sum(&self) -> u64 {
        self.retirements.lock().notice_numbers.values().copied().map(u64::from).sum()
    }

    /// Checks that this site, `me`, may end the sagas of `site`.
    ///
    /// The handover begins only when all survivors have the same writes of the lost site, and of an earlier heir that
    /// was lost too. From then on, the heir knows of every commit that any survivor has.
    pub(in crate::cluster) fn check_inherits_sagas(&self, site: &ClusterId) -> Result<(), Error> {
        let Some(Succession { heir, has_handed_over, .. }) = self.succession(site) else {
            let message = format!(
                "the saga belongs to {site}; end it there, or if {site} is lost, run `tidewire peers retire {site}` and \
                 end it on the heir"
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        };
        if heir != self.site {
            let message = format!("the saga belongs to the retired site {site}; end it on its heir {heir}");
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        if !has_handed_over {
            let message = format!(
                "this site has not taken over from {site} yet; retry once its retirement is complete"
            );
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        Ok(())
    }
}
