//! A pipe can lose changes, so a named `watch` and a JSON lines sink refuse one. `watch` runs a command instead.

use super::guides::Terminal;
use super::server::Server;
use super::{TREE, eventually};

/// Starts a server with the given keys, and returns it with the command that reads them as `billing`.
fn server_with(keys: &[&str]) -> (Server, String) {
    let mut server = Server::new("a");
    server.start();
    assert!(keys.iter().all(|key| server.api().wrote(key, "v")));
    let watch = format!("tidewire watch {TREE} --as billing --url http://127.0.0.1:{}", server.http_port());
    (server, watch)
}

/// Waits until `file` has `text`, and returns its contents.
fn await_text(terminal: &mut Terminal, file: &str, text: &str) -> String {
    terminal.run(&format!("until grep -qs {text} {file}; do sleep 0.1; done; cat {file}"), 60).1
}

#[test]
fn watch_refuses_a_pipe_only_if_it_has_a_name() {
    let ((_server, watch), mut terminal) = (server_with(&["first"]), Terminal::open());
    let (_, output) = terminal.run(&format!("{watch} | cat; echo status ${{PIPESTATUS[0]}}"), 60);
    assert!(
        output.contains("-- PROGRAM") && output.contains("status 2") && !output.contains("first"),
        "{output}"
    );
    terminal.run(&format!("{watch} >named &"), 60);
    await_text(&mut terminal, "named", "first");
    terminal.run(&format!("{} | cat >unnamed &", watch.replace("--as billing", "--from beginning")), 60);
    await_text(&mut terminal, "unnamed", "first");
}

#[test]
fn a_command_that_fails_or_is_killed_gets_its_batch_again() {
    for format in ["json", "flat", "debezium"] {
        let ((_server, watch), mut terminal) =
            (server_with(&["first", "$(touch+injected)"]), Terminal::open());
        let script = "echo >>runs; case $(wc -l <runs) in 1) exit 1;; 2) kill -9 $$;; esac; env >environment; cat >>out";
        terminal.run(&format!("{watch} --format {format} -- sh -c '{script}' 2>errors &"), 60);
        let output = await_text(&mut terminal, "out", "injected");
        assert!(output.lines().count() == 2 && output.contains("first"), "{format}: {output}");
        let (_, errors) = terminal.run("cat errors; ls; cat environment", 60);
        assert_eq!(errors.matches("same changes again").count(), 2, "{errors}");
        assert!(!errors.contains("injected"), "{errors}");
    }
}

#[test]
fn only_a_batch_whose_command_has_succeeded_is_acknowledged() {
    let ((mut server, watch), mut terminal) = (server_with(&["first"]), Terminal::open());
    let hangs = "cat >>seen; until [ -e go ]; do sleep 0.1; done";
    terminal.run(&format!("{watch} -- sh -c '{hangs}' &"), 60);
    await_text(&mut terminal, "seen", "first");
    terminal.run(&format!("kill -9 $!; wait $!; rm seen; {watch} -- sh -c '{hangs}' &"), 60);
    await_text(&mut terminal, "seen", "first");

    // The acknowledgement fails, and is made up for when the stream is opened again.
    server.kill();
    terminal.run("touch go", 60);
    server.start();
    assert!(server.api().wrote("second", "v"));
    assert_eq!(await_text(&mut terminal, "seen", "second").lines().count(), 2);

    // SIGTERM lets the running command finish, and acknowledges its batch.
    terminal.run(&format!("kill $!; wait $!; rm go; {watch} -- sh -c '{hangs}' &"), 60);
    assert!(server.api().wrote("third", "v"));
    await_text(&mut terminal, "seen", "third");
    terminal.run(&format!("kill $!; touch go; wait $!; {watch} -- sh -c 'cat >>later' &"), 60);
    assert!(server.api().wrote("fourth", "v"));
    assert_eq!(await_text(&mut terminal, "later", "fourth").lines().count(), 1);
}

#[test]
fn a_command_needs_a_name_and_must_exist() {
    let ((_server, watch), mut terminal) = (server_with(&["first"]), Terminal::open());
    let (_, output) = terminal.run(&format!("{} -- cat", watch.replace("--as billing", "")), 60);
    assert!(output.contains("--as <NAME>"), "{output}");
    let (has_succeeded, output) = terminal.run(&format!("{watch} -- no-such-program"), 60);
    assert!(!has_succeeded && output.contains("no-such-program: cannot be run"), "{output}");
}

#[test]
#[cfg(feature = "jsonl")]
fn a_sink_halts_and_keeps_its_lines_while_standard_output_is_a_pipe() {
    let (server, mut terminal) = (Server::new("a"), Terminal::open());
    server.configure(&[], &format!("[[sinks]]\nname = 'out'\ntree = '{TREE}'\ntype = 'jsonl'\npath = '-'\n"));
    let serve = format!("tidewire serve -c '{}' 2>log", server.config().display());
    terminal.run(&format!("{serve} > >(cat >piped) &"), 60);
    eventually("a write", 60, || (server.tidewire(&["put", TREE, "kept", "v"]).0 == Some(0)).then_some(()));
    eventually("the sink halts", 60, || {
        let (_, list) = server.tidewire(&["sinks", "list"]);
        (list.contains("halted") && list.contains("is a pipe")).then_some(())
    });
    let (_, piped) = terminal.run(&format!("kill $!; wait $!; cat piped; {serve} >out &"), 60);
    assert!(!piped.contains("kept"), "{piped}");
    await_text(&mut terminal, "out", "kept");
}
