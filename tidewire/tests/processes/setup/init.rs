//! The files of `init`, their relative paths, and how commands choose a server and a token.

use super::Operator;

#[test]
fn init_keeps_secrets_private_and_writes_nothing_after_a_mistake() {
    let mut operator = Operator::new();
    for (arguments, message) in [
        ("a=a.example a=b.example", "the same name"),
        ("a=a.example b=a.example:7402", "share a port"),
        ("a=localhost b=b.example", "cannot reach each other"),
        ("a=https://a.example", "without a scheme"),
        ("a=a.example:65535", "the port"),
        ("authority=a.example", "another name"),
        ("a=a.example --tree t --home t=b", "not one of the sites"),
        ("a=a.example --home t=a", "--tree t"),
        ("a=a.example --local-conditions t", "--tree t"),
        ("a=a.example --tree t --home t=a --local-conditions t", "choose one"),
        ("a=a.example --tree t --tree t", "trees[1]"),
    ] {
        operator.fails(&format!("tidewire init shop {arguments}"), 2, message);
    }
    operator.run("test ! -e shop; tidewire init shop a=a.example 'b=[2001:db8::1]:9000' --tree t --redis");
    operator.fails("tidewire init shop c=c.example", 2, "not empty");
    assert_eq!(
        operator.run("for s in a b; do tidewire config check shop/$s/tidewire.toml; done"),
        "ok\nok\n"
    );
    assert_eq!(operator.run(r"find shop \( -name '*.key' -o -name '*.token' \) ! -perm 600"), "");
    assert_eq!(
        operator.run("LC_ALL=C ls -A shop/a | xargs"),
        "a.crt a.key admin.token app.token ca.crt members.toml tidewire.service tidewire.toml\n"
    );
    operator.run("cmp shop/a/app.token shop/b/app.token");
    operator.fails("cmp shop/a/admin.token shop/b/admin.token", 1, "differ");

    operator.fails("tidewire certificates issue shop/authority a", 2, "--renew");
    operator.fails("tidewire certificates issue shop/authority z --renew", 2, "is missing");
    operator.run("tidewire certificates init other; cp other/ca.key shop/authority");
    operator.fails("tidewire certificates issue shop/authority a --renew", 2, "certificates init");
    operator.run("cmp shop/authority/a.crt shop/a/a.crt");
}

#[test]
fn relative_paths_start_at_the_file() {
    let mut operator = Operator::new();
    operator.run(
        r#"cat > machines/site.toml <<END
cluster = { id = "a" }
stores.shelf = { type = "dir", path = "shelf" }
trees = [{ name = "t" }]
peers = [{ id = "b", mailbox = { type = "dir", send = "out", receive = "/in", secret_file = "secret" } }]
sinks = [
  { name = "file", tree = "t", type = "jsonl", path = "lines", format = "flat", columns = { a_file = "string" } },
  { name = "print", tree = "t", type = "jsonl", path = "-" },
]
END"#,
    );
    let shown = operator.run("tidewire config show machines/site.toml");
    for name in ["data", "shelf", "out", "secret", "lines"] {
        assert!(shown.contains(&format!("/machines/{name}\"")), "{name}: {shown}");
    }
    assert_eq!(shown.matches("machines/").count(), 5, "{shown}");
}

#[test]
fn data_in_the_working_directory_is_not_left_behind() {
    let mut operator = Operator::new();
    operator.run("tidewire init shop a=$a b=$b --tree t; cp -rp shop/a machines/; start a");
    operator.until("tidewire put t k v --at a", "");
    operator.run("tidewire backup daily --at a; crash a; cp -r machines/a/{data,backups} .");
    // One of the two folders has data of its own.
    for folder in ["machines/a", "shop/a"] {
        for command in ["serve -c", "config check", "site init -c"] {
            let command = format!("tidewire {command} {folder}/tidewire.toml");
            operator.fails(&command, 2, &format!("/{folder}/data, because"));
            operator.fails(&command, 2, "/data in the working directory has data");
        }
    }
    operator.run("test ! -e shop/a/data");
    let check = "tidewire config check machines/a/tidewire.toml";
    operator.fails(&format!("TIDEWIRE__CLUSTER__DATA_DIR=$PWD/data {check}"), 2, "backup.dir: means");

    // The data is of another site, the file is a link in this directory, or its paths never started here.
    operator.run("tidewire config check shop/b/tidewire.toml");
    let shown = operator.run("ln -s machines/a/tidewire.toml link.toml; tidewire config show link.toml");
    assert!(shown.contains("/data\"") && !shown.contains("machines/"), "{shown}");
    operator.run(&format!("TIDEWIRE__PATHS__RELATIVE_TO_FILE=true {check}"));
    operator.run("printf '[paths]\\nrelative_to_file = true\\n' >> machines/a/tidewire.toml; start a");
    operator.until("tidewire get t k --at a", "v");
}

#[test]
fn init_leaves_the_choice_between_a_home_and_local_conditions_to_the_operator() {
    let mut operator = Operator::new();
    let printed = operator.run(
        "tidewire init shop a=$a b=$b --tree t --tree jobs --tree cache --home jobs=a --local-conditions cache --redis",
    );
    for part in ["refused in: t\n", "home=SITE", "local_conditions=true"] {
        assert!(printed.contains(part), "{printed}");
    }
    assert_eq!(operator.run("grep -c 'local_conditions = true' shop/b/members.toml"), "1\n");
}

#[test]
fn a_token_of_the_profile_goes_only_to_its_own_address() {
    let mut operator = Operator::new();
    operator.run("tidewire init shop a=$a --tree t --redis; port=$((${a#*:} + 1))");
    operator.run("tidewire certificates issue shop/authority a --renew --dns localhost; cp shop/authority/a.crt shop/a; start a");
    operator.until("tidewire doctor", "no problems");
    operator.run("tidewire trees list --url https://127.0.0.1:$port/");

    // This is the same server, so the request would succeed if it carried the token.
    operator.run("export TIDEWIRE_URL=https://localhost:$port TIDEWIRE_CA=shop/authority/ca.crt");
    assert!(operator.run("tidewire trees list && echo accepted || true").contains("token"));
    operator.run("tidewire trees list --at a; export TIDEWIRE_TOKEN_FILE=shop/app.token; tidewire put t k v");
    assert!(operator.run("tidewire trees list --at a || true").contains("the token app may write"));
    operator.run("tidewire trees list --token-file shop/tokens/a.token");
    operator.fails("tidewire status --at b", 2, "its sites are a");
    operator.fails("tidewire status --at a --url $TIDEWIRE_URL", 2, "remove one");
    operator.fails("TIDEWIRE_PROFILE= tidewire status --all", 2, "needs a profile");

    operator.run("tidewire put t k -- --at=noon");
    // Without `--`, the value has been forgotten.
    operator.fails("tidewire put t k --at=a", 2, "<VALUE>");
    assert_eq!(operator.run("tidewire get t k"), "--at=noon");
}

#[test]
fn only_status_uses_another_site_while_the_first_is_down() {
    let mut operator = Operator::new();
    operator.run("tidewire init shop a=$a b=$b c=$c --tree t");
    operator.fails("tidewire status", 3, "any of the sites a, b, c");
    operator.run("start a c");
    operator.until("tidewire status --at a && tidewire status --at c", "site c");
    assert_eq!(operator.run("tidewire status > /dev/null"), "");
    operator.fails("tidewire status --token-file shop/tokens/c.token", 2, "token");
    for outage in ["kill -STOP ${pid[a]}", "crash a"] {
        operator.run(outage);
        assert!(operator.run("tidewire status 2> warning").starts_with("site c"));
        assert!(operator.run("cat warning").contains("a does not answer"));
        operator.fails("tidewire put t k v", 3, "--at b or --at c");
    }
    operator.fails("tidewire peers retire b", 3, "add --at c");
    operator.fails("tidewire status --at a", 3, "is a running?");
    operator.fails("TIDEWIRE_URL=https://127.0.0.1:$((${a#*:} + 1)) tidewire status", 3, "is a running?");
    operator.run("echo 'retired = true' >> shop/profile.toml");
    operator.fails("tidewire status", 3, "any of the sites a, b\n");
}
