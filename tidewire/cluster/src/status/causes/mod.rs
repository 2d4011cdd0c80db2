//! The catalogue of the [`Cause`]s that a site reports. Later versions add more.

pub(crate) mod backups;

use super::Cause;

/// The modules that declare causes.
static MODULES: &[&[&Cause]] = &[backups::ALL];

/// Returns every cause that this build knows.
pub fn all() -> impl Iterator<Item = &'static Cause> {
    MODULES.iter().copied().flatten().copied()
}

/// Returns the cause with this ID.
pub fn find(id: &str) -> Option<&'static Cause> {
    all().find(|cause| cause.id == id)
}
