//! Every attachment of a site's report. The module that sends one describes its content.
//!
//! Release 0.6 rejects a report with more than 16 attachments, and all 16 are taken. A new shared fact must therefore
//! become a field of an existing protobuf attachment.

/// One kind of attachment.
#[derive(Debug)]
#[non_exhaustive]
pub struct Attachment {
    /// Its name in a report.
    pub name: &'static str,
    /// Its planned share of a report, in bytes. The board enforces only the total, so an attachment that grows with the
    /// number of sinks, sources or sites may use the room that others leave.
    pub budget: usize,
}

macro_rules! attachments {
    ($($constant:ident = $name:literal, $size:literal KiB;)*) => {
        $(pub const $constant: Attachment = Attachment { name: $name, budget: $size << 10 };)*
        #[cfg(test)]
        const ALL: &[Attachment] = &[$($constant),*];
    };
}

attachments! {
    DEADLINES = "deadlines", 1 KiB;
    EVICTION = "eviction", 1 KiB;
    EXPECT_EVERY = "expect_every", 1 KiB;
    HOME = "home", 4 KiB;
    INTEREST = "interest", 11 KiB;
    LINEAGE = "lineage", 36 KiB;
    LINKS = "links", 66 KiB;
    MARKS = "marks", 4 KiB;
    NEIGHBORS = "neighbors", 3 KiB;
    RETIRE = "retire", 8 KiB;
    RETURN = "return", 1 KiB;
    RETURNED = "returned", 24 KiB;
    RISKS = "risks", 8 KiB;
    SINK_STATES = "sink_states", 64 KiB;
    SINKS = "sinks", 16 KiB;
    SOURCES = "sources", 4 KiB;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{MAX_ATTACHMENT_BYTES, MAX_ATTACHMENTS};

    #[test]
    fn release_0_6_accepts_all_attachments_in_one_report() {
        assert_eq!((MAX_ATTACHMENTS, MAX_ATTACHMENT_BYTES), (16, 256 << 10), "the limits of release 0.6");
        assert!(ALL.len() <= MAX_ATTACHMENTS, "add a field to an existing attachment instead");
        assert!(ALL.iter().map(|attachment| attachment.budget).sum::<usize>() <= MAX_ATTACHMENT_BYTES);
        assert!(ALL.is_sorted_by(|a, b| a.name < b.name), "names are sorted and distinct");
    }
}
