//! Commands that write files and directories, with paths as people have them: links, volumes and read-only parents.
#![expect(clippy::disallowed_methods, reason = "sets up real files beside real processes")]

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::TREE;
use super::server::Server;

const BINARY: &str = env!("CARGO_BIN_EXE_tidewire");
/// The user that root switches to, because root may write everywhere.
const NOBODY: u32 = 65_534;

fn text(path: &Path) -> &str {
    path.to_str().expect("text")
}

/// Runs a command and returns its exit code and error output.
fn run(command: &mut Command) -> (Option<i32>, String) {
    let output = command.output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Returns a command for the binary, run by a user who may read the server's folder and write to `own`.
fn unprivileged(server: &Server, own: &Path) -> Command {
    if !is_root() {
        return Command::new(BINARY);
    }
    let copy = server.dir().join("tidewire");
    // Another process makes the copy. A file that this one had open for writing might be refused as busy.
    assert_eq!(run(Command::new("cp").arg(BINARY).arg(&copy)).0, Some(0));
    assert_eq!(run(Command::new("chmod").args(["-R", "a+rX"]).arg(server.dir())).0, Some(0));
    chown(own, Some(NOBODY), Some(NOBODY)).expect("changed");
    let mut command = Command::new(copy);
    command.uid(NOBODY).gid(NOBODY);
    command
}

/// Returns a running server with one key, and the path of its backup, which is written through a link.
fn backed_up() -> (Server, PathBuf) {
    // Another user has to reach the directory, and `TMPDIR` may be private.
    let mut server = Server::within("a", Path::new("/tmp"));
    let (share, link) = (server.dir().join("share"), server.dir().join("backups"));
    fs::create_dir_all(share.join("daily/lost+found")).expect("created");
    symlink(&share, &link).expect("a link");
    server.configure(&[], &format!("[backup]\ndir = \"{}\"", link.display()));
    server.start();
    assert!(server.api().wrote("k", "v"));
    let (code, said) = server.tidewire(&["backup", "daily"]);
    assert_eq!(code, Some(0), "{said}");
    (server, link.join("daily"))
}

fn restore(mut command: Command, backup: &Path, data_dir: &Path) -> (Option<i32>, String) {
    run(command.arg("restore").arg(backup).arg("--alone").arg("--data-dir").arg(data_dir))
}

#[test]
fn a_backup_is_restored_into_a_volume_a_link_and_a_directory_with_a_read_only_parent() {
    let (mut server, backup) = backed_up();
    server.kill();
    let root = server.dir().to_owned();
    for folder in ["volume/lost+found", "volume/.snapshot", "disk", "lib/own", "service"] {
        fs::create_dir_all(root.join(folder)).expect("created");
    }
    symlink("disk", root.join("link")).expect("a link");
    symlink("new-disk", root.join("dangling")).expect("a link");
    if is_root() {
        chown(root.join("service"), Some(NOBODY), Some(NOBODY)).expect("changed");
    }
    fs::set_permissions(root.join("lib"), Permissions::from_mode(0o555)).expect("changed");
    for name in ["lib/own", "volume", "link", "dangling", "service"] {
        let target = root.join(name);
        let command = if name == "lib/own" { unprivileged(&server, &target) } else { Command::new(BINARY) };
        assert_eq!(restore(command, &backup, &target), (Some(0), String::new()), "{name}");
        let owner = |path: &Path| fs::metadata(path).expect("there").uid();
        assert_eq!(owner(&target.join("trees/t/wal/MANIFEST")), owner(&target), "{name}");
        let _first_is_a_directory = fs::remove_dir_all(server.data_dir());
        symlink(&target, server.data_dir()).expect("a link");
        server.start();
        assert_eq!(server.api().value("k").as_deref(), Some("v"), "{name}");
        server.kill();
    }
    fs::set_permissions(root.join("lib"), Permissions::from_mode(0o755)).expect("changed");
    assert!(root.join("volume/lost+found").is_dir() && root.join("link").is_symlink());
}

#[test]
fn no_node_starts_on_a_failed_restore_and_the_next_restore_replaces_it() {
    let (mut server, backup) = backed_up();
    server.kill();
    fs::remove_dir_all(server.data_dir()).expect("removed");
    fs::create_dir(server.data_dir()).expect("created");
    let (files, away) = (backup.join("files"), backup.join("away"));
    fs::rename(&files, &away).expect("moved");
    assert_eq!(restore(Command::new(BINARY), &backup, &server.data_dir()).0, Some(1));
    fs::rename(&away, &files).expect("moved");
    let (code, said) = run(Command::new(BINARY).args(["serve", "-c"]).arg(server.config()));
    assert!(code != Some(0) && said.contains("incomplete restore"), "{said}");
    // A restore that is killed also leaves files behind.
    fs::create_dir_all(server.data_dir().join("trees/t/wal")).expect("created");
    fs::write(server.data_dir().join("trees/t/wal/MANIFEST"), "half").expect("written");
    assert_eq!(restore(Command::new(BINARY), &backup, &server.data_dir()), (Some(0), String::new()));
    server.start();
    assert_eq!(server.api().value("k").as_deref(), Some("v"));
}

#[test]
fn a_dump_is_written_to_a_file_with_a_read_only_parent_and_to_standard_output_by_name() {
    let (server, _) = backed_up();
    let url = format!("http://127.0.0.1:{}", server.http_port());
    let (folder, file) = (server.dir().join("out"), server.dir().join("out/dump"));
    fs::create_dir(&folder).expect("created");
    fs::write(&file, "x".repeat(10_000)).expect("written");
    fs::set_permissions(&folder, Permissions::from_mode(0o555)).expect("changed");
    let mut command = unprivileged(&server, &file);
    let dumped = run(command.args(["dump", TREE, text(&file), "--url", &url]).env("TMPDIR", "/tmp"));
    fs::set_permissions(&folder, Permissions::from_mode(0o755)).expect("changed");
    assert_eq!(dumped, (Some(0), String::new()));
    let line = server.tidewire(&["dump", TREE, "-"]).1;
    assert_eq!(fs::read_to_string(&file).expect("readable"), line);

    let appended = File::options().append(true).open(&file).expect("opened");
    let dumped = run(Command::new(BINARY).args(["dump", TREE, "/dev/fd/1", "--url", &url]).stdout(appended));
    assert_eq!((dumped.0, fs::read_to_string(&file).expect("readable")), (Some(0), line.repeat(2)));
}

#[test]
fn a_link_to_a_running_log_is_not_repaired_and_a_linked_tree_is_deleted() {
    let (server, _) = backed_up();
    let (link, disk) = (server.dir().join("wal-link"), server.dir().join("disk"));
    symlink(server.data_dir().join("trees/t/wal"), &link).expect("a link");
    let (code, said) = run(Command::new(BINARY).args(["wal", "repair", "--cut", text(&link)]));
    assert!(code == Some(2) && said.contains("running server"), "{said}");

    fs::create_dir(&disk).expect("created");
    symlink(&disk, server.data_dir().join("trees/linked")).expect("a link");
    fs::create_dir_all(server.data_dir().join("trees/volume/lost+found")).expect("created");
    for tree in ["linked", "volume"] {
        for action in ["create", "delete", "create", "delete"] {
            let (code, said) = server.tidewire(&["trees", action, tree]);
            assert_eq!(code, Some(0), "{action} {tree}: {said}");
        }
    }
    assert_eq!(fs::read_dir(&disk).expect("listed").count(), 0);
    assert!(server.data_dir().join("trees/volume/lost+found").is_dir());
}

/// Returns the files and directories of root, from `path` down.
fn files_of_root(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).into_iter().flatten().map(|entry| entry.expect("listed").path());
    let mut found: Vec<PathBuf> = entries.flat_map(|entry| files_of_root(&entry)).collect();
    found.extend((fs::symlink_metadata(path).expect("there").uid() == 0).then(|| path.to_owned()));
    found
}

/// Runs the `chown` command in a message, for the user of the tests.
fn follow_advice(message: &str) {
    let advice = message.split('`').find_map(|part| part.strip_prefix("sudo chown"));
    let advice = advice.expect(message);
    let script = format!("chown{}", advice.replace("tidewire:", &format!("{NOBODY}:{NOBODY}")));
    assert_eq!(run(Command::new("sh").args(["-c", &script])), (Some(0), String::new()));
}

fn assert_serves_unprivileged(server: &mut Server, binary: &Command) {
    let mut command = Command::new(binary.get_program());
    command.uid(NOBODY).gid(NOBODY).args(["serve", "-c"]).arg(server.config());
    server.start_with(command);
    assert_eq!(server.api().value("k").as_deref(), Some("v"));
    assert!(server.api().wrote("k", "v"));
    server.kill();
}

#[test]
fn the_files_that_root_writes_go_to_the_user_of_the_service() {
    if !is_root() {
        return println!("skipped: only root can change owners");
    }
    let (mut server, backup) = backed_up();
    server.kill();
    let (data_dir, nothing) = (server.data_dir(), Vec::<PathBuf>::new());
    fs::remove_dir_all(&data_dir).expect("removed");
    let binary = unprivileged(&server, server.dir());
    for (target, created) in [("new/disk/data", "new"), ("data", "data")] {
        assert_eq!(restore(Command::new(BINARY), &backup, &server.dir().join(target)).0, Some(0));
        assert_eq!(files_of_root(&server.dir().join(created)), nothing);
    }
    assert_serves_unprivileged(&mut server, &binary);

    // Neither root's earlier files nor those behind a link change hands.
    let (notes, link) = (data_dir.join("notes"), data_dir.join("link"));
    fs::write(&notes, "").expect("written");
    symlink(server.dir().join("share"), &link).expect("a link");
    server.start();
    assert_eq!(server.tidewire(&["trees", "create", "other"]).0, Some(0));
    assert_eq!(server.tidewire(&["backup", "daily"]).0, Some(0));
    server.terminate();
    assert!(server.ended(30).success());
    let mut found = files_of_root(&data_dir);
    found.retain(|path| !path.starts_with(&link));
    assert_eq!(found, [notes]);
    assert_eq!(fs::metadata(backup.join("BACKUP")).expect("there").uid(), 0);
    assert_serves_unprivileged(&mut server, &binary);
}

#[test]
fn a_repair_and_a_move_into_and_out_of_a_store_leave_no_files_of_root() {
    if !is_root() {
        return println!("skipped: only root can change owners");
    }
    let (mut server, backup) = backed_up();
    assert!(["damaged-value", "later-value"].iter().all(|value| server.api().wrote("late", value)));
    server.kill();
    let (data_dir, nothing) = (server.data_dir(), Vec::<PathBuf>::new());
    assert_eq!(run(Command::new("chown").args(["-R", &NOBODY.to_string()]).arg(server.dir())).0, Some(0));
    let log = data_dir.join("trees/t/wal");
    for path in fs::read_dir(&log).expect("listed").map(|entry| entry.expect("listed").path()) {
        let mut bytes = fs::read(&path).expect("read");
        if let Some(at) = bytes.windows(13).position(|window| window == b"damaged-value") {
            bytes[at] = 0;
            fs::write(&path, bytes).expect("written");
        }
    }
    assert_eq!(run(Command::new(BINARY).args(["wal", "repair", "--cut", text(&log)])).0, Some(0));
    assert!(fs::read_dir(&log).expect("listed").flatten().any(|file| text(&file.path()).ends_with(".cut")));
    assert_eq!(files_of_root(&log), nothing);

    let store = format!(
        "[stores.s]\ntype = \"dir\"\npath = {:?}\n[site]\nstore = \"s\"\nnode = \"n\"\nurl = \"http://127.0.0.1:{}\"",
        server.dir().join("store"),
        server.http_port()
    );
    server.configure(&[], &store);
    fs::remove_dir_all(&data_dir).expect("removed");
    let (config, exported) = (server.config(), server.dir().join("exported"));
    assert_eq!(restore(Command::new(BINARY), &backup, &data_dir).0, Some(0));
    for command in [&["init"][..], &["export", "--data-dir", text(&exported)]] {
        let (code, said) = run(Command::new(BINARY).arg("site").args(command).args(["-c", text(&config)]));
        assert_eq!(code, Some(0), "{said}");
    }
    assert_eq!([files_of_root(&data_dir), files_of_root(&exported)].concat(), nothing);
}

#[test]
fn a_restore_and_a_server_say_what_to_run_for_files_of_root() {
    if !is_root() {
        return println!("skipped: only root can change owners");
    }
    let (mut server, backup) = backed_up();
    server.kill();
    let data_dir = server.data_dir();
    fs::remove_dir_all(&data_dir).expect("removed");
    let mut binary = unprivileged(&server, &server.dir().join("share"));
    let target = server.dir().join("it's new");
    let arguments = ["restore", text(&backup), "--alone", "--data-dir", text(&target)];
    let restored = Command::new(BINARY).args(arguments).output().expect("it runs");
    symlink(&target, &data_dir).expect("a link");
    follow_advice(&String::from_utf8_lossy(&restored.stdout));
    assert_serves_unprivileged(&mut server, &binary);

    binary.args(["serve", "-c"]).arg(server.config());
    for name in ["", "LOCK", "meta.redb", "trees"] {
        chown(target.join(name), Some(0), Some(0)).expect("changed");
        fs::set_permissions(target.join(name), Permissions::from_mode(0o700)).expect("changed");
        let (code, said) = run(&mut binary);
        assert_ne!(code, Some(0), "{name}");
        follow_advice(said.lines().last().expect("a message"));
        assert_serves_unprivileged(&mut server, &binary);
    }
}
