//! The command of the packaged timer, and the space that its backups take.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use super::{assert_fails, backup, section, text, tidewire};
use crate::processes::TREE;
use crate::processes::server::Server;

const BINARY: &str = env!("CARGO_BIN_EXE_tidewire");
const UNIT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../debian/tidewire-backup.service");

/// Runs the unit's command as systemd would on the given day of the week, and returns whether it succeeds.
fn run_timer(server: &Server, weekday: usize) -> bool {
    let unit = fs::read_to_string(UNIT).expect("readable");
    let line = unit.lines().find_map(|line| line.strip_prefix("ExecStart=/bin/sh -c '")?.strip_suffix('\''));
    let line = line.expect("the unit runs a shell");
    assert!(!line.replace("$$", "").replace("%%", "").contains(['$', '%']), "systemd would expand {line}");
    let script = line.replace("$$", "$").replace("%%", "%").replace("/usr/bin/tidewire", "\"$0\"");
    let script = format!("date() {{ test \"$*\" = +%u && echo {weekday}; }}; {script}");
    let url = format!("http://127.0.0.1:{}", server.http_port());
    let mut command = Command::new("/bin/sh");
    let output = command.args(["-c", &script, BINARY]).env("TIDEWIRE_URL", url).output().expect("it runs");
    println!("{}", String::from_utf8_lossy(&output.stderr));
    output.status.success()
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
    assert_eq!(server.tidewire(&["backup", "daily-8"]).0, Some(0));
    for night in 1..=9 {
        write_night(&server, night);
        assert!(run_timer(&server, (night - 1) % 7 + 1));
    }
    for night in 3..=9 {
        assert_has_night(&server, &format!("daily-{}", (night - 1) % 7 + 1), night);
    }
    assert_has_night(&server, "daily", 9);
    assert_has_night(&server, "daily-8", 0);
    assert_eq!(fs::read_dir(server.dir().join("backups")).expect("listed").count(), 9);
}

#[test]
fn a_backup_that_fails_keeps_its_predecessor_and_does_not_stop_the_other_one() {
    let server = started();
    for (night, failing, other) in [(1, "daily-1", "daily"), (3, "daily", "daily-1")] {
        write_night(&server, night);
        assert!(run_timer(&server, 1));
        write_night(&server, night + 1);
        let lock = fs::File::open(server.dir().join("backups").join(failing).join("LOCK")).expect("opened");
        lock.lock().expect("locked");
        assert!(!run_timer(&server, 1));
        lock.unlock().expect("unlocked");
        assert_has_night(&server, failing, night);
        assert_has_night(&server, other, night + 1);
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
    (1..=7).for_each(|weekday| assert!(run_timer(&server, weekday)));
    let eight: u64 = stored_files(&backups).values().sum();
    assert!(eight < 2 * one, "eight backups take {eight} bytes, and one takes {one}");

    let check = |name: &str| tidewire(&["backup", "check", text(&backups.join(name))]);
    (1..=6)
        .for_each(|weekday| fs::remove_dir_all(backups.join(format!("daily-{weekday}"))).expect("removed"));
    assert_eq!(check("daily-7").0, Some(0));

    let files = fs::read_dir(backups.join("daily/files")).expect("listed").flatten();
    let largest = files.max_by_key(|file| file.metadata().expect("there").len()).expect("a file").path();
    fs::write(&largest, vec![0; fs::read(&largest).expect("read").len()]).expect("written");
    assert_fails(check("daily-7"), 1, "is damaged");
    assert!(run_timer(&server, 1));
    assert_eq!([check("daily-1").0, check("daily").0], [Some(0); 2]);
}
