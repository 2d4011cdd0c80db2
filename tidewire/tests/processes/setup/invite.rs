//! Invitations that are refused, interrupted, repeated and cancelled.

use super::Operator;

#[test]
fn an_interrupted_invitation_completes_and_the_new_site_gets_every_tree() {
    let mut operator = Operator::new();
    operator.run("tidewire init shop a=$a b=$b c=$c --tree t --tree jobs --home jobs=a --redis");
    operator.run(r#"for s in a b c; do printf '[limits]\nmax_record_bytes = "3MiB"\n' >> shop/$s/tidewire.toml; done; start a b c"#);
    operator.until("tidewire doctor", "no problems");
    operator.until("tidewire trees move jobs --to b", "b");

    operator.run("crash c");
    let create = "tidewire trees create cache partitions=3 values=disk evict_above=64MiB --all";
    operator.fails(create, 1, "b: created");
    operator.fails("tidewire status --all", 1, "unreachable");
    operator.fails("tidewire invite d=$d", 1, "c cannot be read");
    operator.fails("tidewire invite c=$c", 1, "belongs to another site");
    operator.run("test ! -e shop/d; start c");
    operator.until(create, "b: exists");
    operator.fails("tidewire trees create cache --all", 1, "other settings");
    operator.fails("tidewire invite b=$d", 1, "belongs to another site");

    // The first run stops in the middle of its files. The second is undone on one site, as if it had stopped there.
    operator.run("mkdir shop/tokens/d.token");
    operator.until("tidewire invite d=$d || true", "d.token");
    operator.run("rmdir shop/tokens/d.token; tidewire invite d=$d; cp shop/d/d.crt first.crt");
    operator.run("tidewire peers remove d --at c; echo '# edited' >> shop/d/tidewire.toml");
    operator.fails("tidewire trees create late consistency=eventual --all", 1, "c: created");
    operator.run("tidewire invite d=$d; cmp shop/d/d.crt first.crt");
    operator.fails("grep -E '\"(cache|late)\"' shop/d/tidewire.toml", 1, "");
    let config = operator.run("cat shop/d/tidewire.toml shop/d/members.toml");
    for line in [
        "# edited",
        "home = \"b\"",
        "values = \"disk\"",
        "evict_above = \"64MiB\"",
        "redis_tls = true",
        "tree = \"t\"",
    ] {
        assert!(config.contains(line), "{line}:\n{config}");
    }

    operator.run("start d");
    for tree in ["t", "jobs", "cache", "late"] {
        operator.until(&format!("tidewire put {tree} key written --at b"), "");
        operator.until(&format!("tidewire get {tree} key --at d"), "written");
    }
    operator.until("tidewire doctor", "no problems found on a, b, c, d");
    assert!(operator.run("tidewire invite d=$d").contains("already running"));
    let holders =
        operator.run("grep -rlF -e \"$(sed -n 3p shop/authority/ca.key)\" shop machines --exclude-dir=data");
    assert_eq!(holders, "shop/authority/ca.key\n");

    operator.run("tidewire put t from-d 1 --at d");
    operator.until("tidewire get t from-d", "1");
    operator.run("crash d");
    operator.fails("tidewire invite --cancel d", 1, "peers retire d");
    operator.fails("tidewire invite d=$d", 1, "--rejoin");
    operator.run("cp shop/profile.toml shop/unmarked.toml");
    operator.until("tidewire peers retire d", "retired d");
    operator.fails("tidewire invite d=$d", 1, "was retired");
    operator.until("TIDEWIRE_PROFILE=shop/unmarked.toml tidewire doctor", "d is retired");
}

#[test]
fn sites_whose_files_name_an_oldest_release_start_and_their_invitations_leave_it_out() {
    let mut operator = Operator::new();
    operator.run("tidewire init shop a=$a b=$b --tree t");
    operator.fails("grep compatibility shop/a/tidewire.toml", 1, "");
    // Release 0.6 wrote this section into the files of `init` and `invite`.
    let add_section =
        |site| format!(r#"printf '[compatibility]\noldest_release = "0.5"\n' >> shop/{site}/tidewire.toml"#);
    operator.run(&format!("{}; start a b", add_section("a")));
    operator.until("tidewire doctor", "no problems");
    operator.run("tidewire invite c=$c");
    operator.fails("grep compatibility shop/c/tidewire.toml", 1, "");
    operator.run(&format!("{}; start c", add_section("c")));
    operator.until("tidewire doctor", "no problems found on a, b, c");
}

#[test]
fn an_invitation_can_be_cancelled_and_never_bypasses_a_limit() {
    let mut operator = Operator::new();
    operator.run("tidewire init shop a=$a --tree t; start a; find shop | sort > before");
    operator.until("tidewire doctor", "no problems");
    operator.run("tidewire invite b=$b; tidewire invite --cancel b");
    operator.until("tidewire doctor", "no problems found on a\n");
    for (option, message) in
        [("--right t=read", "`rights`"), ("--read-prefix t=eu/", "`read_prefixes`"), ("", "add it there")]
    {
        operator.run(&format!("tidewire peers add partner https://$c {option}"));
        operator.fails("tidewire invite b=$b", 1, message);
        operator.run("tidewire peers remove partner");
    }
    operator.run("find shop | sort | diff - before");
}

#[test]
fn a_stopped_site_without_writes_still_counts_as_joined_after_a_restart() {
    let mut operator = Operator::new();
    operator.run("tidewire init shop a=$a --tree t; start a");
    operator.until("tidewire invite b=$b", "a has b as a peer");
    operator.run("start b");
    // A peer's first answer is stored in the background. The pause is stored after it, so that commit is complete.
    operator.until("grep -q site/t/b/supports machines/a/data/meta.redb", "");
    operator.run("tidewire peers pause b; crash b; crash a; start a");
    operator.until("tidewire status --json", "joined_peers");
    operator.fails("tidewire invite --cancel b", 1, "has been started");
    operator.fails("tidewire invite b=$b", 1, "belongs to another site");
}
