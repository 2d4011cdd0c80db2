//! The notes of standbys, and the mistakes that they reveal.

use tidewire_core::error::ErrorKind;

use super::rig::{TestSite, assert_fails, sleep_seconds};

#[tokio::test(start_paused = true)]
async fn two_standbys_with_one_name_are_noticed_but_a_restart_is_not() {
    let site = TestSite::new().await;
    let (a, b) = (site.machine("a"), site.machine("b"));
    let _serving = a.serve().await;
    b.stand_by(5).await;
    let b = site.restart(b);
    b.stand_by(70).await;
    assert!(!b.node.view().has_namesake);

    let twin = site.machine("b");
    let start_twin = async {
        sleep_seconds(5).await;
        twin.stand_by(35).await;
    };
    let observe = async {
        sleep_seconds(39).await;
        assert!(b.node.view().has_namesake && twin.node.view().has_namesake);
        assert!(a.node.standbys().await.unwrap()[0].has_namesake);
    };
    tokio::join!(b.stand_by(100), start_twin, observe);
    assert!(!b.node.view().has_namesake, "the twin has stopped");
}

#[tokio::test(start_paused = true)]
async fn a_standby_with_the_name_of_the_owner_is_noticed() {
    let site = TestSite::new().await;
    let (a, twin) = (site.machine("a"), site.machine("a"));
    let _serving = a.serve().await;
    twin.stand_by(10).await;
    assert!(twin.node.view().has_namesake && a.node.view().standbys[0].has_namesake);
}

#[tokio::test(start_paused = true)]
async fn a_move_needs_every_standby_to_know_the_target_and_then_finds_them_there() {
    let site = TestSite::new().await;
    let (a, b) = (site.machine("a"), site.machine("b"));
    let serving = a.serve().await;
    b.node.set_other_stores(Vec::new());
    let operate = async {
        sleep_seconds(12).await;
        for (store, files) in [("next", None), ("main", Some("files"))] {
            let refused = serving.ownership.move_to(store, files).await;
            assert_fails(refused, ErrorKind::Conflict, "standby b has no settings");
        }
        b.node.set_other_stores(b.config.stores.others.clone());
        serving.ownership.move_to("next", None).await.unwrap();
        sleep_seconds(4).await;
        assert_eq!((site.objects("next", "nodes").len(), a.node.view().standbys.len()), (1, 1));
    };
    tokio::join!(b.stand_by(40), operate);
}
