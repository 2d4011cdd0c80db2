//! The operator's folder remembers the peers and trees, and brings them back to a site that has lost them.

use super::Operator;

/// `copy` gives sites their current folders, which then go stale. `obey` runs the commands that `doctor` prints.
pub(super) const FUNCTIONS: &str = r#"
copy() { for site; do cp -rp shop/$site machines/; done; }
restore() {
    crash $1; rm -r machines/$1/data
    tidewire restore machines/$1/backups/daily --data-dir machines/$1/data; start $1
}
rejoin() {
    crash $1; rm -r machines/$1/data
    tidewire serve -c machines/$1/tidewire.toml --rejoin >> $1.log 2>&1 &
    pid[$1]=$!
}
obey() { { tidewire doctor || true; } | sed -n 's/^  fix: tidewire/tidewire/p' | bash || true; }
"#;

impl Operator {
    pub(super) fn with_two_sites() -> Self {
        let mut operator = Self::new();
        operator.run(FUNCTIONS);
        operator.run("tidewire init shop a=$a b=$b --tree t; copy a b; start a b");
        operator.share("t", "a", "b");
        operator
    }

    /// Writes a key that is named after the writer, and waits until the reader has it.
    pub(super) fn share(&mut self, tree: &str, writer: &str, reader: &str) {
        self.until(&format!("tidewire put {tree} {writer} shared --at {writer}"), "");
        self.until(&format!("tidewire get {tree} {writer} --at {reader}"), "shared");
    }

    pub(super) fn assert_nothing_to_fix(&mut self) {
        self.until("tidewire doctor", "no problems");
        let output = self.run("tidewire doctor --fix --json || true");
        assert!(output.contains(r#""changes":[]"#) && !output.contains("members.toml"), "{output}");
    }
}

#[test]
fn fix_repairs_a_site_that_recovers_with_stale_files() {
    let mut operator = Operator::with_two_sites();
    operator.run(
        "tidewire backup daily; tidewire trees create carts --all; tidewire invite c=$c; copy c; start c",
    );
    operator.share("carts", "a", "c");
    operator.until("tidewire get carts a --at b", "shared");
    operator.run("tidewire trees set carts wal_retention=3d --all");
    operator.assert_nothing_to_fix();
    for recovery in ["restore a", "rejoin a"] {
        operator.run(recovery);
        operator.until("tidewire doctor --fix --dry-run || true", "would add the tree carts to a");
        let output = operator.run("tidewire doctor --fix || true");
        assert!(output.contains("added the peer c to a\nadded the tree carts to a"), "{output}");
        operator.until("tidewire get carts a", "shared");
        operator.until("tidewire put carts later 1 --replicas 3", "");
        operator.assert_nothing_to_fix();
    }
}

#[test]
fn a_stale_folder_and_an_old_backup_revive_nothing() {
    let mut operator = Operator::with_two_sites();
    operator.run("tidewire trees create old --all; tidewire invite c=$c; copy c; start c");
    operator.share("old", "c", "a");
    operator.run(
        "tidewire invite d=$d; tidewire backup daily; cp -rp shop stale; tidewire invite --cancel d; crash c",
    );
    operator.fails("tidewire trees delete old --all", 1, "c cannot be read");
    operator.until("tidewire peers retire c", "retired c");
    operator.fails("tidewire trees delete t --all", 1, "names t");
    operator.run("tidewire trees delete old --all; tidewire trees delete old --all; restore a");
    operator.until("tidewire status --all", "");
    for folder in ["stale", "shop"] {
        let output =
            operator.run(&format!("TIDEWIRE_PROFILE={folder}/profile.toml tidewire doctor --fix || true"));
        assert!(!output.contains("added the") && output.contains("trees delete old --all"), "{output}");
    }
    operator.until("obey; tidewire doctor", "no problems found on a, b");
    operator.fails(r#"grep -E '^(name|id) = "(old|d)"' shop/*/members.toml"#, 1, "");
    operator.run("export TIDEWIRE_PROFILE=stale/profile.toml; tidewire invite --cancel d");
    operator.until("tidewire doctor --fix", "has the tree old, which no site has");
    operator.until("tidewire put t later 1 --replicas 2", "");
}

#[test]
fn a_return_after_new_trees_and_sites_takes_one_command() {
    let mut operator = Operator::with_two_sites();
    operator.run("crash b");
    operator.until("tidewire peers retire b", "retired b");
    operator.run("tidewire trees create carts --all; grep carts shop/b/members.toml; tidewire invite c=$c; copy c; start c b");
    operator.share("carts", "c", "a");
    operator.until("tidewire peers resume b --complete --dry-run || true", "next: add the tree carts to b");
    operator.run("grep 'retired = true' shop/profile.toml");
    assert!(operator.run("tidewire peers resume b --complete --at c").contains("b is back"));
    operator.share("carts", "b", "c");
    operator.assert_nothing_to_fix();
    operator.fails("grep 'retired = true' shop/profile.toml", 1, "");
}

#[test]
fn a_returning_site_brings_no_deleted_data_into_a_new_tree_of_the_same_name() {
    let mut operator = Operator::with_two_sites();
    operator.run("tidewire trees create u --all");
    operator.share("u", "b", "a");
    operator.run("crash b");
    operator.until("tidewire peers retire b", "retired b");
    operator.run("tidewire trees delete u --all; tidewire trees create u --all");
    let remedy = "tidewire trees delete u --force --at b";
    operator.fails("tidewire peers resume b", 1, remedy);
    operator.run("start b");
    operator.until("tidewire trees list --at b", "u");
    operator.fails("tidewire peers resume b --complete", 1, remedy);
    operator.run(remedy);
    operator.run("tidewire peers resume b --complete");
    operator.share("u", "a", "b");
    operator.fails("tidewire get u b --at a", 1, "");
    operator.assert_nothing_to_fix();
}

#[test]
fn an_old_profile_does_not_leave_out_a_site_silently() {
    let mut operator = Operator::with_two_sites();
    operator.run("tidewire trees create u --all; cp -rp shop stale; tidewire invite c=$c; copy c; start c");
    operator.share("u", "c", "a");
    operator.run("export TIDEWIRE_PROFILE=stale/profile.toml");
    operator.fails("tidewire trees delete u --all", 1, "does not list c");
    assert!(operator.run("tidewire backup daily --all 2>&1").contains("c was left out"));
}

#[test]
fn fix_completes_an_old_folder_for_a_site_that_waits_to_rejoin() {
    let mut operator = Operator::with_two_sites();
    operator.run("crash b");
    operator.until("tidewire peers retire b", "retired b");
    operator.run("tidewire trees create carts --all; tidewire invite c=$c; copy c; start c");
    operator.share("carts", "a", "c");
    operator.run("rm shop/*/members.toml");
    operator.until("tidewire doctor", "is missing or outdated");
    operator.run("rejoin a");
    operator.until("tidewire doctor --fix || true", "copy shop/a/members.toml");
    operator.run("cp shop/a/members.toml machines/a");
    operator.until("obey; tidewire doctor", "no problems found on a, c");
    operator.until("tidewire get carts a", "shared");
}

#[test]
fn doctor_repairs_an_ignored_peer_and_an_earlier_tree_of_the_same_name() {
    let mut operator = Operator::with_two_sites();
    operator.run("tidewire trees create u --all");
    operator.share("u", "b", "a");
    operator.run("tidewire backup daily; tidewire trees delete u --all; tidewire trees create u --all");
    operator.share("u", "a", "b");
    operator.run(r#"echo 'retired = ["b"]' > machines/a/members.toml; restore a"#);
    for command in ["tidewire peers resume b --at a", "tidewire trees delete u --force"] {
        operator.until("tidewire doctor || true", command);
        operator.run(command);
    }
    operator.until("obey; tidewire doctor", "no problems");
    operator.until("tidewire get u a", "shared");
}

#[test]
fn commands_record_limits_and_keep_mailboxes_private() {
    let mut operator = Operator::new();
    operator.run(r#"tidewire init shop a=$a --tree t; mkdir shop/a/{secrets,shelf}; cp -p shop/app.token shop/a/secrets/ship
        sed -i '/^data_dir/a secrets_dir = "secrets"' shop/a/tidewire.toml
        printf '[stores.shelf]\ntype = "dir"\npath = "shelf"\n' >> shop/a/tidewire.toml
        cp -rp shop/a machines; start a"#);
    operator.until("tidewire trees create u interest=eu/", "created");
    operator.run(
        r#"tidewire trees set u wal_retention=3d
        tidewire peers add partner https://$b --right t=read --read-prefix t=eu/; tidewire peers set partner rate_limit=1MiB
        tidewire peers add ship --mailbox "{ type = 'store', store = 'shelf', send = 'out', secret_file = 'ship' }""#,
    );
    assert_eq!(operator.run("find shop/a/members.toml ! -perm 600"), "");
    assert!(!operator.run("tidewire doctor || true").contains("members.toml"));

    // The site loses a peer, and the printed command brings it back with its limits.
    operator.run("cp shop/a/members.toml full; tidewire peers remove partner; cp full shop/a/members.toml");
    operator.run(r"{ tidewire doctor || true; } | sed -n 's/.*to add it: \(.*\);.*/\1/p' | bash; cmp full shop/a/members.toml");

    // The second round finds the file as if the first had been interrupted.
    let removals = ["peers remove partner", "peers remove ship", "trees delete u --force"];
    operator.run(&removals.map(|command| format!("tidewire {command}\n")).concat());
    operator.run("diff shop/a/members.toml machines/a; cp full shop/a/members.toml");
    operator.run(&removals.map(|command| format!("tidewire {command} || true\n")).concat());
    operator.run("diff shop/a/members.toml machines/a; diff shop/a/tidewire.toml machines/a");
    operator
        .run("tidewire certificates issue shop/authority a --renew; cmp shop/authority/a.crt shop/a/a.crt");
}
