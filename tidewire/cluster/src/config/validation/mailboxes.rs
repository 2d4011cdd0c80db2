//! The rules for the `mailbox` and `resend_window` settings of peers.

use std::path::Path;
use std::time::Duration;

use super::problems::Problems;
use crate::config::{ClusterConfig, Dial, MailboxConfig, Peer, Problem, Types};

impl Peer {
    /// Returns the settings that contradict the presence or absence of `mailbox`, as pairs of key and message.
    pub(super) fn mailbox_conflicts(&self) -> Vec<(&'static str, String)> {
        let Some(mailbox) = &self.mailbox else {
            let message = "applies only to a peer with a mailbox; remove it";
            return Vec::from_iter(self.resend_window.map(|_| ("resend_window", message.to_owned())));
        };
        let for_connections = [
            ("url", self.url.is_some()),
            ("other_urls", !self.other_urls.is_empty()),
            ("dial", self.dial != Dial::Both),
            ("transport", self.transport.is_some()),
            ("certificate", self.certificate.is_some()),
        ];
        let message = "cannot be combined with mailbox; remove one of them";
        let mut problems: Vec<_> =
            for_connections.iter().filter(|(_, is_set)| *is_set).map(|(key, _)| (*key, message)).collect();
        if mailbox.addresses().next().is_none() {
            problems.push(("mailbox", "has no address; set send, receive or both"));
        } else if let (Some(send), Some(receive)) = (&mailbox.send, &mailbox.receive)
            && is_same_address(send, receive)
        {
            problems.push(("mailbox.receive", "is the same as send; give each direction its own mailbox"));
        } else if !self.sends() && !self.receives() && (self.send || self.receive) {
            problems.push(("mailbox", "has an address only for the direction that is turned off"));
        }
        for (key, _) in
            mailbox.addresses().filter(|(_, address)| address.is_empty() || address.starts_with('~'))
        {
            let key = if key == "send" { "mailbox.send" } else { "mailbox.receive" };
            problems.push((key, "is empty or begins with ~; write the full address"));
        }
        if !(Duration::from_millis(10)..=Duration::from_secs(3_600)).contains(&mailbox.interval_or_default())
        {
            problems.push(("mailbox.interval", "is out of range; allowed: 10ms to 1h"));
        }
        if self.resend_window.is_some() && !self.is_never_heard() {
            let message =
                "applies only to a mailbox without receive, because receipts release the log; remove it";
            problems.push(("resend_window", message));
        }
        problems.into_iter().map(|(key, message)| (key, message.to_owned())).collect()
    }
}

/// Returns an address that two peers both use. Each would find, and could delete, the messages of the other.
pub(crate) fn shared_address<'a>(
    one: &'a MailboxConfig,
    other: &MailboxConfig,
) -> Option<(&'static str, &'a str)> {
    let place = |mailbox: &MailboxConfig| match mailbox.kind.as_str() {
        "kafka" => mailbox.settings.0.get("brokers").map(ToString::to_string),
        _ => Some(mailbox.settings.0.to_string()),
    };
    let is_same_place = one.kind == other.kind && place(one) == place(other);
    one.addresses()
        .find(|(_, own)| is_same_place && other.addresses().any(|(_, theirs)| is_same_address(own, theirs)))
}

/// Compares two addresses as paths, so that `in`, `./in` and `in/` are the same.
fn is_same_address(one: &str, other: &str) -> bool {
    Path::new(".").join(one) == Path::new(".").join(other)
}

impl ClusterConfig {
    pub(super) fn check_mailboxes(&self, types: &Types, problems: &mut Problems<'_>) {
        for (index, peer) in self.peers.iter().enumerate() {
            let Some(mailbox) = &peer.mailbox else { continue };
            let at = |key: &str| format!("peers[{index}].mailbox.{key}").trim_end_matches('.').to_owned();
            for (key, message) in types.mailbox_problems(&peer.id, mailbox) {
                problems.push(Problem::new(at(&key), message));
            }
            if let Some(store) = types.store_of_mailbox(mailbox) {
                self.check_store_name(&at("store"), store, types, problems);
            }
            for earlier in &self.peers[..index] {
                let shared = earlier.mailbox.as_ref().and_then(|other| shared_address(mailbox, other));
                if let Some((key, address)) = shared {
                    let message = format!(
                        "{address:?} is also used for {}; give each peer its own mailboxes",
                        earlier.id
                    );
                    problems.push(Problem::new(at(key), message));
                }
            }
        }
    }
}

#[cfg(all(test, feature = "server"))]
mod tests {
    use crate::config::Types;
    use crate::config::file::parse_with;
    use crate::config::print::render;

    const DIR: &str = "type = 'dir', secret_file = 's'";

    fn file(peer: &str) -> String {
        format!(
            "[cluster]\nid = 'a'\n[stores.shared]\ntype = 'dir'\npath = 'x'\n[[peers]]\nid = 'b'\n{peer}\n"
        )
    }

    #[test]
    fn valid_mailboxes_survive_config_show() {
        for peer in [
            format!("mailbox = {{ {DIR}, send = 'out', receive = 'in' }}\nexpect_every = '2d'"),
            format!("mailbox = {{ {DIR}, send = 'out' }}\nresend_window = '30d'"),
            format!("send = false\n[peers.mailbox]\n{}\nreceive = 'in'", DIR.replace(", ", "\n")),
            "mailbox = { type = 'store', store = 'shared', send = 'a-b', secret_file = 's' }".to_owned(),
        ] {
            let types = Types::default();
            let loaded = parse_with(&file(&peer), std::iter::empty(), &types).expect(&peer);
            let shown = parse_with(&render(&loaded, &types), std::iter::empty(), &types).expect(&peer);
            assert_eq!(shown.config, loaded.config);
        }
    }

    #[test]
    fn each_mistake_is_reported_once_with_its_key() {
        let out = format!("mailbox = {{ {DIR}, send = 'out' }}");
        let store = "mailbox = { type = 'store', secret_file = 's'";
        for (peer, expected) in [
            (format!("mailbox = {{ {DIR} }}"), "mailbox: has no address"),
            (format!("mailbox = {{ {DIR}, send = 'x', receive = 'x' }}"), "mailbox.receive: is the same"),
            (format!("mailbox = {{ {DIR}, send = '~/x' }}"), "mailbox.send: is empty or begins"),
            (format!("mailbox = {{ {DIR}, send = 'x', recieve = 'y' }}"), "did you mean \"receive\""),
            (format!("mailbox = {{ {DIR}, send = 5 }}"), "mailbox.send: invalid type"),
            (format!("{out}\nurl = 'http://127.0.0.1:1'"), "url: cannot be combined"),
            (format!("{out}\nsend = false"), "turned off"),
            (
                format!("{out}\n[[peers]]\nid = 'c'\n{out}"),
                "peers[1].mailbox.send: \"out\" is also used for b",
            ),
            (
                format!("mailbox = {{ {DIR}, receive = 'in' }}\nresend_window = '1d'"),
                "resend_window: applies",
            ),
            ("send = false\nresend_window = '1h'".to_owned(), "resend_window: applies only"),
            ("mailbox = { type = 'dir', send = 'x' }".to_owned(), "mailbox.secret_file: is missing"),
            ("mailbox = { type = 'dirs', send = 'x', secret_file = 's' }".to_owned(), "did you mean \"dir\""),
            (format!("{store}, store = 'shard', send = 'x' }}"), "did you mean \"shared\""),
            (format!("{store}, store = 'shared', send = '../x' }}"), "mailbox.send: "),
        ] {
            let error = parse_with(&file(&peer), std::iter::empty(), &Types::default()).expect_err(&peer);
            assert!(error.problems().len() == 1 && error.to_string().contains(expected), "{peer}: {error}");
        }
    }
}
