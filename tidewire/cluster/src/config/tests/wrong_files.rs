//! Tests that invalid configuration files are reported with the right line, key and message.

use crate::config::file::parse;

/// The expected error for a wrong text: line (0: none), key, and parts of the message.
type Case = (&'static str, usize, &'static str, &'static [&'static str]);

const ID: &str = "[cluster]\nid = \"eu-west\"\n";
const TREE: &str = "[[trees]]\nname = \"orders\"\n";
const PEER: &str = "[[peers]]\nid = \"us-east\"\nurl = \"http://127.0.0.1:7410\"\n";

/// Appended to `ID`, `TREE` and `PEER` (lines 1 to 7), so that a case is only what is wrong; line 8 is its first.
const AFTER_A_PEER: &[Case] = &[
    (
        "sned = false",
        8,
        "peers[0].sned",
        &[
            "did you mean \"send\"",
            "id, url, other_urls, dial, proxy, certificate, send, receive, trees, forward",
        ],
    ),
    ("rights = [{ tree = \"ordres\" }]", 8, "peers[0].rights", &["no tree \"ordres\"", "allowed: orders"]),
    ("other_urls = [\"http://127.0.0.1\"]", 8, "peers[0].other_urls", &["http://HOST:PORT"]),
    ("other_urls = [\"https://127.0.0.1:1\"]", 8, "peers[0].other_urls", &["same scheme"]),
    ("other_urls = [\"http://10.0.0.2:1\"]", 8, "peers[0].other_urls", &["insecure_plaintext"]),
    ("rights = [{ read = true }]", 8, "peers[0].rights", &["each with tree", "read, write = true or false"]),
    ("rights = [{ tree = \"orders\", reed = true }]", 8, "peers[0].rights", &["read, write"]),
    ("rights = [{ tree = \"orders\" }, { tree = \"orders\" }]", 8, "peers[0].rights", &["twice"]),
    ("read_prefixes = { orders = \"eu\" }", 8, "peers[0].read_prefixes.orders", &["\"eu\"", "a list"]),
    (
        "read_prefixes = { orders = [\"eu\"] }\n[[peers]]\nid = \"b\"\nsend = false\n[peers.read_prefixes]\norders = 1",
        13,
        "peers[1].read_prefixes.orders",
        &["a list"],
    ),
    ("send = \"no\"", 8, "peers[0].send", &["\"no\"", "true or false"]),
    ("trees = [\"ordres\"]", 8, "peers[0].trees", &["no tree \"ordres\"", "allowed: orders"]),
    ("trees = \"orders\"", 8, "peers[0].trees", &["a list of strings"]),
    ("send = false\nforward = true", 9, "peers[0].forward", &["send = true", "forward = false"]),
    ("[[peers]]\nid = \"us-east\"\nsend = false", 9, "peers[1].id", &["listed twice"]),
    ("[[peers]]\nid = \"eu-west\"\nsend = false", 9, "peers[1].id", &["own id"]),
    ("[[peers]]\nid = \"asia\"", 8, "peers[1].url", &["is missing", "send = false"]),
    ("[[peers]]\nurl = \"http://127.0.0.1:1\"", 8, "peers[1].id", &["is missing", "[[peers]]"]),
    ("[[peers]]\nid = \"a\"\nurl = \"https://h:1\"", 10, "peers[1].url", &["TLS", "no certificate", "[tls]"]),
    ("[[peers]]\nid = \"a\"\nurl = \"10.0.0.2:1\"", 10, "peers[1].url", &["http://HOST:PORT"]),
    (
        "[[peers]]\nid = \"a\"\nurl = \"http://10.0.0.2:1\"",
        10,
        "peers[1].url",
        &["insecure_plaintext = true"],
    ),
    ("[[trees]]\nname = \"orders\"", 9, "trees[1].name", &["listed twice"]),
    ("[[trees]]\nname = \"My Orders\"", 9, "trees[1].name", &["[a-z0-9][a-z0-9_.-]{0,62}"]),
    ("[[trees]]\nname = \"b\"\npartitions = 65", 10, "trees[1].partitions", &["65", "from 1 to 64"]),
    ("[[trees]]\nname = \"b\"\nmerge = \"crdt\"", 10, "trees[1].merge", &["allowed: \"lww\""]),
    (
        "[[trees]]\nname = \"b\"\nconsistency = \"casual\"",
        10,
        "trees[1].consistency",
        &["did you mean \"causal\"", "\"causal\", \"eventual\""],
    ),
    (
        "[[trees]]\nname = \"b\"\ninterest = [\"eu/\", \"\"]",
        10,
        "trees[1].interest",
        &["must not be empty", "to hold all keys, leave the list empty"],
    ),
    ("[trees]\nname = \"b\"", 8, "", &["not valid TOML"]),
    (
        "[limits]\nmax_clock_skew = 30",
        9,
        "limits.max_clock_skew",
        &["30 is not allowed", "us, ms, s, m, h, d"],
    ),
    ("[limits]\nmax_record_bytes = \"1M\"", 9, "limits.max_record_bytes", &["\"1M\"", "B, KiB, MiB, GiB"]),
    ("[limits]\nmax_record_bytes = \"17MiB\"", 9, "limits.max_record_bytes", &["17MiB", "1KiB to 16MiB"]),
    ("[limits]\ndrain_bugdet = \"1s\"", 9, "limits.drain_bugdet", &["did you mean \"drain_budget\""]),
    ("[log]\nsegment_bytes_min = \"128MiB\"", 9, "log.segment_bytes_min", &["4KiB to 64MiB"]),
    ("[listen]\nhttp = \"7401\"", 9, "listen.http", &["IP:PORT"]),
    (
        "[listen]\nhttp = \"0.0.0.0:7401\"\ntoken_file = \"token\"",
        9,
        "listen.http",
        &["0.0.0.0:7401", "without TLS", "insecure_plaintext = true"],
    ),
    (
        "[listen]\nhttp = \"0.0.0.0:7401\"\nhttp_tls = true\ncertificate = \"a\"\nkey = \"b\"",
        9,
        "listen.http",
        &["0.0.0.0:7401", "without a token", "listen.token_file"],
    ),
    ("[listen]\nhttp = \"127.0.0.1:7400\"", 0, "listen.replication", &["taken by listen.http"]),
    ("[lisen]\nhttp = \"127.0.0.1:1\"", 8, "lisen", &["did you mean \"listen\"", "[cluster], [listen]"]),
    (
        "[[sinks]]\nname = \"k\"\ntree = \"orders\"\ntype = \"carrier-pigeon\"\nloft = \"north\"",
        11,
        "sinks[0].type",
        &["\"carrier-pigeon\"", "allowed: \"jsonl\""],
    ),
    (
        "[[sinks]]\nname = \"k\"\ntree = \"orders\"\ntype = \"jsonl\"\npath = \"~/x\"",
        12,
        "sinks[0].path",
        &["\"~/x\"", "write the full path"],
    ),
    (
        "[[sinks]]\nname = \"k\"\ntree = \"orders\"\ntype = \"jsonl\"\npath = \"x\"\npaht = \"y\"",
        13,
        "sinks[0].paht",
        &[
            "did you mean \"path\"",
            "key_prefixes, streams, owner, min_replicas, failover_after, expiry_deletes, path",
        ],
    ),
    (
        "[[sinks]]\nname = 'k'\ntree = 'orders'\ntype = 'jsonl'\npath = 'x'\nfailover_after = '30s'",
        13,
        "sinks[0].failover_after",
        &["fences the former owner", "exactly_once"],
    ),
    (
        "[[sinks]]\nname = \"k\"\ntree = \"orders\"\ntype = \"jsonl\"\npath = \"/\"",
        12,
        "sinks[0].path",
        &["is not a file name"],
    ),
    (
        "[[sinks]]\nname = \"k\"\ntree = \"orders\"\ntype = \"jsonl\"",
        8,
        "sinks[0].path",
        &["is missing", "standard output"],
    ),
    (
        "[[sinks]]\nname = \"k\"\ntree = \"ordres\"\ntype = \"jsonl\"\npath = \"-\"",
        10,
        "sinks[0].tree",
        &["no tree \"ordres\"", "if it was created by command"],
    ),
    (
        "[[sinks]]\nname = \"My Sink\"\ntree = \"orders\"\ntype = \"jsonl\"\npath = \"-\"",
        9,
        "sinks[0].name",
        &["[a-z0-9][a-z0-9_.-]{0,62}"],
    ),
    (
        "[[sinks]]\nname = \"k\"\ntree = \"orders\"\ntype = \"jsonl\"\npath = \"-\"\non_poison = \"skip\"",
        13,
        "sinks[0].on_poison",
        &["\"stop\", \"dead_letter\""],
    ),
];

const WHOLE: &[Case] = &[
    ("", 0, "cluster.id", &["is missing; [cluster] needs it: the name of this site"]),
    ("[cluster]\nid = \"EU\"", 2, "cluster.id", &["\"EU\"", "[a-z0-9]"]),
    ("id = \"eu-west\"", 1, "id", &["[cluster]"]),
    ("[[tree]]\nname = \"orders\"", 1, "tree", &["did you mean \"trees\""]),
    ("[cluster]\nid = \"a\"\nid = \"b\"", 3, "", &["not valid TOML", "duplicate key"]),
    ("[cluster]\nid = eu-west", 2, "", &["not valid TOML"]),
    ("[[cluster]]\nid = \"a\"", 1, "cluster", &["write it as [cluster]"]),
];

fn check(text: &str, case: &Case) {
    let (_, line, key, parts) = case;
    let error = parse(text, std::iter::empty()).expect_err(text);
    let found = error.problems().iter().find(|problem| problem.key == *key);
    assert!(found.is_some(), "no problem names {key:?}: {error}\n{text}");
    let problem = found.expect("just asserted");
    assert_eq!(problem.line.unwrap_or(0), *line, "{problem}\n{text}");
    for part in *parts {
        assert!(problem.message.contains(part), "{part:?} is not in: {problem}");
    }
    assert!(!problem.to_string().contains('\n'), "more than one line: {problem}");
}

#[test]
fn everything_that_is_wrong_is_found_in_one_go() {
    let text = "[cluster]\nid = \"EU\"\n[limits]\ncommit_deadline = \"soon\"\nfoo = 1\n\
        [[trees]]\nname = \"My Orders\"\nbar = 1\n[[peers]]\nid = \"us\"\nurl = \"us:1\"";
    let error = parse(text, std::iter::empty()).expect_err("wrong");
    let mut found: Vec<_> = error.problems().iter().map(|problem| (problem.line, &*problem.key)).collect();
    found.sort_unstable();
    let keys = [
        "cluster.id",
        "limits.commit_deadline",
        "limits.foo",
        "trees[0].name",
        "trees[0].bar",
        "peers[0].url",
    ];
    assert_eq!(found, [2, 4, 5, 7, 8, 11].map(Some).into_iter().zip(keys).collect::<Vec<_>>(), "{error}");
    // What follows from a section that is not understood is no mistake of its own.
    let text = format!("{ID}[[tree]]\nname = \"orders\"\n{PEER}trees = [\"orders\"]");
    let error = parse(&text, std::iter::empty()).expect_err("wrong");
    assert_eq!(error.problems().len(), 1, "{error}");
}

#[test]
fn a_misspelt_section_and_a_missing_key_hide_no_other_mistake() {
    let text = "[cluster]\nid = \"A B\"\n[[tree]]\nname = \"t\"\n[[peers]]\nurl = \"http://127.0.0.1:1\"\n\
                [[peers]]\nid = \"b\"\nurl = \"nowhere\"\ntrees = [\"t\"]";
    let error = parse(text, std::iter::empty()).expect_err("wrong");
    let mut found: Vec<_> = error.problems().iter().map(|problem| (problem.line, &*problem.key)).collect();
    found.sort_unstable();
    let wanted = [(2, "cluster.id"), (3, "tree"), (5, "peers[0].id"), (9, "peers[1].url")];
    assert_eq!(found, wanted.map(|(line, key)| (Some(line), key)), "{error}");
}

#[test]
fn a_mistake_is_not_hidden_because_its_value_looks_like_an_unreadable_section() {
    let text = "[cluster]\nid = \"a\"\n[listen]\nnames = [\"[trees]\"]\n[[trees]]\n[streams]\ntree = \"t\"";
    let error = parse(text, std::iter::empty()).expect_err("wrong");
    let keys: Vec<_> = error.problems().iter().map(|problem| &*problem.key).collect();
    assert_eq!(keys, ["trees[0].name", "listen.names[0]"], "{error}");
    assert!(error.to_string().contains("[[trees]] needs it: the name of the tree."), "{error}");
}

#[test]
fn a_wrong_file_explains_itself() {
    for case in WHOLE {
        check(case.0, case);
    }
    for case in AFTER_A_PEER {
        check(&format!("{ID}{TREE}{PEER}{}", case.0), case);
    }
}

#[test]
fn one_mistake_is_one_problem() {
    for (text, ..) in AFTER_A_PEER {
        let error = parse(&format!("{ID}{TREE}{PEER}{text}"), std::iter::empty()).expect_err(text);
        assert_eq!(error.problems().len(), 1, "{error}");
    }
}

#[test]
fn exactly_once_is_refused_where_the_type_cannot() {
    let sink = "[[sinks]]\nname = \"k\"\ntree = \"orders\"\ntype = \"jsonl\"\npath = \"-\"\ndelivery = \"exactly_once\"\n";
    check(
        &format!("{ID}{TREE}{sink}"),
        &("", 10, "sinks[0].delivery", &["type \"jsonl\" delivers at least once", "\"at_least_once\""]),
    );
}

#[test]
fn two_sinks_with_one_file_are_named() {
    let sink = |name: &str, path: &str| {
        format!("[[sinks]]\nname = \"{name}\"\ntree = \"orders\"\ntype = \"jsonl\"\npath = \"{path}\"\n")
    };
    let file = |one: &str, two: &str| format!("{ID}{TREE}{}{}", sink("a", one), sink("b", two));
    let words = &["sink \"a\" writes this file", "a file of its own"];
    for (one, two) in [("x/out.jsonl", "x/out.jsonl"), ("out.jsonl", "./x/../out.jsonl")] {
        check(&file(one, two), &("", 14, "sinks[1].path", words));
    }
    parse(&file("-", "-"), std::iter::empty()).expect("standard output takes the lines of several");
    parse(&file("out.jsonl", "x/out.jsonl"), std::iter::empty()).expect("two files");
}

#[test]
fn the_environment_is_checked_like_the_file() {
    let with = |name: &str, value: &str| {
        parse(
            ID,
            [(name.to_owned(), value.to_owned()), ("TIDEWIRE_DEMO_SEED".to_owned(), "7".to_owned())]
                .into_iter(),
        )
    };
    let config = with("TIDEWIRE__LISTEN__INSECURE_PLAINTEXT", "true").expect("valid").config;
    assert!(config.listen.insecure_plaintext);
    let config = with("TIDEWIRE__CLUSTER__ID", "other").expect("valid").config;
    assert_eq!(config.cluster.id, "other");
    let error = with("TIDEWIRE__LISTEN__HTPP", "127.0.0.1:1").expect_err("unknown").to_string();
    assert!(error.contains("did you mean \"TIDEWIRE__LISTEN__HTTP\""), "{error}");
    let error = with("TIDEWIRE__LIMITS__DRAIN_BUDGET", "5").expect_err("no unit").to_string();
    assert!(error.contains("TIDEWIRE__LIMITS__DRAIN_BUDGET: \"5\" is not allowed"), "{error}");
}
