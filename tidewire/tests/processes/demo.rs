//! Claims about the output of `tidewire demo` when it ends early. The complete run is among the Kafka tests.

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// The demo, with its temporary files below `dir`. `TERM` is set, so that only the pipe rules out escape codes.
pub(super) fn tidewire_demo(dir: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.arg("demo").env("TMPDIR", dir).env("TERM", "xterm-256color");
    command
}

/// A directory whose path does not fit on one line.
pub(super) fn directory_with_long_path() -> TempDir {
    tempfile::Builder::new().prefix(&"long".repeat(40)).tempdir().expect("a temporary directory")
}

/// Returns the output as text, after checking that it has no line above 100 columns and no escape code.
pub(super) fn plain_text(output: &[u8]) -> String {
    let text = String::from_utf8(output.to_vec()).expect("the output is UTF-8");
    for line in text.split('\n') {
        assert!(line.chars().count() <= 100, "wider than 100 columns: {line:?}");
        assert!(!line.contains(char::is_control), "contains a control character: {line:?}");
    }
    text
}

#[test]
fn an_interrupted_demo_prints_plain_text_and_removes_its_files() {
    let dir = directory_with_long_path();
    let mut child = tidewire_demo(dir.path()).stdout(Stdio::piped()).spawn().expect("the binary starts");
    let mut stdout = BufReader::new(child.stdout.take().expect("it is piped"));
    let mut text = String::new();
    while !text.contains("Cut the link") {
        assert!(stdout.read_line(&mut text).expect("text") > 0, "the demo ended early:\n{text}");
    }
    let entries = || std::fs::read_dir(dir.path()).expect("the directory exists").count();
    assert_eq!(entries(), 1);
    kill_process(Pid::from_child(&child), Signal::INT).expect("a child of ours");
    stdout.read_to_string(&mut text).expect("text");
    assert_eq!(child.wait().expect("it ends").code(), Some(130), "{text}");
    assert!(plain_text(text.as_bytes()).ends_with("The demo was interrupted.\n"), "{text}");
    assert_eq!(entries(), 0);
}

#[test]
fn errors_of_the_demo_are_wrapped_and_keep_their_exit_codes() {
    let dir = directory_with_long_path();
    let mut bad_seed = tidewire_demo(dir.path());
    bad_seed.env("TIDEWIRE_DEMO_SEED", "x".repeat(300));
    let missing_directory = tidewire_demo(&dir.path().join("missing"));
    for (mut command, code, advice) in [(bad_seed, 2, "whole number"), (missing_directory, 3, "set TMPDIR")] {
        let output = command.output().expect("the binary starts");
        let errors = plain_text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{errors}");
        assert!(errors.starts_with("tidewire: ") && errors.contains(advice), "{errors}");
    }
}

#[test]
fn the_help_of_the_demo_fits_100_columns() {
    let output = tidewire_demo(&std::env::temp_dir()).arg("--help").output().expect("the binary starts");
    assert!(plain_text(&output.stdout).contains("--kafka <BROKERS>"));
}
