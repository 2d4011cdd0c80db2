//! Detects the format of a file that is not JSON lines, so that `load` can suggest a conversion.

use super::encoding::WIDE_TEXT_ADVICE;

/// The number of bytes of a line that are examined. Parsed JSON takes many times the memory of its text.
const EXAMINED_BYTES: usize = 4 * 1024 * 1024;

pub(super) const CSV_ADVICE: &str = "name the column that has the keys with --key-column";

/// The magic bytes of each format, and advice for converting it.
const CONTAINERS: &[(&[u8], &str)] = &[
    (b"\xfd7zXZ", "the file is compressed with xz; decompress it: xz -dc FILE | tidewire load TREE -"),
    (b"BZh", "the file is compressed with bzip2; decompress it: bzip2 -dc FILE | tidewire load TREE -"),
    (b"PK\x03\x04", "the file is a zip archive; extract it first"),
    (b"PAR1", "the file is in Parquet; convert it to JSON lines first"),
];

/// A `jq` command that converts a flat row or a Debezium envelope, with or without a schema, to a line for `load`.
const UNWRAP: &str = r#"jq -c '(.payload // .) | select(. and (.resolved | not)) | {op: (if (.__op // .op) == "d" then "delete" else "set" end)} + (.after // .before // . | {key, key_base64, value, value_base64})' FILE"#;

/// Returns advice for a file whose first line is not a valid entry, if its format can be recognized.
pub(super) fn form_of(first_line: &[u8]) -> Option<String> {
    let line = first_line[..first_line.len().min(EXAMINED_BYTES)].trim_ascii_start();
    if line.trim_ascii_end() == b"{" {
        return Some(
            "the file has multi-line entries; convert it to one entry per line: jq -c . FILE".to_owned(),
        );
    }
    if let Some(advice) = container_of(line) {
        return Some(advice.to_owned());
    }
    if line.contains(&0) {
        return Some(format!(
            "the file is not text; load reads JSON lines, optionally compressed with gzip or zstd; {WIDE_TEXT_ADVICE}"
        ));
    }
    if line.starts_with(b"[") {
        return Some(
            "the file is one JSON array; convert it to one entry per line: jq -c '.[]' FILE".to_owned(),
        );
    }
    if line.starts_with(b"{") {
        let format = format_of(line)?;
        return Some(format!(
            "the file has the format {format}; to load it without columns and expiry times, run: \
             {UNWRAP} | tidewire load TREE -"
        ));
    }
    line.iter().any(|byte| b",;\t|".contains(byte)).then(|| format!("the file looks like CSV; {CSV_ADVICE}"))
}

/// Returns advice for a file that is compressed, archived or in a binary format.
pub(super) fn container_of(start: &[u8]) -> Option<&'static str> {
    CONTAINERS.iter().find(|(magic, _)| start.starts_with(magic)).map(|(_, advice)| *advice)
}

/// The format of a line that `watch` or a sink wrote for other systems.
fn format_of(line: &[u8]) -> Option<&'static str> {
    let json: serde_json::Value = serde_json::from_slice(line).ok()?;
    let change = json.get("payload").unwrap_or(&json);
    change
        .get("__op")
        .map(|_| "flat")
        .or_else(|| change.get("before").and(change.get("source")).map(|_| "debezium"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_in_another_form_is_named_and_a_wrong_entry_is_not() {
        for (line, name) in [
            (&b"BZh9"[..], "bzip2"),
            (b"{\0\"\0", "UTF-16"),
            (b" [{\"key\":\"k\"}]", "array"),
            (b"key,value\r\n", "CSV"),
            (b"key\tvalue\n", "--key-column"),
            (br#"{"key":"k","value":"v","__deleted":"false","__op":"u"}"#, "format flat"),
            (br#"{"schema":{},"payload":{"before":null,"after":{},"source":{}}}"#, "format debezium"),
            (b"{\r\n", "multi-line"),
            (b"a.jsonl\0 0644,", "not text"),
        ] {
            assert!(form_of(line).is_some_and(|said| said.contains(name)), "{name}");
        }
        for entry in [&b"{\"key\":\"a,b\"}"[..], b"{\"key\":", b"hello", b""] {
            assert_eq!(form_of(entry), None);
        }
    }
}
