//! Two sites that replicate through directories, with unread messages in both: plain ones, compressed ones and receipts.
#![expect(clippy::disallowed_methods, reason = "sets up files for real processes")]

use serde_json::{Value, json};

use super::site::{Site, connect, converge};
use super::{Workspace, assert_facts};
use crate::processes::eventually;

/// The orders that each site sends while the other is stopped.
const UNREAD_ORDERS: u32 = 3;
/// The orders of both sites, including the first of each, which was read before the recording.
const ALL_ORDERS: u32 = 2 * (UNREAD_ORDERS + 1);

fn sites(workspace: &Workspace) -> [Site; 2] {
    [("harbor", "ship", "zstd"), ("ship", "harbor", "none")].map(|(id, peer, compression)| {
        let settings = format!(
            "[[peers]]\nid = '{peer}'\ncompression = '{compression}'\nmailbox = {{ type = 'dir', \
             send = '../to-{peer}', receive = '../to-{id}', secret_file = '../secret', interval = '100ms' }}\n"
        );
        Site::new(workspace, id, id, &settings)
    })
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let [mut harbor, mut ship] = sites(workspace);
    std::fs::write(workspace.path("secret"), "not a secret, only test data\n").expect("written");
    for inbox in ["to-harbor", "to-ship"] {
        std::fs::create_dir_all(workspace.path(inbox)).expect("created");
    }
    connect([&mut harbor, &mut ship]);
    harbor.place_order("read-from-harbor", 1);
    ship.place_order("read-from-ship", 1);
    converge(&[&harbor, &ship]);
    connect([&mut harbor, &mut ship]);
    harbor.stop();
    ship.stop();
    for site in [&mut harbor, &mut ship] {
        // The site's inbox is moved away, so that the other site's messages stay unread.
        let (id, away) = (site.id(), workspace.path("away"));
        let inbox = workspace.path(&format!("to-{id}"));
        std::fs::rename(&inbox, &away).expect("renamed");
        site.start();
        for number in 0..UNREAD_ORDERS {
            site.write(&json!([
                {"op": "add", "key": "cargo", "elements": [format!("{id}-{number}")]},
                {"op": "set", "key": format!("manifest-{id}"), "value": format!("crate {number} ").repeat(300)},
            ]));
            site.place_order(&format!("unread-from-{id}-{number}"), 1);
        }
        assert_eq!(site.sold(), 2 + UNREAD_ORDERS, "{id} has read messages too early");
        // A clean shutdown leaves all writes in the mailbox.
        site.stop();
        std::fs::rename(&away, &inbox).expect("renamed");
    }
    facts_after_delivery(workspace)
}

/// Lets copies of both sites read their messages, and returns the facts on which they then agree.
fn facts_after_delivery(workspace: &Workspace) -> Value {
    let copy = workspace.copy();
    let [mut harbor, mut ship] = sites(&copy);
    connect([&mut harbor, &mut ship]);
    converge(&[&harbor, &ship]);
    assert_eq!(ship.sold(), ALL_ORDERS);
    ship.facts()
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    // Each site first reads its messages while the sender is stopped and cannot send them again.
    for index in 0..2 {
        let copy = workspace.copy();
        let site = &mut sites(&copy)[index];
        site.start();
        eventually(&format!("{} applies its unread messages", site.id()), 60, || {
            (site.sold() == ALL_ORDERS && facts["orders"]["digest"] == site.digest("orders")?).then_some(())
        });
        assert_facts(site.id(), &site.facts(), facts);
    }
    let [mut harbor, mut ship] = sites(workspace);
    connect([&mut harbor, &mut ship]);
    harbor.place_order("new-from-harbor", 1);
    ship.place_order("new-from-ship", 1);
    converge(&[&harbor, &ship]);
    assert_eq!(ship.sold(), ALL_ORDERS + 2);
    for site in [&harbor, &ship] {
        for metric in ["tidewire_mailbox_rejected_total", "tidewire_reseeds_total"] {
            assert_eq!(site.server.api().counter(metric), Some(0.0), "{metric} on {}", site.id());
        }
    }
}
