//! [`TableDescription`]: the columns and the state of one table, as a source stores them in the tree.

use std::collections::BTreeMap;

use bytes::Bytes;
use percent_encoding::percent_decode;
use serde::{Deserialize, Serialize};
use tidewire_core::tree::{SourceKeys, Tree};

/// A table of a source, stored as JSON under [`SourceKeys::table`]. It precedes the first row that has its shape.
///
/// All names are unquoted text from another system, so quote them before using them in a statement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TableDescription {
    /// The schema, such as `public`.
    pub schema: String,
    /// The name within the schema.
    pub name: String,
    /// The start of the table's keys, including the source's `key_prefix` and the final slash.
    pub prefix: String,
    /// The published columns, in the table's order.
    pub columns: Vec<ColumnDescription>,
    /// The names of the key's columns, in the order in which their values follow the prefix.
    pub key: Vec<String>,
    /// How the tree's rows relate to the table's.
    pub state: TableState,
    /// Why the table is stale or left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The system identifier of the server, to which `oid` and the numbers of the columns belong.
    pub server: u64,
    /// The table's identifier in the database. It survives a rename.
    pub oid: u32,
    /// The prefixes that the table had before it was renamed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub former_prefixes: Vec<String>,
    /// The links from the table to its parents, and from those to theirs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ancestry: Vec<ParentLink>,
    /// The links of the newest 1,000 partitions whose rows are published as this table's.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub partitions: Vec<ParentLink>,
    /// The columns that are generated or have a user-defined type, by name, as the catalog last showed them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub definitions: BTreeMap<String, ColumnDefinition>,
}

/// What determines a column's values, in a form that can be compared between databases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ColumnDefinition {
    /// The path and the base type of each scalar in a value, in order, such as `("[].price", "numeric(5,2)")`.
    pub parts: Vec<(String, String)>,
    /// The expression of a generated column. It is SQL from another system: show it, but never run it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expression: Option<String>,
    /// The bound and the expression of each partition that generates the column in its own way, ordered by bound.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub partitions: Vec<(String, String)>,
    /// A hash of the definition and extension version of each function that these expressions call, by signature.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub functions: BTreeMap<String, String>,
    /// The schema, the name and the ordered labels of each enum in a value.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub enums: Vec<(String, String, Vec<String>)>,
}

/// States that one table is a partition of another, or inherits from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ParentLink {
    /// The schema and the name of the child.
    pub child: (String, String),
    /// The schema and the name of the parent.
    pub parent: (String, String),
    /// The parent's identifier in the database. Release 0.4 stores none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent_oid: Option<u32>,
    /// Whether the parent was dropped together with the table.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_parent_dropped: bool,
    /// The bound of a partition, such as `FOR VALUES IN (1)`. It is SQL from another system: show it, but never run it.
    pub bound: Option<String>,
    /// The strategy (`r`, `l` or `h`) and the columns by which the child is partitioned in turn, unless it uses expressions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partitioned_by: Option<(char, Vec<String>)>,
}

/// How the rows in the tree relate to those of a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TableState {
    /// The table is being copied or compared, or waits for that. Rows may be missing or have an older shape.
    #[default]
    Uncopied,
    /// The tree follows the table.
    Current,
    /// A migration has changed rows without sending them. New changes arrive, but other rows have an older shape.
    Stale,
    /// The table cannot be read, for example because it has no key. The tree keeps any rows that it had.
    LeftOut,
    /// The table was dropped, renamed or removed from the publication. The tree keeps its rows.
    Removed,
}

/// A published column.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ColumnDescription {
    /// The name, which is also that of the field in a row.
    pub name: String,
    /// The column's number in the table, which survives a rename. 0 if it is unknown.
    pub number: i16,
    /// While `number` is unknown, the number that a later catalog has for this name. Masks must not rely on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub later_number: Option<i16>,
    /// The declared type.
    #[serde(rename = "type")]
    pub data_type: TypeDescription,
    /// Whether the column was declared `NOT NULL` when the catalog was read. Rows may still have nulls.
    pub is_required: bool,
    /// Whether the database computes the column from others. Only PostgreSQL 18 and later can publish such columns.
    pub is_generated: bool,
    /// The names that the column has had, or may have had if the catalog no longer tells.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub former_names: Vec<String>,
}

/// A type, with the types that it is built from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TypeDescription {
    /// The schema, which is `pg_catalog` for built-in types.
    pub schema: String,
    /// The name in `pg_type`, such as `int4`, `timestamptz` or `_text`.
    pub name: String,
    /// PostgreSQL's type modifier, such as 24 for `varchar(20)`. An array and its element have the same one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub modifier: Option<i32>,
    /// How the type is built.
    pub kind: TypeKind,
}

/// How a type is built.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TypeKind {
    /// Any other type, including ranges and composite types.
    #[default]
    Plain,
    /// An enum.
    Enum,
    /// A domain over this type.
    Domain(Box<TypeDescription>),
    /// An array of this type, with any number of dimensions.
    Array(Box<TypeDescription>),
}

impl TableDescription {
    /// Returns the stored form.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).unwrap_or_default().into()
    }

    /// Reads the stored form, ignoring unknown fields. Returns `None` if it is damaged or has an unknown state.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    /// Returns the descriptions that `tree` has for a source now, ordered by prefix.
    pub fn read_all(tree: &Tree, source: &str) -> Vec<Self> {
        let rows = tree.local_rows(&SourceKeys::new(source).table(b""), None, usize::MAX);
        rows.iter().filter_map(|row| Self::decode(&row.value)).collect()
    }

    /// Returns the name for messages and commands: `orders` in the schema `public`, and otherwise `sales.orders`.
    pub fn display_name(&self) -> String {
        if self.schema == "public" { self.name.clone() } else { format!("{}.{}", self.schema, self.name) }
    }

    /// Returns the column with this name.
    pub fn column(&self, name: &str) -> Option<&ColumnDescription> {
        self.columns.iter().find(|column| column.name == name)
    }

    /// Returns the schema and the name of the topmost table of which this one is a partition.
    pub fn partition_root(&self) -> Option<&(String, String)> {
        let is_topmost = |link: &&ParentLink| self.ancestry.iter().all(|other| other.child != link.parent);
        self.ancestry.iter().filter(|link| link.bound.is_some()).find(is_topmost).map(|link| &link.parent)
    }

    /// Returns `SCHEMA.TABLE` for the table, or for its topmost parent if it is a partition.
    pub fn root_name(&self) -> String {
        let (schema, name) =
            self.partition_root().map_or((&self.schema, &self.name), |root| (&root.0, &root.1));
        format!("{schema}.{name}")
    }

    /// Returns PostgreSQL's text form of each key column in a row's key, or `None` if the key is not of this table.
    pub fn key_values(&self, key: &[u8]) -> Option<Vec<String>> {
        let parts = key.strip_prefix(self.prefix.as_bytes())?.split(|byte| *byte == b'/');
        parts.map(unescape).collect::<Option<Vec<_>>>().filter(|values| values.len() == self.key.len())
    }
}

fn unescape(part: &[u8]) -> Option<String> {
    // A source escapes every percent sign, so a key with a bare one is not a row's.
    let is_escape =
        |rest: &[u8]| rest.get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
    if !part.split(|byte| *byte == b'%').skip(1).all(is_escape) {
        return None;
    }
    percent_decode(part).decode_utf8().ok().map(String::from)
}

impl ColumnDescription {
    /// Returns the column's number, or else the one that a later catalog has for its name. 0 if neither is known.
    pub fn latest_number(&self) -> i16 {
        self.later_number.unwrap_or(self.number)
    }
}

impl TypeDescription {
    /// Describes a built-in type that is not an array.
    pub fn builtin(name: &str, modifier: Option<i32>) -> Self {
        Self { schema: "pg_catalog".to_owned(), name: name.to_owned(), modifier, kind: TypeKind::Plain }
    }

    /// Describes a type that was dropped before a source of change events could look it up.
    pub fn unknown() -> Self {
        Self::builtin("unknown", None)
    }

    /// Returns the type that remains when all domains are resolved.
    pub fn base(&self) -> &Self {
        match &self.kind {
            TypeKind::Domain(base) => base.base(),
            _ => self,
        }
    }

    /// Returns the type of the elements, if this is an array or a domain over one.
    pub fn element(&self) -> Option<&Self> {
        match &self.base().kind {
            TypeKind::Array(element) => Some(element),
            _ => None,
        }
    }

    /// Returns whether every PostgreSQL server has the type.
    pub fn is_builtin(&self) -> bool {
        self.schema == "pg_catalog"
    }
}
