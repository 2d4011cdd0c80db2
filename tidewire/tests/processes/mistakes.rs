//! Starts and commands that cannot work: they end with the right code and one clear line.
#![expect(clippy::disallowed_methods, reason = "writes a real configuration file")]

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use super::TREE;
use super::server::Server;

/// A start that is expected to fail.
fn serve(config: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(["serve", "-c"]).arg(config).output().expect("the binary starts")
}

#[test]
fn a_second_server_on_a_directory_ends_and_says_in_use() {
    let mut server = Server::new("a");
    server.start();
    let other = tempfile::NamedTempFile::new().expect("a file");
    let text = format!(
        "[cluster]\nid = \"a\"\ndata_dir = \"{}\"\n[listen]\nhttp = \"127.0.0.1:0\"\nreplication = \"127.0.0.1:0\"\n",
        server.data_dir().display()
    );
    std::fs::write(other.path(), text).expect("written");
    let output = serve(other.path());
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "a conflict: {said}");
    assert!(said.lines().any(|line| line.starts_with("tidewire: ") && line.contains("in use")), "{said}");
    assert!(server.api().wrote("still", "served"), "the first one goes on");
}

#[test]
fn a_wrong_configuration_ends_with_2_and_names_the_line() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), "[cluster]\nid = \"a\"\n[limits]\ndrain_budgte = \"1s\"\n").expect("written");
    let output = serve(file.path());
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("line 4") && said.contains("did you mean \"drain_budget\""), "{said}");
    assert_eq!(said.lines().count(), 1, "{said}");
}

/// Starts it where it cannot start; its code and what it said.
fn refused(server: &Server) -> (Option<i32>, String) {
    let output = serve(&server.config());
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn f33_trees_without_their_metadata_are_refused_and_taken_over_when_told_to() {
    let mut server = Server::new("a");
    server.start();
    assert!(server.api().wrote("k", "v"));
    server.kill();
    let (meta, version) = (server.data_dir().join("meta.redb"), server.data_dir().join("VERSION"));
    for damaged in [&b""[..], b"no redb"] {
        std::fs::write(&meta, damaged).expect("written");
        let (code, said) = refused(&server);
        assert!(code == Some(1) && said.contains("restore the whole data directory"), "{code:?}: {said}");
    }
    std::fs::remove_file(&meta).expect("removed");
    // The first start without it must not make the second one work.
    for _ in 0..2 {
        let (code, said) = refused(&server);
        assert!(
            code == Some(1) && said.contains("missing from its metadata") && said.contains("VERSION"),
            "{code:?}: {said}"
        );
    }
    std::fs::write(&version, "one\n").expect("written");
    let (code, said) = refused(&server);
    assert!(code == Some(1) && said.contains("\"one\", which is not a layout"), "{code:?}: {said}");
    std::fs::remove_file(&version).expect("removed");
    server.start();
    assert_eq!(server.api().value("k").as_deref(), Some("v"), "nothing of the log is lost");
    assert!(server.log().contains("adopting trees without metadata"), "{}", server.log());
    server.kill();
    server.start();
    assert_eq!(server.api().value("k").as_deref(), Some("v"), "from then on it starts as any other");
}

#[test]
fn a_directory_of_a_later_layout_is_refused_by_its_number() {
    let mut server = Server::new("a");
    server.start();
    assert!(server.api().wrote("k", "v"));
    server.kill();
    let version = server.data_dir().join("VERSION");
    assert_eq!(std::fs::read_to_string(&version).expect("there"), "1\n");
    std::fs::write(&version, "4\n").expect("written");
    let (code, said) = refused(&server);
    assert!(
        code == Some(1) && said.contains("layout 4, but this program supports layouts 1 and 2"),
        "{code:?}: {said}"
    );
    std::fs::write(&version, "1\n").expect("written");
    server.start();
    assert_eq!(server.api().value("k").as_deref(), Some("v"), "nothing was touched");
}

#[test]
fn a_port_that_is_taken_is_named_with_its_setting() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = taken.local_addr().expect("bound");
    for key in ["http", "replication"] {
        let other = if key == "http" { "replication" } else { "http" };
        let dir = tempfile::tempdir().expect("a directory");
        let file = tempfile::NamedTempFile::new().expect("a file");
        let text = format!(
            "[cluster]\nid = \"a\"\ndata_dir = {:?}\n[listen]\n{key} = \"{address}\"\n{other} = \"127.0.0.1:0\"\n",
            dir.path()
        );
        std::fs::write(file.path(), text).expect("written");
        let output = serve(file.path());
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(3), "systemd does not retry after 2: {said}");
        assert!(said.contains(&format!("set listen.{key} to a free port")), "{said}");
    }
}

#[test]
fn a_misspelt_option_is_no_value_unless_it_stands_behind_two_hyphens() {
    let mut server = Server::new("a");
    server.start();
    for wrong in [
        &["put", TREE, "k", "--if-absnt"][..],
        &["put", TREE, "k", "--tll=5s"],
        &["put", TREE, "--if-absnt", "k", "v"],
        &["get", TREE, "--jsn"],
        &["delete-range", TREE, "a", "--urll"],
        &["scan", TREE, "--prefix", "--json"],
    ] {
        let (code, said) = server.tidewire(wrong);
        assert!(code == Some(2) && said.contains("did you mean --"), "{wrong:?}: {code:?}: {said}");
    }
    assert!(server.api().scan().is_empty());
    for value in ["-5", "-", "--", "--verbose", "-x"] {
        let arguments =
            if value == "--" { vec!["put", TREE, "k", "--", "--"] } else { vec!["put", TREE, "k", value] };
        // Behind two hyphens there are no options any more, so the address goes first.
        let url = format!("--url=http://127.0.0.1:{}", server.http_port());
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
        let output =
            command.args(&arguments[..1]).arg(url).args(&arguments[1..]).stdin(Stdio::null()).output();
        assert_eq!(output.expect("it runs").status.code(), Some(0), "{value}");
        let written = if value == "-" { "" } else { value };
        assert_eq!(server.api().value("k").as_deref(), Some(written));
    }
    let url = format!("--url=http://127.0.0.1:{}", server.http_port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    let output = command.args(["put", &url, TREE, "k", "--", "--if-absnt"]).output().expect("it runs");
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(server.api().value("k").as_deref(), Some("--if-absnt"));
}

#[test]
fn a_command_that_deletes_takes_no_option_for_a_key_unless_it_follows_two_hyphens() {
    let mut server = Server::new("a");
    server.start();
    let url = format!("--url=http://127.0.0.1:{}", server.http_port());
    let run = |line: &str| {
        let (command, rest) = line.split_once(' ').expect("a command and its arguments");
        let mut program = Command::new(env!("CARGO_BIN_EXE_tidewire"));
        let output = program.args([command, &url, TREE]).args(rest.split(' ')).output().expect("it runs");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let keys = ["--dry-run", "-5", "-n", "order-1", "tmp/1"];
    for key in keys {
        assert_eq!(run(&format!("put -- {key} v")).0, Some(0), "{key}");
    }
    for line in [
        "delete-range --prefix tmp/",
        "delete-range --prefix=tmp/ zzz",
        "delete-range --dry-run zzz",
        "delete-range --dry-run -- zzz",
        "delete-range --force zzz",
        "delete-range -n zzz",
        "delete-range ! --yes",
        "delete --dry-run",
        "delete -n",
        "delete-range a \u{2014}dry-run",
    ] {
        let (code, message) = run(line);
        assert!(code == Some(2) && message.contains("nothing was deleted"), "{line}: {code:?}: {message}");
        assert_eq!(server.api().scan().len(), keys.len(), "{line}");
    }
    // These are options of the commands, so the parser refuses their values.
    for (line, option) in [("delete-range --wait zzz", "--wait"), ("delete --replicas", "--replicas")] {
        let (code, message) = run(line);
        assert!(code == Some(2) && message.contains(option), "{line}: {code:?}: {message}");
        assert_eq!(server.api().scan().len(), keys.len(), "{line}");
    }
    for (line, deleted) in
        [("delete -5", "-5"), ("delete -- -n", "-n"), ("delete-range -- --dry-run --e", "--dry-run")]
    {
        assert_eq!(run(line).0, Some(0), "{line}");
        assert_eq!(server.api().value(deleted), None, "{line}");
    }
    assert_eq!(server.api().scan().len(), 2);
}

#[test]
fn a_command_that_writes_refuses_arguments_that_it_would_misread() {
    let mut server = Server::new("a");
    server.start();
    let run = |line: &str| {
        let arguments: Vec<&str> = line.split(' ').collect();
        let marker = arguments.iter().position(|argument| *argument == "--").unwrap_or(arguments.len());
        let url = format!("--url=http://127.0.0.1:{}", server.http_port());
        let output = server.command().args(&arguments[..marker]).arg(url).args(&arguments[marker..]).output();
        let output = output.expect("it runs");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let sink = server.dir().join("sink.toml");
    std::fs::write(&sink, "[[sinks]]\nname = 's'\n[security]\nprotocol = 'ssl'\n").expect("written");
    for line in ["put t k before", "streams append mail first", "trees create other"] {
        assert_eq!(run(line), (Some(0), String::new()), "{line}");
    }
    let before = server.api().all_changes().len();
    for (line, reason) in [
        ("put t k --dry-run", "--dry-run is in the place"),
        ("put t k --from-file=value.json", "--from-file is in the place"),
        ("put t k --replicas=2", "<VALUE>"),
        ("streams append mail --replicas=2 --tree t", "--replicas is in the place"),
        ("put t --nx k", "--nx is in the place"),
        ("put t --if-absnt -- k", "did you mean"),
        ("increment t --by 5", "--by is in the place"),
        ("expire t --all 1s", "--all is in the place"),
        ("elements add t --new set member", "--new is in the place"),
        ("elements remove t --dry-run set member", "--dry-run is in the place"),
        ("fields increment t map --by 5", "--by is in the place"),
        ("lists push t --left jobs item", "--left is in the place"),
        ("lists pop t --all", "--all is in the place"),
        ("streams append mail --stdin --tree t", "--stdin is in the place"),
        ("trees set other interest=a/ interest=b/ --force", "more than once"),
        ("trees create third name=fourth", "contradicts"),
        ("peers set b url=http://127.0.0.1:1 url=", "more than once"),
        (&format!("sinks add {}", sink.display()), "[sinks.security]"),
    ] {
        let (code, message) = run(line);
        assert!(code == Some(2) && message.contains(reason), "{line}: {code:?}: {message}");
    }
    assert_eq!(server.api().all_changes().len(), before);
    for line in ["put t k -5", "put t -5 v", "put t k -- --dry-run", "increment t -- -n -5"] {
        assert_eq!(run(line), (Some(0), String::new()), "{line}");
    }
    assert_eq!(server.api().value("-n").as_deref(), Some("-5"));
    let (code, message) = run("put t k -Xmx1g");
    assert!(code == Some(0) && message.contains("warning"), "{code:?}: {message}");
}

#[test]
fn a_variable_that_would_name_another_directory_is_refused() {
    let server = Server::new("a");
    for (variable, value) in [("CLUSTER__DATA_DIR", &b"/data-\xe4"[..]), ("BACKUP__DIR", b"")] {
        let mut command = server.command();
        command.env(format!("TIDEWIRE__{variable}"), OsStr::from_bytes(value));
        let output = command.args(["config", "check"]).arg(server.config()).output().expect("it runs");
        assert_eq!(output.status.code(), Some(2), "{variable}: {output:?}");
    }
}
