//! [`Problems`]: the broken rules that a validation has found.

use std::collections::BTreeSet;
use std::ops::{Deref, DerefMut};

use crate::config::Problem;

/// A list of problems that leaves out those which only follow from an unreadable section of the file.
pub(super) struct Problems<'a> {
    pub(super) found: Vec<Problem>,
    /// The names of the sections that were left out of the configuration, in whole or in part.
    pub(super) unreadable: &'a BTreeSet<&'static str>,
}

impl Problems<'_> {
    /// Adds a problem that settings in `sections` could resolve, unless one of those sections is unreadable.
    pub(super) fn push_relying_on(&mut self, sections: &[&'static str], problem: Problem) {
        if !sections.iter().any(|section| self.unreadable.contains(section)) {
            self.found.push(problem);
        }
    }
}

impl Deref for Problems<'_> {
    type Target = Vec<Problem>;

    fn deref(&self) -> &Self::Target {
        &self.found
    }
}

impl DerefMut for Problems<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.found
    }
}
