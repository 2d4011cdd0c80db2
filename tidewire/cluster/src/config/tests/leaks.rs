//! Tests that a configuration cannot open a port, send a secret in the clear, or lift a limit by accident.

use crate::config::file::{parse, parse_members};
use crate::config::print::{example, render};
use crate::config::{Problem, Types};

const SITE: &str = "[cluster]\nid = 'a'\n[[trees]]\nname = 't'\n";
const TOKEN: &str = "[[tokens]]\nname = 'app'\nfile = 'app.token'\n";
const PEER: &str = "[[peers]]\nid = 'b'\nurl = 'http://127.0.0.1:1'\n";
const SINK: &str = "[[sinks]]\nname = 's'\ntree = 't'\ntype = 'jsonl'\npath = 'out'\n";

/// Returns the keys of the problems whose message contains `part`.
fn keys(text: &str, part: &str) -> Vec<String> {
    let error = parse(&format!("{SITE}{text}"), std::iter::empty()).err();
    let problems = error.iter().flat_map(|error| error.problems());
    problems.filter(|problem| problem.message.contains(part)).map(|problem| problem.key.clone()).collect()
}

#[test]
fn a_port_beyond_loopback_needs_a_token_even_with_tls() {
    for port in ["http", "redis"] {
        let listen = |host: &str, more: &str| {
            format!("[listen]\n{port} = '{host}:1'\n{port}_tls = true\ncertificate = 'a'\nkey = 'b'\n{more}")
        };
        for host in ["0.0.0.0", "[::]", "192.0.2.1", "[2001:db8::1]", "[::ffff:192.0.2.1]"] {
            assert_eq!(
                keys(&listen(host, ""), "set listen.token_file"),
                [format!("listen.{port}")],
                "{host}"
            );
            for remedy in ["token_file = 'token'", TOKEN, "insecure_plaintext = true"] {
                assert_eq!(keys(&listen(host, remedy), ""), [""; 0], "{host}: {remedy}");
            }
        }
        for host in ["127.0.0.2", "[::1]"] {
            assert_eq!(keys(&listen(host, ""), ""), [""; 0], "{host}");
        }
    }
}

/// Checks that `section`, in which `URL` stands for an address, is refused only for plain HTTP to another machine.
fn assert_needs_tls(section: &str, key: &str) {
    let refused =
        |url: &str, listen: &str| keys(&format!("{listen}{}", section.replace("URL", url)), "without TLS");
    assert_eq!(refused("http://other.test:1", ""), [key], "{section}");
    assert_eq!(refused("http://other.test:1", "[listen]\ninsecure_plaintext = true\n"), [""; 0], "{section}");
    for url in ["https://other.test", "http://localhost:1", "http://[::1]:1"] {
        assert_eq!(refused(url, ""), [""; 0], "{url}: {section}");
    }
}

#[test]
fn connectors_send_no_secret_to_another_machine_without_tls() {
    let section = |list: &str, kind: &str| format!("[[{list}]]\nname = 's'\ntree = 't'\ntype = '{kind}'\n");
    let (webhook, kafka) = (section("sinks", "http"), section("sinks", "kafka") + "brokers = 'b:1'\n");
    let oauth = "oauth = { token_url = 'URL', client_id = 'a', client_secret_file = 'secret' }";
    let registry = "schema_registry = { url = 'URL', username = 'a', password_file = 'secret' }";
    for (text, key) in [
        (format!("{webhook}url = 'URL'\nheaders_file = 'secret'"), "sinks[0].url"),
        (format!("{kafka}{registry}"), "sinks[0].schema_registry.url"),
        (format!("{kafka}{oauth}"), "sinks[0].oauth.token_url"),
        (
            format!("{}brokers = 'b:1'\ntopic = 't'\n{oauth}", section("sources", "kafka")),
            "sources[0].oauth.token_url",
        ),
        (
            format!("[[peers]]\nid = 'b'\n[peers.mailbox]\ntype = 'kafka'\n{oauth}"),
            "peers[0].mailbox.oauth.token_url",
        ),
    ] {
        assert_needs_tls(&text, key);
    }
    for without_secret in [
        format!("{webhook}url = 'http://other.test'\nsecret_file = 'signs-only'"),
        format!("{kafka}schema_registry = {{ url = 'http://other.test' }}"),
    ] {
        assert_eq!(keys(&without_secret, "without TLS"), [""; 0], "{without_secret}");
    }
}

#[cfg(feature = "buckets")]
#[test]
fn a_store_sends_signatures_but_no_token_without_tls() {
    use tidewire_core::disk::{RealDisk, write_atomically};

    let folder = tempfile::tempdir().expect("a directory");
    let store = |kind: &str, credentials: &str| {
        let file = folder.path().join(kind);
        write_atomically(&RealDisk, &file, credentials.as_bytes()).expect("written");
        format!(
            "[stores.s]\ntype = '{kind}'\nendpoint = 'URL'\ncredentials = 'file'\ncredentials_file = {file:?}\n"
        )
    };
    for (kind, token) in
        [("s3", "AWS_SESSION_TOKEN=a"), ("azure", "AZURE_STORAGE_SAS_TOKEN=sig=a"), ("gcs", "{}")]
    {
        assert_needs_tls(&store(kind, token), "stores.s.endpoint");
    }
    let behind_proxy = store("gcs", "{}").replace("'URL'", "'http://localhost'\nproxy = 'URL'");
    assert_needs_tls(&behind_proxy, "stores.s.endpoint");
    for (kind, key) in [("s3", "AWS_SECRET_ACCESS_KEY=a"), ("azure", "AZURE_STORAGE_KEY=a")] {
        assert_eq!(
            keys(&store(kind, key).replace("URL", "http://other.test"), "without TLS"),
            [""; 0],
            "{kind}"
        );
    }
}

#[test]
fn an_empty_list_does_not_lift_a_limit() {
    for (section, key) in [
        (TOKEN, "tokens[0].trees"),
        (PEER, "peers[0].trees"),
        (PEER, "peers[0].rights"),
        (SINK, "sinks[0].key_prefixes"),
        (SINK, "sinks[0].streams"),
    ] {
        let text = format!("{section}{} = []", key.rsplit('.').next().expect("a name"));
        assert_eq!(keys(&text, "leave the key out"), [key]);
        if section != TOKEN {
            let error = parse_members(&text).expect_err(key);
            assert!(matches!(error.problems(), [Problem { key: found, .. }] if found == key), "{error}");
        }
    }
}

#[test]
fn no_printed_configuration_has_a_list_that_would_be_refused() {
    let text = format!("{SITE}{TOKEN}{PEER}{}", if cfg!(feature = "jsonl") { SINK } else { "" });
    let shown = render(&parse(&text, std::iter::empty()).expect("valid"), &Types::default());
    parse(&shown, std::iter::empty()).expect("what `config show` prints is valid");
    for key in ["trees", "rights", "key_prefixes", "streams"] {
        assert!(!example().contains(&format!("{key} = []")), "{key}");
    }
}
