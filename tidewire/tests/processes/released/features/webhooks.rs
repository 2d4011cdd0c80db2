//! A webhook subscription with an item that it could not deliver.
#![expect(clippy::disallowed_methods, reason = "sets up files for a real process")]

use serde_json::{Value, json};

use super::site::{Site, select};
use super::{Workspace, assert_facts};
use crate::processes::eventually;

/// The address is part of the recording, so it is one at which nothing listens.
const RECEIVER: &str = "http://127.0.0.1:1";
const SUBSCRIPTION: &str = "/v1/trees/orders/streams/__ds/subscriptions/mailer";

/// Starts the site with a new signing key, which stays outside the recording.
fn site(workspace: &Workspace) -> Site {
    let mut site = Site::new(workspace, "eu", "eu", "");
    let (file, key) = (site.server.dir().join("key.pem"), rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519));
    std::fs::write(&file, key.expect("a key").serialize_pem()).expect("written");
    site.settings = format!("[streams]\nwebhook_allow = ['{RECEIVER}']\nwebhook_key_files = [{file:?}]\n");
    site.start();
    site
}

fn subscribe(site: &Site) -> u16 {
    let request =
        json!({"type": "webhook", "pattern": "mail/*", "webhook": {"url": format!("{RECEIVER}/wake")}});
    let headers = [("Content-Type", "application/json")];
    site.server.api().send("PUT", SUBSCRIPTION, &headers, &request.to_string()).expect("a response").0
}

/// Waits until a delivery has failed, and returns what the site shows then.
fn facts_after_a_failure(site: &Site) -> Value {
    eventually("a delivery fails", 60, || (site.get(SUBSCRIPTION)["status"] == "failed").then_some(()));
    let mut facts = site.facts();
    // Each attempt is stored, and so changes the digest.
    facts["orders"] = select(&facts["orders"], &["rows"]);
    facts["subscription"] =
        select(&site.get(SUBSCRIPTION), &["type", "pattern", "lease_ttl_ms", "created_at"]);
    facts
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let mut site = site(workspace);
    assert_eq!(subscribe(&site), 201);
    site.snapshot();
    site.append("mail/eu", "one");
    let facts = facts_after_a_failure(&site);
    site.stop();
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let site = site(workspace);
    assert_facts("site", &facts_after_a_failure(&site), facts);
    assert_eq!(subscribe(&site), 200, "the stored definition equals the request");
}
