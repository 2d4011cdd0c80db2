//! `doctor` finds each mistake in its list, and the commands that it prints fix them.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

use serde_json::{Value, json};

use super::Operator;

impl Operator {
    /// Waits for a finding about a site, and returns its fix.
    fn finding(&mut self, kind: &str, site: &str) -> String {
        let output =
            self.until("tidewire doctor --json 2>/dev/null || true", &format!("\"kind\":\"{kind}\""));
        let report: Value = serde_json::from_str(&output).expect("JSON");
        let findings = report["findings"].as_array().expect("a list");
        let finding = findings.iter().find(|finding| finding["kind"] == kind && finding["site"] == site);
        finding.expect(&output)["fix"].as_str().expect("text").to_owned()
    }

    fn fix(&mut self, kind: &str, site: &str) {
        let fix = self.finding(kind, site);
        self.run(&fix[fix.find("tidewire ").expect("a command")..]);
    }
}

#[test]
fn doctor_finds_each_mistake_and_its_commands_fix_them() {
    let mut operator = Operator::new();
    operator.run(
        r#"tidewire init shop a=$a b=$b --tree t --tree u --redis
        sed -i '/^\[\[peers/,$d' shop/b/tidewire.toml; cp shop/b/tidewire.toml b.toml
        sed -i 's/\["t", "u"\]/["u", "t"]/' shop/b/tidewire.toml
        printf '[limits]\nmax_record_bytes = "64KiB"\n' >> shop/b/tidewire.toml
        rm shop/authority/b.*; tidewire certificates issue shop/authority b; cp shop/authority/b.* shop/b
        tidewire certificates issue shop/authority a --renew --days 3; cp shop/authority/a.crt shop/a
        start a"#,
    );
    operator.fix("certificate_expiry", "a");
    assert!(operator.finding("unreachable", "b").contains("peers retire b --at a"));
    operator.run("start b");
    operator.fix("certificate_name", "b");
    operator.run("for s in a b; do crash $s; cp shop/authority/$s.crt machines/$s; start $s; done");
    operator.until("tidewire status --all", "");
    operator.run(
        "tidewire trees create only partitions=2
        tidewire trees create parts partitions=2; tidewire trees create parts partitions=4 --at b
        tidewire put parts key kept --at b
        tidewire trees create order; tidewire trees create order consistency=eventual --at b
        tidewire trees create jobs home=a; tidewire trees create jobs --at b
        tidewire peers add stray https://$c",
    );
    operator.fails("tidewire doctor", 1, "  fix: ");
    assert!(operator.finding("max_record_bytes", "b").contains("\"1MiB\""));
    assert!(operator.finding("redis_databases", "b").contains(r#"["t", "u"]"#));
    operator.fix("unknown_peer", "a");
    operator.fails("tidewire invite c=$c", 1, "the sites disagree");
    for kind in ["missing_tree", "partitions", "consistency", "home", "missing_peer"] {
        operator.fix(kind, "b");
    }
    operator.run("crash b; cp b.toml machines/b/tidewire.toml; start b; tidewire peers restart b");
    operator.until("tidewire doctor", "no problems found on a, b");
    operator.until("tidewire get parts key --at a", "kept");
    operator.run("tidewire peers set a url=https://$d --at b");
    operator.until("tidewire doctor || true", "b has no link to a, which is running");
}

#[test]
fn doctor_reports_backups_that_cannot_even_start() {
    let mut operator = Operator::new();
    operator.run("tidewire init shop a=$a --tree t; start a");
    operator.until("tidewire backup daily", "backed up");
    operator.run(r"crash a; sed -i '/^dir = /d' machines/a/tidewire.toml; start a");
    for _ in 0..2 {
        operator.until("tidewire doctor", "no problems found");
        operator.run("tidewire backup daily || true");
    }
    assert!(operator.finding("health", "a").contains("`tidewire backup daily`"));
}

/// Answers every request with the same JSON, until a client sends nothing.
fn imitate(listener: &TcpListener, status: &Value) {
    let body = status.to_string();
    for mut socket in listener.incoming().flatten() {
        if BufReader::new(&socket).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).count()
            == 0
        {
            return;
        }
        let _closed = write!(
            socket,
            "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
    }
}

#[test]
fn doctor_blames_the_site_with_the_older_version_and_the_wrong_clock() {
    let mut operator = Operator::new();
    operator.run("tidewire init shop a=$a; start a");
    let mut status: Value =
        serde_json::from_str(&operator.until("tidewire status --json", "")).expect("JSON");
    let clock = status["clock_ms"].as_u64().expect("a time");
    (status["cluster"], status["version"], status["clock_ms"]) =
        (json!("b"), json!("0.2.10"), json!(clock - 3_600_000));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("bound");
    #[expect(clippy::disallowed_methods, reason = "imitates a server beside real processes")]
    let server = std::thread::spawn(move || imitate(&listener, &status));
    operator.run(&format!(r#"printf '[[sites]]\nname = "b"\nurl = "http://{address}"\nreplication = "https://%s"\n' $b >> shop/profile.toml"#));
    assert!(operator.finding("version", "b").contains(env!("CARGO_PKG_VERSION")));
    assert!(operator.finding("clock", "b").contains("ntp"));
    drop(TcpStream::connect(address));
    server.join().expect("it ends");
}
