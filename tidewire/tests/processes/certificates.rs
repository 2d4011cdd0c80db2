//! Links between real servers under TLS, with certificates of the command line.
#![expect(clippy::disallowed_methods, reason = "sets up files beside a real process")]

use std::path::Path;
use std::process::Command;

use super::server::Server;
use super::{eventually, sized};

/// Runs `tidewire certificates`: whether it worked, and what it said.
pub(super) fn certificates(args: &[&str], folder: &Path) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    let output =
        command.arg("certificates").arg(args[0]).arg(folder).args(&args[1..]).output().expect("it runs");
    let said =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    (output.status.success(), said)
}

/// Has a server exchange writes with the other one under TLS, with this certificate.
fn secure(server: &Server, other: &Server, tls: &str) {
    server.configure(&[(other.id(), other.replication_port())], tls);
    let text = std::fs::read_to_string(server.config()).expect("written");
    std::fs::write(server.config(), text.replace("url = \"http:", "url = \"https:")).expect("written");
}

#[test]
fn a_certificate_is_renewed_under_load_without_a_failed_or_repeated_write() {
    let folder = tempfile::tempdir().expect("a directory");
    let authority = folder.path().join("authority");
    assert!(certificates(&["init"], &authority).0);
    let [for_a, for_b] = ["a", "b"].map(|id| certificates(&["issue", id], &authority).1);
    let (mut a, mut b) = (Server::new("a"), Server::new("b"));
    secure(&a, &b, &for_a);
    secure(&b, &a, &for_b);
    a.start();
    b.start();
    let (renewals, mut written) = (sized(1, 10), 0);
    for renewal in 1..=renewals {
        for file in ["a.crt", "a.key"] {
            std::fs::remove_file(authority.join(file)).expect("it is there");
        }
        assert!(certificates(&["issue", "a", "--days", "99"], &authority).0);
        eventually("the new certificate is in use", 60, || {
            written += 1;
            assert!(a.api().wrote(&format!("k{written}"), "v"), "write {written}");
            let opened = b.log().matches("link opened").count();
            (opened > renewal && a.log().matches("was read again").count() == renewal).then_some(())
        });
    }
    eventually("all of it arrives", 60, || (b.api().scan().len() == written).then_some(()));
    assert_eq!(b.api().counter("tidewire_duplicate_records_total"), Some(0.0), "each came once");
}

#[test]
fn two_commands_and_a_few_settings_secure_a_link_and_a_wrong_certificate_is_named_at_both_ends() {
    let folder = tempfile::tempdir().expect("a directory");
    let authority = folder.path().join("authority");
    assert!(!certificates(&["issue", "a"], &authority).0, "there is no authority yet");
    assert!(certificates(&["init"], &authority).0);
    let (_, for_a) = certificates(&["issue", "a"], &authority);
    let (_, for_b) = certificates(&["issue", "b", "--dns", "b.example", "--days", "9"], &authority);
    let (again, said) = certificates(&["issue", "b"], &authority);
    assert!(!again && said.contains("b.key") && said.contains("exists"), "{said}");

    let (mut a, mut b) = (Server::new("a"), Server::new("b"));
    secure(&a, &b, &for_a);
    secure(&b, &a, &for_b);
    a.start();
    b.start();
    assert!(a.api().wrote("k", "from a") && b.api().wrote("l", "from b"));
    eventually("both have both", 60, || (a.api().scan().len() + b.api().scan().len() == 4).then_some(()));
    eventually("b is degraded, because its certificate expires in 8 days", 60, || {
        let (_, status) = b.tidewire(&["status"]);
        (status.contains("degraded") && status.contains("expires in 8 days")).then_some(())
    });

    b.kill();
    secure(&b, &a, &for_a);
    b.start();
    eventually("the wrong certificate is named", 60, || {
        let (told, seen) = (b.tidewire(&["status"]).1, a.tidewire(&["status"]).1);
        let told = told.contains("a expects tidewire://cluster/b or b.example")
            || told.contains("a expects tidewire://cluster/b");
        (told && seen.contains("claimed") && seen.contains(" to be b")).then_some(())
    });
    assert!(a.api().wrote("k", "alone"));

    b.kill();
    let others = folder.path().join("others");
    assert!(certificates(&["init"], &others).0);
    secure(&b, &a, &certificates(&["issue", "b"], &others).1);
    b.start();
    eventually("an unknown authority is named at both ends", 60, || {
        let told = b.tidewire(&["status"]).1;
        (told.contains("UnknownIssuer") && a.log().contains("UnknownIssuer")).then_some(())
    });
}
