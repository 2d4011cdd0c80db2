//! Backups without a name, the commands of the packaged timer, and the space that its backups take.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Output};

use super::{assert_fails, backup, section, text, tidewire};
use crate::processes::TREE;
use crate::processes::dumped_streams::run;
use crate::processes::server::Server;

const UNIT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../debian/tidewire-backup.service");

/// Runs the unit's command as systemd would, with `program` in place of the binary.
fn run_unit(program: &str, url: &str) -> Output {
    let unit = fs::read_to_string(UNIT).expect("readable");
    let line = unit.lines().find_map(|line| line.strip_prefix("ExecStart=/bin/sh -c '")?.strip_suffix('\''));
    let line = line.expect("the unit runs a shell");
    assert!(!line.replace("$$", "").contains(['$', '%']), "systemd would expand {line}");
    let script = line.replace("$$", "$").replace("/usr/bin/tidewire", "program");
    let script = format!("program() {{ {program}; }}; {script}");
    let mut command = Command::new("/bin/sh");
    command
        .args(["-c", &script, env!("CARGO_BIN_EXE_tidewire")])
        .env("TIDEWIRE_URL", url)
        .output()
        .expect("it runs")
}

fn run_timer(server: &Server) -> bool {
    let output = run_unit(r#""$0" "$@""#, &format!("http://127.0.0.1:{}", server.http_port()));
    println!("{}", String::from_utf8_lossy(&output.stderr));
    output.status.success()
}

#[test]
fn the_timer_fails_if_the_dated_backup_does_and_still_makes_the_other_one() {
    let output = run_unit(r#"echo "$*"; test "$*" != backup"#, "");
    assert_eq!((output.status.success(), &output.stdout[..]), (false, &b"backup\nbackup daily\n"[..]));
}

/// Returns the generated names in a directory of backups, oldest first.
fn dated_names(dir: &Path) -> Vec<String> {
    let names =
        fs::read_dir(dir).expect("listed").flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(|name| name.starts_with("auto-")).collect();
    names.sort();
    names
}

fn started() -> Server {
    let mut server = Server::new("a");
    server.configure(&[], &section(&server.dir().join("backups")));
    server.start();
    server
}

#[track_caller]
fn assert_has_night(server: &Server, name: &str, night: usize) {
    let path = server.dir().join("backups").join(name);
    let (code, dump) = tidewire(&["dump", TREE, "-", "--backup", text(&path)]);
    assert!(code == Some(0) && dump.contains(&format!("night-{night}.")), "{name}: {dump}");
}

fn write_night(server: &Server, night: usize) {
    assert!(server.api().wrote("k", &format!("night-{night}.")));
}

#[test]
fn the_timer_keeps_a_week_and_the_newest_backup_under_its_old_name() {
    let server = started();
    write_night(&server, 0);
    backup(&server);
    run(&server, &["backup", "daily-8"]);
    let backups = server.dir().join("backups");
    fs::create_dir_all(backups.join("auto-2001-01-01-000000/files")).expect("an interrupted backup");
    for night in 1..=9 {
        write_night(&server, night);
        assert!(run_timer(&server));
    }
    for (name, night) in dated_names(&backups).iter().zip(3..) {
        assert_has_night(&server, name, night);
    }
    assert_has_night(&server, "daily", 9);
    assert_has_night(&server, "daily-8", 0);
    assert_eq!(fs::read_dir(backups).expect("listed").count(), 9);
}

#[test]
fn a_backup_that_fails_keeps_its_predecessor() {
    let server = started();
    let backups = server.dir().join("backups");
    write_night(&server, 1);
    assert!(run_timer(&server));
    write_night(&server, 2);
    let lock = fs::File::open(backups.join("daily/LOCK")).expect("opened");
    lock.lock().expect("locked");
    assert!(!run_timer(&server));
    assert_has_night(&server, "daily", 1);
    assert_has_night(&server, &dated_names(&backups)[1], 2);
}

#[test]
fn old_backups_stay_if_they_are_of_another_site_or_have_data_that_this_one_has_lost() {
    let (mut server, mut other) = (started(), Server::new("b"));
    let backups = server.dir().join("backups");
    other.configure(&[], &section(&backups));
    other.start();
    run(&other, &["backup"]);
    write_night(&server, 1);
    run(&server, &["backup"]);
    let earlier = dated_names(&backups);
    server.kill();
    fs::remove_dir_all(server.data_dir()).expect("removed");
    server.start();
    (0..9).for_each(|_| _ = run(&server, &["backup"]));
    let names = dated_names(&backups);
    assert!(names.len() == 9 && names.starts_with(&earlier), "{names:?}");
    assert_has_night(&server, &names[1], 1);
}

#[test]
fn a_store_keeps_the_last_seven_backups_without_a_name() {
    let mut server = Server::new("a");
    let (store, config) = (server.dir().join("store"), server.config());
    server.configure(&[], &format!("[stores.far]\ntype = 'dir'\npath = {store:?}\n[backup]\nstore = 'far'"));
    server.start();
    let back_up =
        |_| serde_json::from_str::<serde_json::Value>(&run(&server, &["backup", "--json"])).expect("JSON");
    for (index, backup) in Vec::from_iter((0..9).map(back_up)).iter().enumerate() {
        let name = backup["name"].as_str().expect("a name");
        let (code, output) = tidewire(&["backup", "check", name, "--store", "far", "-c", text(&config)]);
        assert_eq!(code == Some(0), index >= 2, "{output}");
        let files = fs::read_dir(store.join("_backups/a").join(name).join("files"));
        assert_eq!(files.is_ok_and(|mut files| files.next().is_some()), index >= 2, "{name}");
    }
}

/// Returns the size of each distinct file of the backups in `dir`, by its inode.
fn stored_files(dir: &Path) -> BTreeMap<u64, u64> {
    let entries = |dir: &Path| fs::read_dir(dir).expect("listed").map(|entry| entry.expect("listed").path());
    let files = entries(dir).flat_map(|backup| entries(&backup.join("files")).collect::<Vec<_>>());
    files.map(|path| path.metadata().expect("there")).map(|file| (file.ino(), file.len())).collect()
}

#[test]
fn backups_share_only_intact_files_and_outlast_each_other() {
    let server = started();
    let backups = server.dir().join("backups");
    let value = (0..50_000_u64).map(|n| format!("{:x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
    assert!(server.api().wrote("large", &value.collect::<String>()));
    backup(&server);
    let one: u64 = stored_files(&backups).values().sum();
    (0..7).for_each(|_| assert!(run_timer(&server)));
    let eight: u64 = stored_files(&backups).values().sum();
    assert!(eight < 2 * one, "eight backups take {eight} bytes, and one takes {one}");

    let check = |name: &str| tidewire(&["backup", "check", text(&backups.join(name))]);
    let names = dated_names(&backups);
    names[..6].iter().for_each(|name| fs::remove_dir_all(backups.join(name)).expect("removed"));
    assert_eq!(check(&names[6]).0, Some(0));

    let files = fs::read_dir(backups.join("daily/files")).expect("listed").flatten();
    let largest = files.max_by_key(|file| file.metadata().expect("there").len()).expect("a file").path();
    fs::write(&largest, vec![0; fs::read(&largest).expect("read").len()]).expect("written");
    assert_fails(check(&names[6]), 1, "is damaged");
    assert!(run_timer(&server));
    assert_eq!([check(&dated_names(&backups)[1]).0, check("daily").0], [Some(0); 2]);
}
