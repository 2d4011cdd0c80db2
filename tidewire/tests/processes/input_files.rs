//! The files that people give to commands: CSV, other encodings, and files that are far too large.
#![expect(clippy::disallowed_methods, reason = "sets up files beside a real process")]

use super::TREE;
use super::server::Server;

fn file(server: &Server, contents: impl AsRef<[u8]>) -> String {
    let path = server.dir().join("input");
    std::fs::write(&path, contents).expect("written");
    path.to_str().expect("text").to_owned()
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn a_csv_load_stops_at_a_bad_row_and_resumes_there() {
    let mut server = Server::new("a");
    server.start();
    let load = |rows: &str, more: &[&str]| {
        let path = file(&server, utf16(&format!("\u{feff}Customers\r\nID;zip\r\n1;\"0\n1\"\r\n{rows}")));
        server.tidewire(&[&["load", TREE, &path, "--key-column", "id"], more].concat())
    };
    let (code, output) = load("2;02;x\r\n3;03\r\n", &[]);
    assert!(
        code == Some(2) && output.contains("--from-line 5") && output.contains("line 2 is the header"),
        "{output}"
    );
    assert_eq!(Vec::from_iter(server.api().scan().into_values()), [r#"{"id":"1","zip":"0\n1"}"#]);
    assert!(server.api().wrote("1", "kept"));
    let (code, output) = load("2;02\r\n3;03\r\n3;04", &["--from-line", "5"]);
    assert!(code == Some(2) && output.contains("line 7: it repeats the key"), "{output}");
    let (code, output) =
        load("2;02\r\n3;03\r\n3;04", &["--from-line", "5", "--value-column", "ZIP", "--allow-loss"]);
    assert!(code == Some(0) && output.contains("3 rows"), "{output}");
    assert_eq!(Vec::from_iter(server.api().scan().into_values()), ["kept", "02", "04"]);
}

#[test]
fn a_batch_may_have_a_byte_order_mark_and_its_values_keep_theirs() {
    let mut server = Server::new("a");
    server.start();
    // The padding makes the file longer than the part that is examined first.
    let (value, padding) = ("\u{feff}größe", " ".repeat(1 << 20));
    let batch = |key: &str| {
        let op = serde_json::json!({"op": "set", "key": key, "value": value});
        format!("\u{feff}{{\"trees\":{{\"{TREE}\":{{\"ops\":[{padding}{op}]}}}}}}\r\n")
    };
    for (key, contents) in [("a", batch("a").into_bytes()), ("b", utf16(&batch("b")))] {
        let (code, output) = server.tidewire(&["batch", &file(&server, contents)]);
        assert_eq!((code, server.api().value(key).as_deref()), (Some(0), Some(value)), "{output}");
    }
}

#[test]
fn json_lines_may_be_in_utf16_with_a_byte_order_mark() {
    let mut server = Server::new("a");
    server.start();
    let line = |value: &str| format!("{{\"key\":\"k\",\"value\":\"{value}\"}}\r\n");
    let load = |text: String| server.tidewire(&["load", TREE, &file(&server, utf16(&text))]);
    let (code, output) = load(format!("\u{feff}{}", line("größe")));
    assert_eq!((code, server.api().value("k").as_deref()), (Some(0), Some("größe")), "{output}");
    for (text, expected) in [
        (line("a"), "iconv -f UTF-16LE"),
        (format!("\u{feff}{}\u{feff}{}", line("a"), line("b")), "line 2: it starts with a byte order mark"),
        (format!("\u{feff}{}{}", line("a"), line("b")), "nothing was written"),
    ] {
        let (code, output) = load(text);
        assert!(code == Some(2) && output.contains(expected), "{output}");
    }
}

#[test]
fn a_huge_or_endless_file_is_refused_early() {
    let server = Server::new("a");
    let huge = file(&server, "");
    std::fs::File::create(&huge).and_then(|sparse| sparse.set_len(3 << 30)).expect("a sparse file");
    for (args, expected) in [
        (&["batch", &huge][..], "limit of 2 GiB"),
        (&["sagas", "prepare", "s", &huge], "limit of 2 GiB"),
        (&["batch", "/dev/zero"], "not one JSON object"),
        (&["status", "--token-file", &huge], "limit of 64 MiB"),
        (&["status", "--token-file", "/dev/zero"], "limit of 64 MiB"),
    ] {
        let (code, output) = server.tidewire(args);
        assert!(code == Some(2) && output.contains(expected), "{args:?}: {output}");
    }
    let output = server.command().args(["config", "check", &huge]).output().expect("it runs");
    assert!(String::from_utf8_lossy(&output.stderr).contains("limit of 4 MiB"), "{output:?}");
}

#[test]
fn toml_that_would_take_much_memory_gets_a_short_refusal() {
    let server = Server::new("a");
    for (text, expected) in [
        (format!("x = [{}]", "1,".repeat(3 << 20)), "limit of 4 MiB"),
        (format!("x = [{}]", "{a=1},".repeat(100_000)), "limit of 100000 opening brackets"),
        (format!("\nx = {}", "[".repeat(90_000)), "line 2: "),
    ] {
        let (code, output) = server.tidewire(&["sinks", "add", &file(&server, &text)]);
        assert!(code == Some(2) && output.contains(expected) && output.len() < 500, "{output}");
    }
}

#[test]
fn load_names_the_line_and_the_limit_however_large_a_value_is() {
    let mut server = Server::new("a");
    server.start();
    let line = |bytes| {
        format!("{{\"key\":\"a\",\"value\":\"v\"}}\n{{\"key\":\"b\",\"value\":\"{}\"}}\n", "x".repeat(bytes))
    };
    for (bytes, expected) in
        [(2 << 20, "max_record_bytes"), (20 << 20, "the body exceeds"), (40 << 20, "limit of 24 MiB")]
    {
        let (code, output) = server.tidewire(&["load", TREE, &file(&server, line(bytes))]);
        assert!(code == Some(2) && output.contains("line 2") && output.contains(expected), "{output}");
    }
    let row = format!("id,name\n1{}\n", ",".repeat(100_000));
    let (code, output) = server.tidewire(&["load", TREE, &file(&server, &row), "--key-column", "id"]);
    assert!(code == Some(2) && output.contains("limit of 100000 cells"), "{output}");
}

#[test]
fn config_check_warns_of_a_certificate_that_cannot_serve_its_address() {
    for (host, has_warning) in [("127.0.0.1", false), ("127.0.0.2", true)] {
        let server = Server::new("a");
        let run = |args: &[&str]| {
            let output = server.command().current_dir(server.dir()).args(args).output().expect("it runs");
            assert!(output.status.success(), "{output:?}");
            String::from_utf8_lossy(&output.stdout).into_owned()
        };
        run(&["certificates", "init", "pki"]);
        let tls = run(&["certificates", "issue", "pki", "a", "--dns", host]);
        let config =
            format!("\u{feff}[cluster]\nid = 'a'\ndata_dir = 'data'\n[listen]\nhttp_tls = true\n{tls}");
        let output = run(&["config", "check", &file(&server, config)]);
        assert_eq!(output.contains("clients of 127.0.0.1 will refuse it"), has_warning, "{output}");
    }
}
