//! The temporary files that a crash leaves in a directory mailbox.

use std::fs::File;
use std::time::Duration;

use super::{folder, peer, run, stop};
use crate::processes::eventually;
use crate::processes::server::Server;

#[test]
fn a_sender_removes_only_its_own_abandoned_temporary_files() {
    let mut a = Server::new("a");
    a.configure(&[], &peer(&a, "c", &format!("type = \"dir\", send = {}", folder(a.dir(), "out"))));
    let bundles = a.dir().join("out/t.bundles");
    std::fs::create_dir(&bundles).expect("created");
    let create = |name: &str, age: Duration| {
        let file = File::create(bundles.join(name)).expect("created");
        let now = file.metadata().and_then(|metadata| metadata.modified()).expect("a time");
        file.set_modified(now - age).expect("backdated");
        bundles.join(name)
    };
    let abandoned = create(".00000000deadbeef.tmp", Duration::from_hours(1));
    let kept = [
        create(".11111111deadbeef.tmp", Duration::ZERO),
        create(".syncthing.bundle.tmp", Duration::from_hours(1)),
        create("00000000deadbeef.tmp", Duration::from_hours(1)),
    ];
    a.start();
    run(&a, "put t key value");
    eventually("the abandoned file is removed", 60, || (!abandoned.exists()).then_some(()));
    stop(&mut a);
    assert!(kept.iter().all(|path| path.exists()), "{kept:?}");
}
