//! Tests that the variants of a CSV file load like the clean file, and that ambiguous files are refused.

use std::io::{self, BufRead, BufReader};

use clap::Parser;

use super::rows::ROW_BYTES;
use super::*;
use crate::encoding::decoded;

#[derive(Parser)]
struct TestLine {
    #[command(flatten)]
    csv: CsvArgs,
}

fn options(more: &str) -> CsvArgs {
    TestLine::parse_from(["load", "--key-column", "id"].into_iter().chain(more.split_whitespace())).csv
}

/// Returns each entry as its key, a space and its value.
fn read(input: impl BufRead + Send, args: &CsvArgs) -> Result<Vec<String>, String> {
    let (text, _) = decoded(input, args.encoding).map_err(|error| error.to_string())?;
    let (mut entries, mut found) = (CsvEntries::open(text, args)?, Vec::new());
    while let Some(entry) =
        entries.next(1).map_err(|problem| format!("line {}: {}", problem.line, problem.cause))?
    {
        found.push(format!("{} {}", entry.key, entry.value));
    }
    Ok(found)
}

const ROWS: [[&str; 3]; 3] =
    [["007", "Zoë 🦀", "a,b;c\td|e"], ["8", " say \"hi\" ", "two\r\n\nlines"], ["9", "x", ""]];
const CLEAN: [&str; 3] = [
    r#"007 {"id":"007","name":"Zoë 🦀","note":"a,b;c\td|e"}"#,
    r#"8 {"id":"8","name":" say \"hi\" ","note":"two\r\n\nlines"}"#,
    r#"9 {"id":"9","name":"x","note":""}"#,
];
/// The number of choices for each trait of a file, in the order in which `variant` reads them.
const CHOICES: [usize; 8] = [4, 3, 4, 3, 2, 2, 2, 2];

/// Writes `ROWS` in one of the ways in which programs save them.
fn variant(mut number: usize) -> Vec<u8> {
    let [separator, ending, encoding, title, capitals, empty_rows, all_quoted, trailing] =
        CHOICES.map(|choices| {
            let choice = number % choices;
            number /= choices;
            choice
        });
    let (separator, ending) = ([",", ";", "\t", "|"][separator], ["\n", "\r\n", "\r"][ending]);
    let cell = |text: &str| {
        let is_quoted = all_quoted == 1 || text.contains(['"', '\n']) || text.contains(separator);
        if is_quoted { format!("\"{}\"", text.replace('"', "\"\"")) } else { text.to_owned() }
    };
    let row = |cells: [&str; 3]| cells.map(cell).join(separator) + &separator.repeat(trailing);
    let mut lines = match title {
        0 => vec![],
        1 => vec![format!("sep={separator}"), "\"Best\" customers, by id; 2024".to_owned()],
        _ => vec![row(["Id", "", ""])],
    };
    for cells in [[["id", "name", "note"], ["ID", "Name", "note"]][capitals]].into_iter().chain(ROWS) {
        if empty_rows == 1 {
            lines.extend([String::new(), separator.repeat(2), "  ".to_owned()]);
        }
        lines.push(row(cells));
    }
    let text = lines.join(ending) + &ending.repeat(2 * empty_rows);
    let marked = format!("\u{feff}{text}");
    match encoding {
        0 => text.into(),
        1 => marked.into(),
        2 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        _ => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    }
}

#[test]
fn every_combination_of_variants_loads_like_the_clean_file() {
    let args = options("--column-type name=text");
    for number in 0..CHOICES.iter().product() {
        let file = variant(number);
        // An odd buffer size splits the characters of UTF-16.
        let found = read(BufReader::with_capacity(31, &file[..]), &args);
        assert_eq!(found, Ok(CLEAN.map(str::to_owned).into()), "{}", file.escape_ascii());
    }
}

#[test]
fn rarer_forms_and_the_options_give_the_expected_entry() {
    const PLAIN: &str = r#"1 {"id":"1","a":"x"}"#;
    for (file, more, expected) in [
        (&b"id , a\n 1 ,  x \n"[..], "", PLAIN),
        (b"id,a\n1,x,\n", "", PLAIN),
        (b"id,a,,\n1,x\n\x1a", "", PLAIN),
        (b",id,a\n,1,x\n", "", PLAIN),
        (b"\"id\",a\n\n\xef\xbb\xbf\"id\",a\n1,x\n", "", PLAIN),
        (b"i\0d\0,\0a\0\n\x001\0,\0x\0", "--encoding utf-16le", PLAIN),
        (b"id:a\n1:x\n", "--separator :", PLAIN),
        (b"sorted by,id\n\nid,a\n1,x\n", "--header-line 3", PLAIN),
        (b"\"Caf\xe9\nid,a\n1,x\n", "", PLAIN),
        (b"id\n1\n", "", r#"1 {"id":"1"}"#),
        (b"id,a\n1,id\n", "", r#"1 {"id":"1","a":"id"}"#),
        (b"ID,id\nx,1\n", "", r#"1 {"ID":"x","id":"1"}"#),
        (b",id\n0,1\n", "", r#"1 {"column_1":"0","id":"1"}"#),
        (b"\"a\nb\",id\n5\" nail,1\n", "", r#"1 {"a\nb":"5\" nail","id":"1"}"#),
        (b"id,a,b\n1,,\"\"\n", "--null=", r#"1 {"id":"1","a":null,"b":""}"#),
        (b"id,a,b,c\n1,NULL,\"NULL\",\n", "--null NULL", r#"1 {"id":"1","a":null,"b":"NULL","c":""}"#),
        (b"id\ta\n1\t\\N\n", r"--no-quoting --null \N --column-type a=integer", r#"1 {"id":"1","a":null}"#),
        (b"id\ta\n5\t\"two b\" is\n", "--no-quoting", r#"5 {"id":"5","a":"\"two b\" is"}"#),
        (b"\"a\tid\n\"x\"\t1\n", "--no-quoting", r#"1 {"\"a":"\"x\"","id":"1"}"#),
        (b"id,a\n1\n", "--allow-short-rows", r#"1 {"id":"1","a":""}"#),
        (b"id,A,b,b\n1, \x80\xe9 ,,\n", "--value-column a --encoding windows-1252", "1  €é "),
        (b"id,a\n007,\n", "--column-type id=integer --column-type a=number", r#"007 {"id":7,"a":null}"#),
        (
            b"id,a\n1,-.10000000000000000001\n",
            "--column-type a=number",
            r#"1 {"id":"1","a":-0.10000000000000000001}"#,
        ),
        (b"id,a\n[1],TRUE\n", "--column-type a=boolean --column-type id=json", r#"[1] {"id":[1],"a":true}"#),
    ] {
        assert_eq!(read(file, &options(more)), Ok(vec![expected.to_owned()]), "{}", file.escape_ascii());
    }
}

#[test]
fn an_ambiguous_file_is_refused_with_the_line_and_the_cause() {
    for (file, more, expected) in [
        (&b"id,a\n\n1,\"x\ny\"\n\n2,\"open\n3,z\n"[..], "", "line 6: the quote that opens cell 2"),
        (b"id,a\n1,\"open\n2,\"x\"\n", "", "line 2: the quote"),
        (b"id,a\n1,\"x\\\"y\"\n", "", "line 2: the quote"),
        (b"id,\"a\n1,x\n", "", "line 1: the quote"),
        (b"Title\nid,a\n1,x,y\n", "", "line 3: the row has 3 cells"),
        (b"id,a,b\n1,x,\n2,x,y,\n", "", "line 3: the row has 4 cells"),
        (b"id,a\n1,x\n(1 row)\n", "", "line 3: the row has only 1"),
        (b"id,a\n,x\n", "", "line 2: the key column"),
        (b"id,a\nNULL,x\n", "--null NULL", "line 2: the key column \"id\" is null"),
        (b"id,a\n1,\\N\n", "--column-type a=integer", "--null"),
        (b"id\ta\n5\t\"two b\" is\n", "", "--no-quoting"),
        (b"id,a,a\n", "", "line 1: columns 2 and 3"),
        (b"ID,Id\n", "", "line 1: columns 1 and 2"),
        (b"id,a;id\n", "", "line 1: both ',' and ';'"),
        (b"sorted by,id,\nid,a,b\n", "", "line 1 and line 2"),
        (b"sorted by,id\n\nid,a\n", "", "line 1 and line 3"),
        (b"id, a\n1, \"x\"\n", "", "line 2: cell 2 has a space"),
        (b"id,a\n1,caf\xe9\n", "", "line 2: cell 2 is not UTF-8"),
        (b"i\0d\0,\0a\0", "", "add --encoding utf-16le"),
        (b"1\0,\0x\0", "--columns id,a --separator ,", "add --encoding utf-16le"),
        (b"\xff\xfe\0\0i\0\0\0d\0\0\0", "", "UTF-32"),
        (b"id,a\n1,\x81", "--encoding shift_jis", "line 2: it cannot be read: it is not valid Shift_JIS"),
        (b"id;a\n1;1,234\n", "--column-type a=number", "line 2: the column \"a\" must be a number"),
        (b"id,a\n1,-\n", "--column-type a=number", "must be a number"),
        (b"id,a\n1,1.5\n", "--column-type a=integer", "must be an integer"),
        (b"id,a\n", "--value-column b", "line 1: the file has no column \"b\""),
        (b"Title\nkey;a\n1;x\n", "", "line 2 has: key, a"),
        (b"", "", "empty"),
        (b"PK\x03\x04", "", "spreadsheet"),
        (b"{\"id\":1}\n", "", "JSON"),
    ] {
        for ending in ["\n", "\r\n", "\r"] {
            let file = file.split(|byte| *byte == b'\n').collect::<Vec<_>>().join(ending.as_bytes());
            let found = read(&file[..], &options(more));
            assert!(
                found.as_ref().is_err_and(|message| message.contains(expected)),
                "{}: {found:?}",
                file.escape_ascii()
            );
        }
    }
}

#[test]
fn an_unclosed_quote_is_refused_without_reading_the_rest() {
    let size = 2 * ROW_BYTES as u64;
    let mut rest = io::repeat(b'x').take(size);
    let message =
        read(BufReader::new(b"id,a\n1,x\n2,\"".chain(&mut rest)), &options("")).expect_err("unclosed");
    assert!(message.starts_with("line 3: ") && message.contains("quote is not closed"), "{message}");
    assert!(size - rest.limit() < ROW_BYTES as u64 + SAMPLE_BYTES);
}

#[test]
fn the_limit_of_a_row_does_not_limit_the_file() {
    let count = ROW_BYTES / 1_000 + 1_000;
    let file = "id,a\r\n".to_owned() + &format!("1,{}\r\n", "x".repeat(999)).repeat(count);
    let mut entries = CsvEntries::open(file.as_bytes(), &options("")).expect("a header");
    let last_line = count as u64 + 1;
    assert_eq!(entries.next(last_line).expect("valid").map(|entry| entry.line), Some(last_line));
    assert!(entries.next(last_line).expect("valid").is_none());
}

/// Parses the options that follow `--key-column`.
fn keyed_by(rest: &str) -> CsvArgs {
    TestLine::parse_from(["load", "--key-column"].into_iter().chain(rest.split_whitespace())).csv
}

#[test]
fn a_file_without_a_header_keeps_its_first_row() {
    for (file, more, expected) in [
        ("1,Ada\n2,Bo\n", "1 --no-header", r#"1 {"column_1":"1","column_2":"Ada"}"#),
        ("\u{feff}\"1\";\"a,b\"\r\n2;c", "1 --no-header --value-column 2", "1 a,b"),
        (
            "\n\na\t7\nb\t8",
            "column_1 --no-header --column-type 2=integer",
            r#"a {"column_1":"a","column_2":7}"#,
        ),
        ("1,\n2,Bo\n", "id --columns id,name", r#"1 {"id":"1","name":""}"#),
        ("1,a\n2,b\n", "2 --key-column id --columns id,name", r#"a/1 {"id":"1","name":"a"}"#),
        ("1, a\n2, b\n", "2 --no-header", r#"a {"column_1":"1","column_2":"a"}"#),
        ("a\nb\n", "1 --no-header", r#"a {"column_1":"a"}"#),
    ] {
        let found = read(file.as_bytes(), &keyed_by(more)).expect(file);
        assert_eq!((found.len(), found[0].as_str()), (2, expected));
    }
}

#[test]
fn an_ambiguous_file_without_a_header_is_refused() {
    for (file, more, expected) in [
        ("1;12,50\n", "1 --no-header", "--separator"),
        ("Orders\n1;a\n", "1 --no-header", "title"),
        ("\"1,a\n2,b\n", "1 --no-header", "line 1: the quote"),
        ("1,a\n", "0 --no-header", "no column \"0\""),
        ("1,a\n", "3 --no-header", "no column \"3\""),
        ("1,a,b\n", "id --columns id,name", "line 1: the row has 3 cells"),
        ("1,\n", "1 --key-column 2 --no-header", "\"column_2\" is empty"),
        ("a,b\n", "1", "--no-header"),
    ] {
        let message = read(file.as_bytes(), &keyed_by(more)).expect_err(file);
        assert!(message.contains(expected), "{file}: {message}");
    }
}

#[test]
fn a_header_that_looks_like_data_is_reported_unless_it_is_confirmed() {
    for (file, more, warns) in [
        ("1,Ada\n", "1", true),
        ("Ada,12.50\n", "Ada", true),
        ("A-17,Ada\n", "A-17", true),
        ("1,2\n", "1 --header-line 1", false),
        ("id,address2\n", "id", false),
    ] {
        let entries = CsvEntries::open(file.as_bytes(), &keyed_by(more)).expect(file);
        assert_eq!(entries.warnings().any(|warning| warning.contains("--no-header")), warns, "{file}");
    }
}

#[test]
fn different_cells_never_give_the_same_key() {
    let file = "id,b,v\na/b,é,1\na,b/é,2\na%2Fb,é,3\n".as_bytes();
    let joined = read(file, &options("--key-column b --value-column v")).expect("valid");
    assert_eq!(joined, ["a%2Fb/é 1", "a/b%2Fé 2", "a%252Fb/é 3"]);
    assert_eq!(read(file, &options("--value-column v")).expect("valid"), ["a/b 1", "a 2", "a%2Fb 3"]);
}
