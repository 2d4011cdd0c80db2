//! [`Notice`]: the numbered statement that a site is retired or readmitted.

use serde::{Deserialize, Serialize};
use tidewire_core::id::ClusterId;
use tidewire_core::transport::refusal::RefusalCause;
use tidewire_core::transport::wire;

/// An operator's decision about one site. Of two notices about the same site the greater one counts, so the order of
/// the fields matters: the number decides, and the name of the issuer breaks ties.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(super) struct Notice {
    /// One more than the highest number of any notice that the issuer knew.
    pub(super) number: u32,
    /// The site on which the command was run.
    #[serde(with = "site_name")]
    pub(super) by: ClusterId,
    #[serde(with = "site_name")]
    pub(super) site: ClusterId,
    /// `false` for a readmission.
    pub(super) retires: bool,
    /// The site that takes over. A readmission names its issuer here.
    #[serde(with = "site_name")]
    pub(super) heir: ClusterId,
    /// The number of the site's last readmission, or 0. It tells a second retirement of a site from a notice that only
    /// changes the terms of the first.
    pub(super) after: u32,
    pub(super) accept_loss: bool,
}

impl Notice {
    pub(super) fn readmission(number: u32, by: &ClusterId, site: &ClusterId) -> Self {
        let (by, site, heir) = (by.clone(), site.clone(), by.clone());
        Self { number, by, site, retires: false, heir, after: 0, accept_loss: false }
    }

    /// Returns whether this notice belongs to the same retirement as `other`, or to a later one of the same site.
    pub(super) fn confirms(&self, other: &Self) -> bool {
        self.retires && self.site == other.site && self.after >= other.after
    }

    /// Returns the message with which links of the retired site are refused. That site reads it with
    /// [`from_refusal`](Self::from_refusal).
    pub(super) fn refusal(&self) -> String {
        let (cause, site) = (RefusalCause::Retired(self.to_wire()), &self.site);
        format!(
            "{cause}; to let it return, run `tidewire peers resume {site} --complete` on one of the remaining sites"
        )
    }

    pub(super) fn from_refusal(detail: &str) -> Option<Self> {
        let RefusalCause::Retired(notice) = RefusalCause::find(detail)? else { return None };
        Self::from_wire(&notice)
    }

    pub(super) fn to_wire(&self) -> wire::RetirementNotice {
        wire::RetirementNotice {
            site: self.site.to_string(),
            number: self.number,
            by: self.by.to_string(),
            heir: if self.retires { self.heir.to_string() } else { String::new() },
            after: self.after,
            accept_loss: self.accept_loss,
        }
    }

    /// Returns `None` for a notice that no site would issue.
    pub(super) fn from_wire(notice: &wire::RetirementNotice) -> Option<Self> {
        let (site, by) = (ClusterId::new(&notice.site).ok()?, ClusterId::new(&notice.by).ok()?);
        let wire::RetirementNotice { number, after, accept_loss, .. } = *notice;
        if site == by || after >= number {
            return None;
        }
        if notice.heir.is_empty() {
            return Some(Self::readmission(number, &by, &site));
        }
        let heir = ClusterId::new(&notice.heir).ok().filter(|heir| *heir != site)?;
        Some(Self { number, by, site, retires: true, heir, after, accept_loss })
    }
}

mod site_name {
    use serde::{Deserialize, Deserializer, Serializer};
    use tidewire_core::id::ClusterId;

    pub(super) fn serialize<S: Serializer>(site: &ClusterId, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(site.as_str())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ClusterId, D::Error> {
        ClusterId::new(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}
