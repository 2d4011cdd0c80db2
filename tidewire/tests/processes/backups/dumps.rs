//! `dump --backup` gives what a dump of the server gave, and leaves no files behind.

use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::{backup, section, text};
use crate::processes::dumped_streams::run;
use crate::processes::server::Server;
use crate::processes::{TREE, eventually, pause};

fn started(settings: &str) -> Server {
    let mut server = Server::new("a");
    server.configure(&[], &format!("{settings}\n{}", section(&server.dir().join("backups"))));
    std::fs::create_dir(server.dir().join("tmp")).expect("created");
    server.start();
    server
}

fn dump_command(server: &Server, tree: &str) -> Command {
    let mut command = server.command();
    command.args(["dump", tree, "-", "--backup"]).arg(server.dir().join("backups/daily"));
    command.env("TMPDIR", server.dir().join("tmp")).env("TIDEWIRE_PROFILE", server.dir().join("missing"));
    command
}

fn leftover(server: &Server) -> Option<std::fs::DirEntry> {
    std::fs::read_dir(server.dir().join("tmp")).expect("a directory").flatten().next()
}

fn dump(server: &Server, tree: &str) -> String {
    let output = dump_command(server, tree).output().expect("it runs");
    assert!(output.status.success() && leftover(server).is_none(), "{output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
}

#[test]
fn the_dump_of_a_backup_equals_that_of_the_server_for_every_kind_of_data() {
    let mut server =
        started("max_record_bytes = '4MiB'\n[[trees]]\nname = 'disk'\nvalues = 'disk'\npartitions = 3");
    for command in [
        "trees create part interest=eu/",
        "put part eu/1 v",
        "put t session v --ttl 1h",
        "increment t counter 5",
        "elements add t set one",
        "fields set t map field v",
        "lists push t list item",
        "streams append mail one --tree t",
    ] {
        run(&server, &Vec::from_iter(command.split(' ')));
    }
    assert!(server.api().on("disk").wrote("large", &"v".repeat(2 << 20)));
    backup(&server);
    // This one is only in the log.
    assert!(server.api().on("disk").wrote("later", &"w".repeat(2 << 20)));
    backup(&server);
    let expected = [TREE, "disk", "part"].map(|tree| (tree, run(&server, &["dump", tree, "-"])));
    server.kill();
    for (tree, lines) in expected {
        let dumped = dump(&server, tree);
        assert!(dumped == lines, "{dumped:.2000}\n{lines:.2000}");
    }
}

#[test]
fn a_filtered_dump_of_a_backup_undoes_a_mistake_and_keeps_later_writes() {
    let server = started("");
    assert!(server.api().wrote("order-17", "paid") && server.api().wrote("stock", "9"));
    backup(&server);
    assert!(server.api().deleted_range("order-", "order.") && server.api().wrote("stock", "8"));
    let (all, file) = (dump(&server, TREE), server.dir().join("undo.jsonl"));
    let orders: String = all.split_inclusive('\n').filter(|line| line.contains(r#""key":"order-"#)).collect();
    std::fs::write(&file, orders).expect("written");
    run(&server, &["load", TREE, text(&file), "--allow-loss"]);
    assert_eq!(Vec::from_iter(server.api().scan().into_values()), ["paid", "8"]);
}

#[test]
fn the_temporary_copy_is_private_and_is_removed_after_signals_and_errors() {
    let server = started("");
    // The dump cannot finish, because this value does not fit into the pipe.
    assert!(server.api().wrote("large", &"v".repeat(512 << 10)));
    backup(&server);
    for millis in [0, 20, 100, 1_000] {
        let mut child = dump_command(&server, TREE).stdout(Stdio::piped()).spawn().expect("it runs");
        let copy = eventually("the restore begins", 60, || leftover(&server));
        assert_eq!(copy.metadata().expect("it exists").permissions().mode() & 0o777, 0o700);
        pause(millis);
        kill_process(Pid::from_child(&child), Signal::INT).expect("a child of ours");
        assert_eq!(child.wait().expect("a child of ours").code(), Some(130));
        assert!(leftover(&server).is_none());
    }
    std::fs::write(server.dir().join("backups/daily/files/00000002"), "x").expect("written");
    for (tree, message) in [("other", "has no tree"), (TREE, "is damaged")] {
        let output = dump_command(&server, tree).output().expect("it runs");
        assert!(String::from_utf8_lossy(&output.stderr).contains(message), "{output:?}");
        assert!(output.status.code() == Some(1) && leftover(&server).is_none());
    }
}
