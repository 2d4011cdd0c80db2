//! The trees of `init` are managed by command, and the configuration can still name them.

use super::Operator;
use super::recovery::FUNCTIONS;

#[test]
fn the_configuration_names_trees_that_commands_change() {
    let mut operator = Operator::new();
    operator.run(FUNCTIONS);
    operator.run("tidewire init shop a=$a b=$b --tree t --tree u --redis; copy a b; start a b");
    operator.share("u", "b", "a");
    operator.run("tidewire trees set t wal_retention=3d --all; tidewire trees set u wal_retention=2d --all");
    operator.run(
        r#"printf '[[sinks]]\nname = "lines"\ntree = "u"\ntype = "jsonl"\npath = "lines"\n' >> shop/a/tidewire.toml
        sed -i '/^role = "write"/a trees = ["t", "u"]' shop/a/tidewire.toml
        sed -i '/^id = "b"/a trees = ["t", "u"]' shop/a/tidewire.toml"#,
    );
    assert_eq!(operator.run("tidewire config check shop/a/tidewire.toml"), "ok\n");
    operator.run("copy a; kill -HUP ${pid[a]}");
    operator.until("cat machines/a/lines", "shared");
    operator.fails("tidewire trees delete u --force --all", 1, "names u");
    operator.fails("tidewire trees delete u --force --at a", 1, "names tree u");

    operator.run("rm machines/a/{lines,members.toml}; copy a; rejoin a");
    operator.until("cat machines/a/lines", "shared");
    operator.share("t", "a", "b");
    operator.assert_nothing_to_fix();
    assert!(operator.run("tidewire trees list --json --at a").contains(r#""wal_retention":"3d""#));

    // A site that has its trees restarts without the file.
    operator.run("crash a; echo '[[half' > machines/a/members.toml; start a");
    operator.share("u", "a", "b");
    operator.run(r#"sed -i 's/^tree = "u"/tree = "v"/' shop/a/tidewire.toml"#);
    operator.fails("tidewire config check shop/a/tidewire.toml", 2, "there is no tree \"v\"");
}

#[test]
fn a_folder_that_lists_its_trees_keeps_working() {
    let mut operator = Operator::new();
    operator.run(FUNCTIONS);
    operator.run(
        r#"tidewire init shop a=$a b=$b --tree t
        for s in a b; do printf '[[trees]]\nname = "t"\n' >> shop/$s/tidewire.toml; echo 'retired = []' > shop/$s/members.toml; done
        copy a b; start a b"#,
    );
    operator.share("t", "a", "b");
    operator.fails("tidewire trees set t wal_retention=3d --all", 1, "lists t");
    operator.run("rejoin a");
    operator.until("tidewire get t a --at a", "shared");
    operator.assert_nothing_to_fix();

    // Moving the section hands the tree over to the commands.
    operator.run(
        r#"for s in a b; do
            sed -i '/^\[\[trees/,$d' shop/$s/tidewire.toml; printf '[[trees]]\nname = "t"\n' >> shop/$s/members.toml
            copy $s; crash $s; start $s
        done"#,
    );
    operator.until("tidewire trees set t wal_retention=3d --all", "b: changed");
    operator.until("tidewire get t a --at b", "shared");
}

#[test]
fn the_members_file_is_read_like_the_configuration() {
    let mut operator = Operator::new();
    operator.run("tidewire init shop a=$a --tree t; file=shop/a/members.toml; cp $file good");
    let check = "tidewire config check shop/a/tidewire.toml";
    for windows in [r"printf '\xef\xbb\xbf'; sed 's/$/\r/' good", "iconv -t UTF-16 good"] {
        assert_eq!(operator.run(&format!("{{ {windows}; }} > $file; {check}")), "ok\n");
    }
    for (damage, message) in [
        ("echo 'partitons = 2' >> $file", "members.toml: line 7: trees[0].partitons: unknown key"),
        ("echo '[[sinks]]' >> $file", "members.toml: line 7: sinks[0].name: is missing"),
        ("echo '[[half' >> $file", "members.toml: line 7: not valid TOML"),
        ("echo 'retird = []' > $file", "members.toml: line 1: unknown field `retird`"),
        (r"printf '\xe9' >> $file", "members.toml: cannot be read: it is not UTF-8"),
        ("truncate -s 65M $file", "over the limit of 4 MiB"),
    ] {
        operator.run(&format!("cp good $file; {damage}"));
        operator.fails(check, 2, message);
        operator.fails("tidewire doctor --fix", 2, message);
    }
}

/// Does nothing unless `TIDEWIRE_OTHER` names the binary of release 0.6.
#[test]
fn a_site_that_is_too_old_for_a_setting_is_named_with_its_release() {
    let Ok(other) = std::env::var("TIDEWIRE_OTHER") else { return };
    let mut operator = Operator::new();
    operator.run(&format!(
        r#"mkdir old; ln -s '{other}' old/tidewire
        old/tidewire init shop a=$a b=$b --tree t
        start a; PATH=$PWD/old:$PATH start b"#
    ));
    operator.share("t", "a", "b");
    operator.until("tidewire trees create u --all", "");
    operator.fails("tidewire trees set u local_conditions=true --all", 1, "runs release 0.6, so upgrade it");
}
