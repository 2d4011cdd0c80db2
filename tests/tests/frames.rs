//! What the last release says on a link is understood, and nothing is said to it that it does not know.
//!
//! `golden/frames` has the frames of a link between two sites of that release. Before a version is released,
//! `TIDEWIRE_RELEASE=NAME cargo test -p tidewire-tests frames` writes its own file.
#![expect(clippy::disallowed_methods, reason = "reads and writes files of the source tree")]

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tidewire_core::tree::Batch;

use async_trait::async_trait;
use parking_lot::Mutex;
use prost::Message;
use tidewire_cluster::local::with_checksums;
use tidewire_cluster::{Cluster, ClusterConfig, Operation, Peer, PutOptions, Tree};
use tidewire_core::disk::MemDisk;
use tidewire_core::error::LinkError;
use tidewire_core::id::ClusterId;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_core::transport::wire::{Frame, Hello, Welcome, frame::Body};
use tidewire_core::transport::{
    DialTarget, Link, LinkReceiver, LinkSender, MemNetwork, TappedTransport, Transport,
};
use tidewire_tests::{SimClock, virtual_time};
use tokio::time::Instant;

const SECOND: Duration = Duration::from_secs(1);

/// The frames of a link in order, and whether the caller sent each.
type Frames = Arc<Mutex<Vec<(bool, Vec<u8>)>>>;

/// Notes what passes on the links that are dialled.
fn recorder(inner: impl Transport, frames: Frames) -> TappedTransport {
    TappedTransport::new(Arc::new(inner)).on_dial(move |link| Link {
        sender: Box::new(Sending(link.sender, frames.clone())),
        receiver: Box::new(Receiving(link.receiver, frames.clone())),
        ..link
    })
}

struct Sending(Box<dyn LinkSender>, Frames);
struct Receiving(Box<dyn LinkReceiver>, Frames);

#[async_trait]
impl LinkSender for Sending {
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError> {
        self.1.lock().push((true, frame.encode_to_vec()));
        self.0.send(frame).await
    }

    async fn close(&mut self) {
        self.0.close().await;
    }
}

#[async_trait]
impl LinkReceiver for Receiving {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let frame = self.0.receive().await?;
        self.1.lock().extend(frame.iter().map(|frame| (false, frame.encode_to_vec())));
        Ok(frame)
    }
}

/// A cluster in memory with one tree.
async fn cluster(name: &str, transport: impl Transport) -> Cluster {
    let mut config = ClusterConfig::new(name, format!("/data/{name}"));
    config.trees = vec![tidewire_cluster::config::TreeConfig::new("t")];
    let opened = Cluster::builder(config)
        .disk(Arc::new(MemDisk::new()))
        .meta(Arc::new(MemMeta::new()))
        .wall(Arc::new(SimClock::new(Instant::now(), 0)))
        .transport(Arc::new(transport))
        .random(Random::from_seed(name.len() as u64 + u64::from(name.as_bytes()[0])))
        .limits(Limits::tiny())
        .simulated(Duration::from_millis(3))
        .open();
    opened.await.expect("it opens")
}

fn rows(tree: &Tree) -> Vec<(Vec<u8>, Vec<u8>)> {
    let rows = tree.scan(b"", None, usize::MAX).into_iter();
    rows.map(|row| (row.key.to_vec(), row.value.to_vec())).collect()
}

/// Every kind of write.
async fn write(tree: &Tree) {
    for n in 0..40 {
        tree.put(format!("k{n:02}"), format!("value {n}")).await.expect("written");
    }
    let set = |n: u32| Operation::Set(format!("b{n:02}").into(), "batched".into());
    tree.commit(Batch::from_iter((0..8).map(set))).await.expect("written");
    let options = PutOptions { ttl: Some(Duration::from_hours(24)) };
    tree.put_with("expires", "1", options).await.expect("written");
    tree.put("large", vec![7; 5_000]).await.expect("written");
    tree.delete("k01").await.expect("written");
    tree.delete_range("k10", "k20").await.expect("written");
}

/// A link of this version: a refusal, a session with records, and a seed.
async fn record() -> Vec<(bool, Vec<u8>)> {
    let (network, frames) = (MemNetwork::new(&Random::from_seed(5)), Frames::default());
    let endpoint = |name: &str| network.endpoint(&ClusterId::new(name).expect("a name"));
    let b = cluster("b", endpoint("b")).await;
    let a = cluster("a", recorder(endpoint("a"), frames.clone())).await;
    let (from, to) = (a.tree("t").await.expect("open"), b.tree("t").await.expect("open"));
    a.add_peer(Peer::new("b", "mem://b")).await.expect("a peer");
    tokio::time::sleep(SECOND).await;
    b.add_peer(Peer { send: false, ..Peer::new("a", "mem://a") }).await.expect("a peer");
    write(&from).await;
    while rows(&to) != rows(&from) {
        tokio::time::sleep(SECOND).await;
    }
    tokio::time::sleep(2 * SECOND).await;
    b.reseed("a", None).await.expect("asked");
    while to.seed_wish().is_some() {
        tokio::time::sleep(SECOND).await;
    }
    a.shutdown().await.expect("stopped");
    b.shutdown().await.expect("stopped");
    std::mem::take(&mut *frames.lock())
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/frames")
}

/// Each frame as who sent it, its length, and its bytes.
fn written(frames: &[(bool, Vec<u8>)]) -> Vec<u8> {
    let one = |(by_caller, bytes): &(bool, Vec<u8>)| {
        let length = u32::try_from(bytes.len()).expect("frames are small").to_le_bytes();
        [&[u8::from(*by_caller)][..], &length, bytes].concat()
    };
    frames.iter().flat_map(one).collect()
}

fn read(mut file: &[u8]) -> Vec<(bool, Vec<u8>)> {
    let mut frames = Vec::new();
    while let Some((head, rest)) = file.split_first_chunk::<5>() {
        let length = u32::from_le_bytes([head[1], head[2], head[3], head[4]]);
        let (bytes, rest) = rest.split_at(usize::try_from(length).expect("small"));
        frames.push((head[0] == 1, bytes.to_vec()));
        file = rest;
    }
    assert!(file.is_empty(), "the file is cut off");
    frames
}

/// The file of the last release, and a link of today.
async fn links() -> Vec<(String, Vec<(bool, Vec<u8>)>)> {
    let today = record().await;
    if let Ok(name) = std::env::var("TIDEWIRE_RELEASE") {
        std::fs::create_dir_all(folder()).expect("made");
        std::fs::write(folder().join(name), written(&today)).expect("written");
    }
    let mut links = vec![("this version".to_owned(), today)];
    for entry in std::fs::read_dir(folder()).expect("the golden files are there") {
        let path = entry.expect("an entry").path();
        links.push((path.display().to_string(), read(&std::fs::read(&path).expect("read"))));
    }
    assert!(links.len() > 1, "no released version is there");
    links
}

/// Decodes a frame and removes its checksum, which is valid only on the recorded link.
fn without_checksum(bytes: &[u8]) -> Frame {
    let mut frame = Frame::decode(bytes).expect("a frame");
    frame.session &= u64::from(u32::MAX);
    if let Some(Body::Hello(Hello { capabilities, .. }) | Body::Welcome(Welcome { capabilities, .. })) =
        &mut frame.body
    {
        capabilities.retain(|name| !name.contains("checksum"));
    }
    frame
}

#[test]
fn each_frame_of_a_released_version_means_the_same_today() {
    virtual_time(async {
        for (name, frames) in links().await {
            let mut kinds = std::collections::BTreeSet::new();
            for (_, bytes) in &frames {
                let frame = Frame::decode(bytes.as_slice()).expect(&name);
                // A field that has another number or type by now would come back otherwise.
                assert_eq!(&frame.encode_to_vec(), bytes, "{name}: {frame:?}");
                let body = format!("{:?}", frame.body.expect("a body"));
                kinds.insert(body.split('(').next().expect("a name").to_owned());
            }
            let wanted =
                ["Ack", "Goodbye", "Heartbeat", "Hello", "Page", "Refusal", "SnapshotBegin", "SnapshotChunk"];
            assert!(wanted.iter().all(|kind| kinds.contains(*kind)), "{name} has only {kinds:?}");
        }
    });
}

#[test]
fn the_records_of_a_released_version_are_taken() {
    virtual_time(async {
        for (name, frames) in links().await {
            let network = MemNetwork::new(&Random::from_seed(6));
            let endpoint = |name: &str| network.endpoint(&ClusterId::new(name).expect("a name"));
            let here = cluster("b", endpoint("b")).await;
            here.add_peer(Peer { send: false, ..Peer::new("a", "mem://a") }).await.expect("a peer");
            let target = DialTarget { peer: ClusterId::new("b").expect("a name"), url: "mem://b".into() };
            let mut link = with_checksums(Arc::new(endpoint("a"))).dial(&target).await.expect(&name);
            let said = frames.iter().filter(|(by_caller, _)| *by_caller);
            let said: Vec<Frame> = said.map(|(_, bytes)| without_checksum(bytes)).collect();
            // The first session that brings records, from its hello on.
            let page =
                said.iter().position(|frame| matches!(frame.body, Some(Body::Page(_)))).expect("a page");
            let hello = said[..page].iter().rposition(|frame| matches!(frame.body, Some(Body::Hello(_))));
            link.sender.send(said[hello.expect("a hello")].clone()).await.expect(&name);
            let welcome = link.receiver.receive().await.expect(&name).expect("an answer");
            assert!(matches!(welcome.body, Some(Body::Welcome(_))), "{name}: {welcome:?}");
            let session = said[page].session;
            for frame in said[page..].iter().filter(|frame| frame.session == session) {
                link.sender.send(Frame { session: welcome.session, ..frame.clone() }).await.expect(&name);
            }
            let tree = here.tree("t").await.expect("open");
            let arrived = async {
                while tree.get("large").is_none() || tree.get("k10").is_some() || tree.get("k01").is_some() {
                    tokio::time::sleep(SECOND / 10).await;
                }
            };
            tokio::time::timeout(60 * SECOND, arrived).await.expect(&name);
            assert_eq!(rows(&tree).len(), 40 - 1 - 10 + 8 + 2, "{name}");
            here.shutdown().await.expect("stopped");
        }
    });
}

#[test]
fn a_released_version_gets_no_more_than_it_can_read() {
    virtual_time(async {
        for (name, frames) in links().await {
            let network = MemNetwork::new(&Random::from_seed(7));
            let endpoint = |name: &str| network.endpoint(&ClusterId::new(name).expect("a name"));
            let answers = frames.iter().filter(|(by_caller, _)| !by_caller);
            let welcome = answers.map(|(_, bytes)| without_checksum(bytes));
            let welcome = welcome.into_iter().find(|frame| matches!(frame.body, Some(Body::Welcome(_))));
            let welcome = welcome.expect("a welcome");
            let there = with_checksums(Arc::new(endpoint("b")));
            let mut listener = there.listen().await.expect(&name);
            let here = cluster("a", endpoint("a")).await;
            here.tree("t").await.expect("open").put("k", "v").await.expect("written");
            here.add_peer(Peer::new("b", "mem://b")).await.expect("a peer");
            let mut link = listener.accept().await.expect(&name);
            let hello = link.receiver.receive().await.expect(&name).expect("a hello");
            let Some(Body::Hello(hello)) = hello.body else { panic!("{name}: {hello:?}") };
            assert!((hello.protocol_min..=hello.protocol_max).contains(&1), "{name} speaks version 1");
            let Some(Body::Welcome(expected)) = &welcome.body else { unreachable!("it was looked for") };
            let is_listed = |it: &String| hello.capabilities.contains(it) || it.starts_with("home-starts:");
            assert!(expected.capabilities.iter().all(is_listed), "{name} expects more than {hello:?}");
            link.sender.send(welcome).await.expect(&name);
            loop {
                let frame = link.receiver.receive().await.expect(&name).expect("the link goes on");
                match frame.body {
                    Some(Body::Page(_)) => break,
                    Some(Body::Heartbeat(_) | Body::Reports(_) | Body::Holdings(_)) => {}
                    other => panic!("{name} does not know {other:?} here"),
                }
            }
            here.abort().await;
        }
    });
}
