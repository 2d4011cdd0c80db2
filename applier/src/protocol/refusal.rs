//! [`Refusal`]: the reason for refusing a link or a page, as a machine-readable kind and a human-readable message.

use std::fmt;

use tidewire_core::id::PageId;
pub(crate) use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire;

/// Why something is not taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    /// The kind.
    pub(crate) kind: RefusalKind,
    /// The found value, the expected one, and what to do.
    pub(crate) detail: String,
    /// Which page, if it was one.
    pub(crate) page: Option<PageId>,
}

impl Refusal {
    pub(crate) fn new(kind: RefusalKind, detail: impl Into<String>) -> Self {
        Self { kind, detail: detail.into(), page: None }
    }

    #[must_use]
    pub(crate) fn of_page(mut self, page: PageId) -> Self {
        self.page = Some(page);
        self
    }

    pub(crate) fn to_wire(&self) -> wire::Refusal {
        wire::Refusal {
            kind: self.kind.name().into(),
            detail: self.detail.clone(),
            retry: self.kind.may_retry(),
        }
    }

    pub(crate) fn to_page_wire(&self) -> Option<wire::PageRefusal> {
        let page_id = self.page?.get();
        Some(wire::PageRefusal { page_id, kind: self.kind.name().into(), detail: self.detail.clone() })
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.kind.name(), self.detail)
    }
}
