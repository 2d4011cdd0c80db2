//! Two homes of one consumer are noted if they repeat work, and successive homes never are.

use super::{Node, exchange, three_nodes};
use crate::tree::{Batch, Claimed, ConsumerOptions, Lease, Outcome, Source, loss_causes};

/// Appends three items on the first node, and sends them to the others.
async fn append(nodes: &[&Node]) {
    for _ in 0..3 {
        nodes[0].tree.stream("s").append("item").await.expect("appended");
    }
    exchange(nodes).await;
}

async fn create(node: &Node, source: Source) {
    assert!(node.tree.consumer("c").create(ConsumerOptions::new(source)).await.expect("created"));
}

/// Claims one item, and acknowledges or releases it.
async fn work(node: &Node, is_done: bool) {
    let consumer = node.tree.consumer("c");
    let claimed = consumer.claim("worker").await.expect("claimed");
    let Claimed::Leased(Lease { epoch, next }) = claimed else { panic!("no item") };
    let outcome = if is_done { Outcome::Ack } else { Outcome::Release };
    let item = (next.stream.as_str(), next.item.position);
    consumer.settle(epoch, item, &outcome, Batch::new(), false).await.expect("settled");
}

async fn hand_over(from: &Node, to: &Node) {
    from.tree.consumer("c").move_to(&to.tree.identity().cluster).await.expect("moved");
    from.send_to(to).await;
}

#[tokio::test(start_paused = true)]
async fn a_consumer_that_two_sites_create_is_noted_if_both_make_progress() {
    for (first, second) in [(true, true), (true, false), (false, true)] {
        for is_seed in [false, true] {
            let [a, b, writer] = three_nodes().await;
            for node in [&a, &b] {
                writer.tree.stream("s").append("earlier").await.expect("appended");
                writer.send_to(node).await;
            }
            writer.send_to(&a).await;
            for node in [&a, &b] {
                create(node, Source::stream("s").from_now()).await;
            }
            writer.tree.stream("s").append("item").await.expect("appended");
            for (node, is_done) in [(&a, first), (&b, second)] {
                writer.send_to(node).await;
                node.tree.0.clock.observe(a.tree.local_closed().await);
                work(node, is_done).await;
            }
            b.receive(&a, is_seed).await;
            assert_eq!(
                b.has_noted(loss_causes::RIVAL_CONSUMER.id),
                first && second,
                "{first} {second} {is_seed}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_late_progress_of_a_former_home_is_noted_by_its_heir() {
    for (is_done, is_second_failover) in [(true, false), (false, false), (true, true)] {
        for is_seed in [false, true] {
            let [former, heir, c] = three_nodes().await;
            create(if is_second_failover { &c } else { &former }, Source::stream("s")).await;
            append(&[&c, &former, &heir]).await;
            former.tree.consumer("c").take_over().await.expect("taken over");
            work(&former, true).await;
            former.send_to(&heir).await;
            work(&former, is_done).await;
            heir.tree.consumer("c").take_over().await.expect("taken over");
            heir.receive(&former, is_seed).await;
            assert_eq!(
                heir.has_noted(loss_causes::RIVAL_CONSUMER.id),
                is_done,
                "{is_second_failover} {is_seed}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn successive_homes_are_not_noted_although_their_writes_are_reordered() {
    for case in ["moved", "recreated", "taken over"] {
        let [a, b, c] = three_nodes().await;
        append(&[&c, &a, &b]).await;
        create(&a, Source::stream("s")).await;
        work(&a, true).await;
        hand_over(&a, &b).await;
        work(&b, true).await;
        match case {
            "moved" => hand_over(&b, &c).await,
            "recreated" => {
                b.tree.consumer("c").remove().await.expect("removed");
                b.send_to(&c).await;
                create(&c, Source::stream("s")).await;
            }
            _ => {
                b.send_to(&c).await;
                c.tree.consumer("c").take_over().await.expect("taken over");
            }
        }
        work(&c, true).await;
        exchange(&[&c, &b, &a]).await;
        assert_eq!(
            [&a, &b, &c].map(|node| node.has_noted(loss_causes::RIVAL_CONSUMER.id)),
            [false; 3],
            "{case}"
        );
    }
}
