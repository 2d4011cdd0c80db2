//! `load` against a scripted server: what it sends, when it sends it again, what it says when it stops.

use std::io::Write;

use super::command_line::{against, answer, complaint, ok, stdout, tidewire};

fn file(lines: &str) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().expect("a file");
    file.write_all(lines.as_bytes()).expect("written");
    file
}

const WRITTEN: &str = r#"{"version":"1@a","token":"t1","count":1}"#;

#[test]
fn a_key_that_comes_twice_is_written_in_the_order_of_the_lines() {
    let lines = file(
        "{\"key\":\"a\",\"value\":\"1\"}\n\n{\"key\":\"b\",\"value\":\"2\"}\n{\"key\":\"a\",\"value\":\"3\"}\n",
    );
    let path = lines.path().to_str().expect("a path");
    let answers = [&*ok("", WRITTEN), &*ok("", WRITTEN)];
    let (output, asked) = against(&answers, &["load", "t", path, "--allow-loss"], b"");
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(stdout(&output).starts_with("3 lines written to t in "), "{}", stdout(&output));
    assert_eq!(asked.len(), 2);
    assert!(
        asked[0].contains("POST /v1/trees/t/batch") && asked[0].contains(r#""atomic":true"#),
        "{asked:?}"
    );
    assert!(asked[0].contains(r#""value":"1""#) && asked[0].contains(r#""value":"2""#), "{asked:?}");
    assert!(asked[1].contains(r#""value":"3""#) && !asked[1].contains(r#""value":"1""#), "{asked:?}");
}

#[test]
fn a_known_loss_fails_a_file_before_the_first_write_and_a_pipe_where_it_shows() {
    let set = |key: &str, value: &str| format!(r#"{{"key":"{key}","value":"{value}"}}"#);
    let field = |value: &str| format!(r#"{{"key":"m","type":"map","element":"e","value":"{value}"}}"#);
    let of_tree = |tree: &str| format!(r#"{{"tree":"{tree}","key":"{tree}","value":"v"}}"#);
    let csv = ["--key-column", "id"];
    for (input, options, loss) in [
        ([set("a", "1") + " \t ", set("b", "2")], &[][..], "lacks its end"),
        ([set("a", "1"), set("a", "2")], &[], "line 2: it repeats the key \"a\""),
        ([field("1"), field("2")], &[], "line 2: it repeats the key \"m\""),
        ([of_tree("a"), of_tree("b")], &[], "line 2: it belongs to the tree \"b\""),
        (["id,v\n7,a".to_owned(), "7,b".to_owned()], &csv, "line 3: it repeats the key \"7\""),
    ] {
        let (text, written) = (input.join("\n") + "\n", ok("", WRITTEN));
        let file = file(&text);
        let path = file.path().to_str().expect("a path");
        for (name, stdin, outcome) in
            [(path, "", "nothing was written"), ("-", &text, "earlier lines were written")]
        {
            let (output, asked) =
                against(&[&written], &[&["load", "t", name], options].concat(), stdin.as_bytes());
            let message = complaint(&output);
            assert_eq!(
                (output.status.code(), asked[0].contains("POST")),
                (Some(2), name == "-"),
                "{output:?}"
            );
            assert!([loss, outcome, "--allow-loss"].iter().all(|part| message.contains(part)), "{message}");
        }
        let (output, _) =
            against(&[&written, &written], &[&["load", "t", path, "--allow-loss"], options].concat(), b"");
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    }
}

#[test]
fn a_key_may_repeat_in_a_feed_with_the_same_value_or_after_a_delete() {
    let [first, written] = [r#"{"key":"a","value":"1"}"#, &ok("", WRITTEN)];
    for rest in [
        first,
        r#"{"key":"a","value":"2","cursor":"c"}"#,
        "{\"op\":\"delete\",\"key\":\"a\"}\n{\"key\":\"a\",\"value\":\"2\"}",
    ] {
        let (output, _) =
            against(&[written; 3], &["load", "t", "-"], format!("{first}\n{rest}\n").as_bytes());
        assert!(output.status.success(), "{output:?}");
    }
}

#[test]
fn an_empty_input_is_loaded_with_a_warning() {
    let (output, _) = against(&[], &["load", "t", "-"], b"");
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(complaint(&output).contains("the input is empty"), "{output:?}");
}

#[test]
fn changes_from_several_logs_are_loaded_with_one_warning() {
    let line = |key: u8, log: &str| {
        format!(r#"{{"op":"set","key":"{key}","value":"v","dot":"a/0/0","cursor":"c1-{log}-{key}"}}"#)
    };
    let first = "4893393b9fd90136";
    for (second, warnings) in [(first, 0), ("1111111111111111", 1)] {
        let input = file(&[line(1, first), line(2, second), line(3, first), String::new()].join("\n"));
        let path = input.path().to_str().expect("a path");
        let (output, _) = against(&[&ok("", WRITTEN)], &["load", "t", path], b"");
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        assert_eq!(String::from_utf8_lossy(&output.stderr).matches("another log").count(), warnings);
    }
}

#[test]
fn a_key_is_the_same_however_it_is_written() {
    let input = b"{\"key\":\"k\",\"value\":\"1\"}\n{\"key_base64\":\"aw==\",\"value\":\"2\"}\n";
    let (output, _) = against(&[&ok("", WRITTEN)], &["load", "t", "-"], input);
    assert!(complaint(&output).contains("line 2: it repeats the key"), "{output:?}");
    let (output, asked) =
        against(&[&ok("", WRITTEN), &ok("", WRITTEN)], &["load", "t", "-", "--allow-loss"], input);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(!asked[0].contains(r#""value":"2""#) && asked[1].contains(r#""value":"2""#), "{asked:?}");
}

#[test]
fn a_batch_that_is_too_large_for_the_server_is_sent_in_halves() {
    let too_large =
        answer("413 Payload Too Large", "", r#"{"error":{"kind":"too_large","message":"the body"}}"#);
    let input = b"{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":\"2\"}\n";
    let answers = [&*too_large, &ok("", WRITTEN), &ok("", WRITTEN)];
    let (output, asked) = against(&answers, &["load", "t", "-"], input);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(stdout(&output).starts_with("2 lines written to t in "), "{}", stdout(&output));
    let values = |asked: &String| ["1", "2"].map(|value| asked.contains(&format!(r#""value":"{value}""#)));
    assert_eq!(asked.iter().map(values).collect::<Vec<_>>(), [[true, true], [true, false], [false, true]]);

    let (output, _) = against(&[&*too_large, &ok("", WRITTEN), &too_large], &["load", "t", "-"], input);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    let said = complaint(&output);
    assert!(said.contains("line 2 was rejected") && said.contains("--from-line 2"), "{said}");
}

#[test]
fn a_load_begins_where_it_is_told_to_and_reads_standard_input() {
    let (output, asked) = against(
        &[&ok("", WRITTEN)],
        &["load", "t", "-", "--from-line", "2"],
        b"not read\n{\"key\":\"a\",\"value\":\"1\"}\n",
    );
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(asked[0].contains(r#""key":"a""#), "{asked:?}");
}

#[test]
fn a_pipe_that_is_named_by_a_path_is_read_only_once() {
    // In a file, this deadline starts a second reader, which would take the last line out of a pipe.
    let element =
        r#"{"key":"s","type":"set","element":"e","value":"","collection_deadline_ms":"1796024777443"}"#;
    let input = format!("{element}\n{}\n{{\"key\":\"last\",\"value\":\"1\"}}\n", " ".repeat(2_000_000));
    let answers = [&*ok("", WRITTEN), &*ok("", WRITTEN)];
    let (output, asked) = against(&answers, &["load", "t", "/dev/stdin"], input.as_bytes());
    assert!(stdout(&output).starts_with("2 lines written to t in "), "{output:?}");
    assert!(asked[1].contains(r#""key":"last""#), "{asked:?}");
}

#[test]
fn a_batch_that_a_busy_server_did_not_take_is_sent_again() {
    let busy = answer("503 Service Unavailable", "", r#"{"error":{"kind":"unavailable","message":"full"}}"#);
    let (output, asked) =
        against(&[&busy, &ok("", WRITTEN)], &["load", "t", "-"], b"{\"key\":\"a\",\"value\":\"1\"}");
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_eq!(asked[0], asked[1]);
}

#[test]
fn a_wrong_line_is_named_and_what_stands_before_it_is_written() {
    let (output, asked) = against(
        &[&ok("", WRITTEN)],
        &["load", "t", "-"],
        b"{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\"}\n{\"key\":\"c\",\"value\":\"3\"}\n",
    );
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(asked[0].contains(r#""key":"a""#) && !asked[0].contains(r#""key":"c""#), "{asked:?}");
    let said = complaint(&output);
    assert!(said.contains("line 2:") && said.contains("--from-line 2"), "{said}");
}

#[test]
fn input_that_ends_within_a_line_or_before_the_first_wanted_one_is_refused() {
    let input = b"{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"val";
    let (output, _) = against(&[&ok("", WRITTEN)], &["load", "t", "-"], input);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(complaint(&output).contains("line 2: the input ends in the middle"), "{output:?}");

    let finished = b"{\"key\":\"a\",\"value\":\"1\"}\n";
    let (output, _) = against(&[], &["load", "t", "-", "--from-line", "2"], finished);
    assert_eq!(output.status.code(), Some(0), "{output:?}");

    let (output, _) = against(&[], &["load", "t", "-", "--from-line", "4"], input);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(complaint(&output).contains("past the end of the input, which has 2 lines"), "{output:?}");
}

#[test]
fn a_line_that_the_server_refuses_is_named() {
    let refused =
        answer("400 Bad Request", "", r#"{"error":{"kind":"invalid","message":"ops[1]: no","operation":1}}"#);
    let input = b"\n{\"key\":\"a\",\"value\":\"1\"}\n\n{\"key\":\"b\",\"value\":\"2\"}\n";
    let (output, _) = against(&[&refused], &["load", "t", "-"], input);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    let said = complaint(&output);
    assert!(said.contains("line 4 was rejected") && said.contains("--from-line 2"), "{said}");
}

#[test]
fn a_file_that_is_not_there_is_a_usage_error() {
    let output = tidewire(&["load", "t", "no-such-file.jsonl"], None, b"");
    assert_eq!(output.status.code(), Some(2));
    assert!(complaint(&output).contains("no-such-file.jsonl"));
}
