//! `load --if-newer` merges the dumps of one real site into another.
#![expect(clippy::disallowed_methods, reason = "joins real dump files")]

use super::pause;
use super::server::Server;

#[test]
fn dumps_are_merged_by_version_and_a_repeat_changes_nothing() {
    let ([source], [target]) = (Server::mesh(["a"]), Server::mesh(["b"]));
    let write = |site: &Server, keys: &[&str], value: &str| {
        // Versions of unconnected sites are ordered by the millisecond.
        pause(20);
        assert!(keys.iter().all(|key| site.api().wrote(key, value)));
    };
    let path = source.dir().join("dump.jsonl");
    let file = path.to_str().expect("a path in UTF-8");
    let dump = || {
        let (code, output) = source.tidewire(&["dump", "t", file, "--allow-incomplete"]);
        assert_eq!(code, Some(0), "{output}");
        std::fs::read_to_string(file).expect("a dump")
    };
    let load = |input: &str, expected_code: i32, expected: &str| {
        std::fs::write(file, input).expect("written");
        let (code, output) = target.tidewire(&["load", "t", file, "--if-newer"]);
        assert!(code == Some(expected_code) && output.contains(expected), "{code:?}: {output}");
    };
    write(&target, &["older"], "target");
    write(&source, &["older", "newer", "deleted", "twice"], "first");
    let first = dump();
    write(&source, &["twice"], "second");
    let both = first + &dump();
    write(&target, &["newer", "deleted"], "target");
    assert_eq!(target.tidewire(&["delete", "t", "deleted"]).0, Some(0));

    load(&format!("{both}{}\n", r#"{"key":"unversioned","value":"v"}"#), 2, "nothing was written");
    load(&format!("{both}{}\n", r#"{"op":"stream_end","stream":"s"}"#), 2, "--keys-only");
    load(both.trim_end().rsplit_once('\n').expect("several lines").0, 2, "lacks its end");
    load(&both, 0, "2 keys written to t and 2 skipped");
    load(&both, 0, "0 keys written to t and 4 skipped");
    let found: Vec<_> = target.api().scan().iter().map(|(key, value)| format!("{key}={value}")).collect();
    assert_eq!(found, ["newer=target", "older=first", "twice=second"]);
}
