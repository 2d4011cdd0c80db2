//! The server and commands under a limit on the size of files (`ulimit -f`).

use std::process::Command;

use super::TREE;
use super::server::Server;

/// Returns a command that runs the binary with a file size limit. A block has 512 bytes in a POSIX shell.
fn limited(blocks: u32) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("ulimit -f {blocks} && exec \"$@\""), "sh", env!("CARGO_BIN_EXE_tidewire")]);
    command
}

#[test]
fn a_write_beyond_the_file_size_limit_fails_with_advice_and_the_server_keeps_running() {
    let (mut server, mut command) = (Server::new("a"), limited(6_000));
    command.arg("serve").arg("-c").arg(server.config());
    server.start_with(command);
    let (api, value) = (server.api(), vec![b'v'; 256 << 10]);
    let mut responses =
        (0..200).map(|number| (number, api.put(&format!("key-{number}"), &value).expect("a response")));
    let (number, (status, body)) =
        responses.find(|(_, (status, _))| *status != 200).expect("a file reaches the limit");
    assert!(status == 503 && body.contains("ulimit -f"), "{status} {body}");

    server.kill();
    server.start();
    assert_eq!(server.api().get(&format!("key-{number}")).expect("a response").0, 404);
    assert!((0..number).all(|number| server.api().value(&format!("key-{number}")).is_some()));
}

#[test]
fn a_command_that_reaches_the_file_size_limit_names_the_file_and_leaves_no_part_of_it() {
    let mut server = Server::new("a");
    server.start();
    assert!(server.api().wrote("key", &"v".repeat(64 << 10)));
    let (file, url) = (server.dir().join("dump.jsonl"), format!("http://127.0.0.1:{}", server.http_port()));
    let output = limited(8).args(["dump", TREE, "--url", &url]).arg(&file).output().expect("it runs");
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{message}");
    assert!(message.contains("dump.jsonl") && message.contains("too large") && !file.exists(), "{message}");
}
