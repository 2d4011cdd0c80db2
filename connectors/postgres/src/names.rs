//! The names of tables and columns: how settings spell them, and how they are quoted in SQL.

use std::fmt;

/// PostgreSQL silently truncates longer names, which could turn two names into one.
const MAX_NAME_BYTES: usize = 63;

/// Quotes a name for SQL, so that it stays a name whatever characters it contains.
pub(crate) fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Returns the reason if PostgreSQL cannot store `name` unchanged.
pub(crate) fn check_identifier(name: &str) -> Result<(), String> {
    if name.is_empty() || name.len() > MAX_NAME_BYTES || name.contains('\0') {
        return Err(format!("{name:?} must have 1 to {MAX_NAME_BYTES} bytes and no NUL character"));
    }
    Ok(())
}

/// The name of a table, with an optional schema. It is displayed as quoted SQL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableName {
    pub(crate) schema: Option<String>,
    pub(crate) name: String,
}

impl TableName {
    /// Parses `TABLE` or `SCHEMA.TABLE`. Case is preserved. A part that contains a dot or starts with a double quote is
    /// written in double quotes, as in SQL: `sales."orders.2024"`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let parse = || match split_name(text)? {
            (name, "") => Some(Self { schema: None, name }),
            (schema, rest) => {
                let (name, rest) = split_name(rest.strip_prefix('.')?)?;
                rest.is_empty().then_some(Self { schema: Some(schema), name })
            }
        };
        let table = parse().ok_or_else(|| {
            format!(
                "{text:?} must be TABLE or SCHEMA.TABLE; put double quotes around a name that contains a dot"
            )
        })?;
        table.schema.iter().chain([&table.name]).try_for_each(|name| check_identifier(name))?;
        Ok(table)
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(schema) = &self.schema {
            write!(f, "{}.", quote_identifier(schema))?;
        }
        f.write_str(&quote_identifier(&self.name))
    }
}

/// Returns the first name in `text` and the text after it, or `None` if a closing quote is missing.
fn split_name(text: &str) -> Option<(String, &str)> {
    let Some(mut rest) = text.strip_prefix('"') else {
        let (name, rest) = text.split_at(text.find('.').unwrap_or(text.len()));
        return Some((name.to_owned(), rest));
    };
    let mut name = String::new();
    loop {
        let (part, after) = rest.split_once('"')?;
        name.push_str(part);
        let Some(after) = after.strip_prefix('"') else { return Some((name, after)) };
        name.push('"');
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_name_keeps_every_character() {
        for (setting, sql) in [
            ("Orders", r#""Orders""#),
            ("sales.open orders", r#""sales"."open orders""#),
            (r#""a.b"."c""d""#, r#""a.b"."c""d""#),
            (r#"x"; DROP TABLE y; --"#, r#""x""; DROP TABLE y; --""#),
        ] {
            let table = TableName::parse(setting).expect(setting);
            assert_eq!(table.to_string(), sql);
            assert_eq!(TableName::parse(sql), Ok(table));
        }
        for wrong in ["", "a.", ".a", "a.b.c", "\"a", "\"a\"b", "a\0", &"é".repeat(32)] {
            assert!(TableName::parse(wrong).is_err(), "{wrong:?}");
        }
    }
}
