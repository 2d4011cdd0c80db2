//! Sources run on the owner, and are managed through any node.

use super::exchange::call;
use super::{SharedStore, await_takeovers};
use crate::processes::server::free_port;
use crate::processes::source_commands::kafka;

#[test]
fn a_source_is_paused_through_a_standby_and_stays_paused_after_a_takeover() {
    let store = SharedStore::new();
    let [mut owner, standby] = store.pair(&kafka("sources", "in", free_port(), ""));
    call(&standby, "POST /v1/admin/sources/in/pause", &[], "").check(200, "\"source\":\"in\"");
    call(&owner, "GET /v1/admin/sources", &[], "").check(200, "\"state\":\"paused\"");
    owner.kill();
    await_takeovers(&standby, 1);
    call(&standby, "GET /v1/admin/sources", &[], "").check(200, "\"state\":\"paused\"");
}
