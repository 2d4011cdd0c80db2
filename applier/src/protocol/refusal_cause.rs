//! [`RefusalCause`]: the facts that a refused site needs, and that the protocol only carries as text.
//!
//! A refusal has a kind and a free-form detail. Sites of every released version write and read the phrases below, so they
//! are part of the protocol. The rest of a detail may be reworded.

use std::fmt;

use tidewire_core::id::ClusterId;

/// The cause at the start of a refusal's detail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RefusalCause {
    /// The clock of this site is too far ahead.
    ClockAhead(ClusterId),
    /// This site does not have the tree. The same kind of refusal is also used for missing rights.
    NoSuchTree(ClusterId),
}

impl RefusalCause {
    /// Finds the cause in a detail, or in a message that quotes one.
    pub fn find(text: &str) -> Option<Self> {
        if let Some((before, _)) = text.split_once(" has no tree ") {
            return ClusterId::new(before.rsplit(' ').next()?).ok().map(Self::NoSuchTree);
        }
        let (site, rest) = text.split_once("the clock of ")?.1.split_once(' ')?;
        ClusterId::new(site).ok().filter(|_| rest.starts_with("is ")).map(Self::ClockAhead)
    }
}

impl fmt::Display for RefusalCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClockAhead(site) => write!(f, "the clock of {site} is"),
            Self::NoSuchTree(site) => write!(f, "{site} has no tree"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_are_written_and_found_as_released_versions_do() {
        let site = || ClusterId::new("eu").expect("a name");
        for (cause, released) in [
            (RefusalCause::ClockAhead(site()), "the clock of eu is 60000 ms ahead of this cluster's"),
            (RefusalCause::NoSuchTree(site()), "eu has no tree t: create it there"),
        ] {
            assert!(released.starts_with(&format!("{cause} ")), "{cause}");
            assert_eq!(RefusalCause::find(released), Some(cause.clone()));
            assert_eq!(RefusalCause::find(&format!("eu refused: {released}")), Some(cause));
        }
        assert_eq!(RefusalCause::find("a seed is 60000 ms ahead of the clock of this cluster"), None);
        assert_eq!(RefusalCause::find("us may not ship tree t to eu"), None);
    }
}
