//! [`Mark`]: the logical messages by which a source recognizes the work of a sink.

use std::collections::BTreeSet;

use postgres_protocol::escape::escape_literal;
use tidewire_connectors_base::internal::Hop;

const TRANSACTION_PREFIX: &str = "tidewire";
const TABLE_PREFIX: &str = "tidewire_table";
const VIA_PREFIX: &str = "tidewire_via";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Mark<'a> {
    /// The first thing in each transaction of a sink.
    Transaction { tree: &'a str },
    /// A sink that starts names its table, so that a source can halt before the first row is written back.
    Table { tree: &'a str, oid: u32 },
    /// Some of the following rows have come through these tables.
    Via(BTreeSet<Hop>),
}

impl<'a> Mark<'a> {
    /// Returns the statement that adds the mark to the current transaction.
    pub(crate) fn sql(self) -> String {
        let (prefix, content) = match self {
            Self::Transaction { tree } => (TRANSACTION_PREFIX, tree.to_owned()),
            Self::Table { tree, oid } => (TABLE_PREFIX, format!("{oid} {tree}")),
            Self::Via(hops) => (VIA_PREFIX, hops.iter().map(Hop::to_string).collect::<Vec<_>>().join(" ")),
        };
        format!("SELECT pg_logical_emit_message(true, '{prefix}', {}::text)", escape_literal(&content))
    }

    /// Returns `None` for the messages of other programs.
    pub(crate) fn parse(prefix: &[u8], content: &'a [u8]) -> Option<Self> {
        let text = || std::str::from_utf8(content).ok();
        match std::str::from_utf8(prefix).ok()? {
            TRANSACTION_PREFIX => Some(Self::Transaction { tree: text()? }),
            TABLE_PREFIX => {
                let (oid, tree) = text()?.split_once(' ')?;
                Some(Self::Table { tree, oid: oid.parse().ok()? })
            }
            VIA_PREFIX => {
                text()?.split(' ').map(|hop| hop.parse().ok()).collect::<Option<_>>().map(Self::Via)
            }
            _ => None,
        }
    }
}
