//! [`ColumnLayout`]: turns the cells of a row into a key and a value. Does no I/O.

use std::collections::HashMap;

use clap::ValueEnum;
use percent_encoding::percent_encode_byte;
use serde::de::IgnoredAny;

use super::CsvArgs;
use super::header::{folded, listing};
use super::rows::CsvRow;

/// The JSON type that the cells of a column get.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum CellType {
    #[value(alias = "string")]
    Text,
    #[value(alias = "int")]
    Integer,
    Number,
    #[value(alias = "bool")]
    Boolean,
    Json,
}

pub(super) fn parse_column_type(text: &str) -> Result<(String, CellType), &'static str> {
    let parsed = text
        .rsplit_once('=')
        .and_then(|(name, kind)| Some((name.to_owned(), CellType::from_str(kind, true).ok()?)));
    parsed.ok_or("write NAME=TYPE, where TYPE is text, integer, number, boolean or json")
}

impl CellType {
    /// Appends a cell as JSON, or returns what it should have been.
    fn write(self, cell: &str, json: &mut Vec<u8>) -> Result<(), &'static str> {
        let trimmed = cell.trim();
        let text = match self {
            Self::Text => return serde_json::to_writer(json, cell).map_err(|_| "text"),
            _ if trimmed.is_empty() => "null",
            Self::Integer => &json_number(trimmed)
                .filter(|number| !number.contains(['.', 'e', 'E']))
                .ok_or("an integer")?,
            Self::Number => &json_number(trimmed).ok_or("a number such as 1234.5, without commas")?,
            Self::Boolean => match trimmed.to_ascii_lowercase().as_str() {
                "true" | "t" | "yes" | "1" => "true",
                "false" | "f" | "no" | "0" => "false",
                _ => return Err("true or false"),
            },
            Self::Json => serde_json::from_str::<IgnoredAny>(trimmed).map(|_| trimmed).map_err(|_| "JSON")?,
        };
        json.extend_from_slice(text.as_bytes());
        Ok(())
    }
}

/// Rewrites numbers such as `+007` and `.5` as JSON requires. It works on the text, so no digit is rounded away.
fn json_number(text: &str) -> Option<String> {
    let sign = if text.starts_with('-') { "-" } else { "" };
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let digits = unsigned.trim_start_matches('0');
    let zero = if digits.starts_with(|c: char| c.is_ascii_digit()) { "" } else { "0" };
    let number = format!("{sign}{zero}{digits}");
    let has_start = unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.');
    (has_start && serde_json::from_str::<IgnoredAny>(&number).is_ok()).then_some(number)
}

struct CsvColumn {
    name: String,
    /// The name in JSON, followed by a colon.
    label: String,
    /// The folded cell of the header. It is empty for a column without a name.
    heading: String,
    cell_type: CellType,
}

/// The columns of a file, and what the options make of them.
pub(super) struct ColumnLayout {
    columns: Vec<CsvColumn>,
    keys: Vec<usize>,
    value: Option<usize>,
    /// Whether every separator in the header has a space after it. Spaces around cells are then not data.
    is_padded: bool,
    null_marker: Option<String>,
    min_width: usize,
    first_row_width: Option<usize>,
}

impl ColumnLayout {
    pub(super) fn new(header: &CsvRow, args: &CsvArgs) -> Result<Self, String> {
        let names =
            (0..header.cells.len()).map(|index| Ok(cell_text(header, index, true)?.trim().to_owned()));
        let names = names.collect::<Result<Vec<String>, String>>()?;
        let named_width = names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        let columns = names.iter().enumerate().map(|(index, name)| CsvColumn {
            name: if name.is_empty() { format!("column_{}", index + 1) } else { name.clone() },
            label: String::new(),
            heading: folded(name.as_bytes()),
            cell_type: CellType::Text,
        });
        let mut columns: Vec<CsvColumn> = columns.collect();
        // The spelling of the options wins, so that one command stores the same fields for `ID` and for `id`.
        let mut choose = |name: &str, cell_type| {
            let number =
                name.parse::<usize>().ok().filter(|_| !args.has_header() && position(&names, name).is_err());
            let name =
                number.and_then(|number| names.get(number.checked_sub(1)?)).map_or(name, String::as_str);
            let index = position(&names, name)?;
            (columns[index].name, columns[index].cell_type) = (name.trim().to_owned(), cell_type);
            Ok::<_, String>(index)
        };
        let keys =
            args.key_column.iter().map(|name| choose(name, CellType::Text)).collect::<Result<_, _>>()?;
        let value = args.value_column.as_deref().map(|name| choose(name, CellType::Text)).transpose()?;
        for (name, cell_type) in &args.column_type {
            choose(name, *cell_type)?;
        }
        let mut seen = HashMap::new();
        for (index, column) in columns.iter_mut().enumerate().filter(|_| value.is_none()) {
            if let Some(earlier) = seen.insert(column.name.clone(), index) {
                return Err(same_name(earlier, index, &column.name));
            }
            column.label = format!("{}:", serde_json::Value::from(column.name.as_str()));
        }
        let is_padded = header.is_padded(named_width);
        let min_width = if args.allow_short_rows { 0 } else { named_width };
        Ok(Self {
            columns,
            keys,
            value,
            is_padded,
            null_marker: args.null.clone(),
            min_width,
            first_row_width: None,
        })
    }

    /// Returns whether the header has a cell such as `12.50` or `2024-01-31`, or names a key column such as `A-17`.
    pub(super) fn has_data_in_header(&self) -> bool {
        self.columns.iter().enumerate().any(|(index, CsvColumn { heading, .. })| {
            heading.contains(|c: char| c.is_ascii_digit())
                && (self.keys.contains(&index) || !heading.contains(char::is_alphabetic))
        })
    }

    /// Returns whether a row repeats the header, as in files that were joined with `cat`.
    pub(super) fn is_header(&self, row: &CsvRow) -> bool {
        self.columns.len() > 1
            && row.cells.len() == self.columns.len()
            && row.cells.iter().zip(&self.columns).all(|(cell, column)| folded(cell) == column.heading)
    }

    /// Checks that each cell of a row is under its heading.
    pub(super) fn check_width(&mut self, row: &CsvRow) -> Result<(), String> {
        let (width, expected) = (row.cells.len(), self.columns.len());
        if width < self.min_width {
            return Err(format!(
                "the row has only {width} of {} cells; remove it if it is a footer, or add \
                 --allow-short-rows if its last cells are empty",
                self.min_width
            ));
        }
        let advice = "put quotes around cells that contain the separator";
        if row.cells.iter().skip(expected).any(|cell| !cell.trim_ascii().is_empty()) {
            return Err(format!("the row has {width} cells, but there are {expected} columns; {advice}"));
        }
        // Some programs end every row with a separator. If only some rows do, their cells have probably shifted.
        let usual = *self.first_row_width.get_or_insert(width);
        if width.max(expected) != usual.max(expected) {
            return Err(format!(
                "the row has {width} cells, but the first row has {usual} and the header {expected}; {advice}"
            ));
        }
        Ok(())
    }

    /// Returns whether a cell is the null marker. Exports put quotes around real text that looks like it.
    fn is_null(&self, row: &CsvRow, index: usize, cell: &str) -> bool {
        self.null_marker.as_deref() == Some(cell) && row.quoted.get(index) != Some(&true)
    }

    /// Returns the key of a row. Several cells are joined as the PostgreSQL source joins a primary key, so `a/b` and `c`
    /// give `a%2Fb/c`, which no other pair does.
    fn key(&self, row: &CsvRow) -> Result<String, String> {
        let mut key = String::new();
        for &index in &self.keys {
            let cell = cell_text(row, index, self.is_padded)?;
            if cell.trim().is_empty() {
                return Err(format!("the key column {:?} is empty", self.columns[index].name));
            }
            if self.is_null(row, index, cell) {
                return Err(format!("the key column {:?} is null", self.columns[index].name));
            }
            if self.keys.len() == 1 {
                return Ok(cell.to_owned());
            }
            key.extend((!key.is_empty()).then_some('/'));
            for character in cell.chars() {
                match u8::try_from(character) {
                    Ok(byte @ (b'%' | b'/' | 0..0x20 | 0x7f)) => key.push_str(percent_encode_byte(byte)),
                    _ => key.push(character),
                }
            }
        }
        Ok(key)
    }

    /// Returns the key and the value of a row.
    pub(super) fn entry(&self, row: &CsvRow) -> Result<(String, String), String> {
        let key = self.key(row)?;
        if let Some(value) = self.value {
            return Ok((key, cell_text(row, value, self.is_padded)?.to_owned()));
        }
        let mut json = Vec::with_capacity(row.cells.as_slice().len() + 16 * self.columns.len());
        for (index, column) in self.columns.iter().enumerate() {
            let cell = cell_text(row, index, self.is_padded)?;
            if column.heading.is_empty() && cell.trim().is_empty() {
                continue;
            }
            json.push(if json.is_empty() { b'{' } else { b',' });
            json.extend_from_slice(column.label.as_bytes());
            if self.is_null(row, index, cell) {
                json.extend_from_slice(b"null");
                continue;
            }
            let written = column.cell_type.write(cell, &mut json);
            written.map_err(|expected| {
                format!(
                    "the column {:?} must be {expected}, but has {cell:?}; if that marks a missing value, \
                     name it with --null",
                    column.name
                )
            })?;
        }
        json.push(b'}');
        Ok((key, String::from_utf8(json).expect("all its parts are text")))
    }
}

fn cell_text(row: &CsvRow, index: usize, is_padded: bool) -> Result<&str, String> {
    let (cell, number) = (row.cells.get(index).unwrap_or_default(), index + 1);
    let text = std::str::from_utf8(cell).map_err(|_| {
        format!("cell {number} is not UTF-8 text; name the file's encoding, for example with --encoding windows-1252")
    })?;
    if !is_padded || row.quoted.get(index) == Some(&true) {
        return Ok(text);
    }
    if row.uses_quoting && text.trim_ascii().starts_with('"') {
        return Err(format!(
            "cell {number} has a space before its quote, so the quote may or may not be data; remove the space, \
             or add --no-quoting if the file never quotes its cells"
        ));
    }
    Ok(text.trim_ascii())
}

/// Finds a column. Upper and lower case matter only if they tell two columns apart.
fn position(names: &[String], wanted: &str) -> Result<usize, String> {
    let heading = folded(wanted.as_bytes());
    let mut found: Vec<usize> =
        (0..names.len()).filter(|index| folded(names[*index].as_bytes()) == heading).collect();
    if found.iter().any(|index| names[*index] == wanted) {
        found.retain(|index| names[*index] == wanted);
    }
    match found[..] {
        [] => Err(format!("the file has no column {wanted:?}; it has: {}", listing(names))),
        [only] => Ok(only),
        [first, second, ..] => Err(same_name(first, second, wanted)),
    }
}

fn same_name(first: usize, second: usize, name: &str) -> String {
    format!("columns {} and {} are both called {name:?}; rename one", first + 1, second + 1)
}
