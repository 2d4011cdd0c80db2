//! Measures the processor time of shipping.
//!
//! A shipper sends a log to a receiver that acknowledges everything and applies nothing. It alternates with a bare
//! loop, which reads the same number of bytes from the same files, and sends them with checksums over the
//! same transport to the same receiver.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::config::Peer;
use tidewire_cluster::local::{LocalSite, Quartiles, loopback_transport, with_checksums};
use tidewire_core::disk::{Disk, DiskFile, OpenMode, RealDisk};
use tidewire_core::error::{Error, ErrorKind, LinkError};
use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::transport::wire::frame::Body;
use tidewire_core::transport::wire::{self, Frame};
use tidewire_core::transport::{DialTarget, Link, Listener, Transport};
use tidewire_core::tree::Operation;
use tokio::time::{Instant, sleep};

const ENTRIES: u64 = 200_000;
const BATCH: u64 = 1_000;
/// The small and large value sizes that the other benchmarks use.
const VALUES: [usize; 2] = [256, 1024];
const PAIRS: usize = 7;
/// The message size of the bare loop, which is about the size of a shipper's page.
const PIECE: usize = 256 * 1024;
/// The bytes that the far end allows in flight.
const CREDIT: u64 = 64 << 20;
const PATIENCE: Duration = Duration::from_secs(60);

/// The figures of one size of values.
#[derive(Debug, Serialize)]
pub(super) struct ShippingRow {
    value_bytes: usize,
    log_bytes: u64,
    pairs: usize,
    shipper_ns_per_byte: Quartiles,
    bare_loop_ns_per_byte: Quartiles,
    at_most: f64,
    ratio: Quartiles,
}

/// Both sizes of values.
pub(super) async fn measure(dir: &Path) -> Result<Vec<ShippingRow>, Error> {
    let mut rows = Vec::new();
    for value_bytes in VALUES {
        rows.push(of_values(&dir.join(format!("shipping-{value_bytes}")), value_bytes).await?);
    }
    Ok(rows)
}

async fn of_values(dir: &Path, value_bytes: usize) -> Result<ShippingRow, Error> {
    let mut site = LocalSite::start("sender", dir).await?;
    let tree =
        site.tree().cloned().ok_or_else(|| Error::new(ErrorKind::Unavailable, "the site is not running"))?;
    let value = Bytes::from(vec![b'v'; value_bytes]);
    for first in (0..ENTRIES).step_by(usize::try_from(BATCH).unwrap_or(1)) {
        let set = |at: u64| Operation::Set(format!("key-{at:09}").into(), value.clone());
        tree.commit_strictly((first..first + BATCH).map(set).collect()).await?;
    }
    let files = segments(&dir.join("sender").join("trees").join(tree.identity().tree.as_str()).join("wal"))?;
    let tasks = Tasks::new(Threads::Spawn);
    let far = FarEnd::listen(&tasks).await?;
    let (mut shipped, mut bare, mut bytes) = (Vec::new(), Vec::new(), 0);
    for round in 0..=PAIRS {
        // Reverse the order in every other round. The first round is a warm-up.
        for turn in [round % 2, 1 - round % 2] {
            if turn == 0 {
                let (cost, all) = ship(&site, &far, round).await?;
                shipped.push(cost);
                bytes = all;
            } else {
                bare.push(send(&files, &far, if bytes == 0 { u64::MAX } else { bytes }).await?);
            }
        }
    }
    tasks.stop();
    drop(tree);
    site.shutdown().await?;
    tasks.join().await;
    let ratios = shipped.iter().zip(&bare).map(|(shipped, bare)| shipped / bare).skip(1);
    Ok(ShippingRow {
        value_bytes,
        log_bytes: bytes,
        pairs: PAIRS,
        ratio: Quartiles::of(ratios),
        at_most: 2.0,
        shipper_ns_per_byte: Quartiles::of(shipped[1..].iter().copied()),
        bare_loop_ns_per_byte: Quartiles::of(bare[1..].iter().copied()),
    })
}

/// Returns the processor time that all threads of this process have used so far.
pub(super) fn processor_time() -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::new(u64::try_from(now.tv_sec).unwrap_or(0), u32::try_from(now.tv_nsec).unwrap_or(0))
}

fn per_byte(began: Duration, bytes: u64) -> f64 {
    (processor_time() - began).as_nanos() as f64 / bytes as f64
}

/// Runs the shipper once, to an empty peer. Returns the nanoseconds of processor time per byte of blocks, and the
/// number of bytes.
async fn ship(site: &LocalSite, far: &FarEnd, round: usize) -> Result<(f64, u64), Error> {
    let name = format!("far-{round}");
    far.begin(&name);
    let began = processor_time();
    site.connect(&Peer::new(&name, far.url())).await?;
    far.until(|taken| taken.records >= ENTRIES).await?;
    let bytes = far.taken().bytes;
    let cost = per_byte(began, bytes);
    if let Some(cluster) = site.cluster() {
        cluster.remove_peer(&name).await?;
    }
    Ok((cost, bytes))
}

fn segments(dir: &Path) -> Result<Vec<Arc<dyn DiskFile>>, Error> {
    let failed = |error| Error::new(ErrorKind::Unavailable, "cannot read the log").with_source(error);
    let names = RealDisk.list(dir).map_err(failed)?;
    let paths = names.iter().filter(|name| name.ends_with(".seg")).map(|name| -> PathBuf { dir.join(name) });
    paths.map(|path| RealDisk.open(&path, OpenMode::Read).map_err(failed)).collect()
}

/// One turn of the bare loop.
async fn send(files: &[Arc<dyn DiskFile>], far: &FarEnd, most: u64) -> Result<f64, Error> {
    let failed = |error| Error::new(ErrorKind::Unavailable, "cannot read the log").with_source(error);
    let target = DialTarget { peer: ClusterId::new("far-bare")?, url: far.url() };
    far.begin("far-bare");
    let began = processor_time();
    let mut link = far.transport.dial(&target).await?;
    link.sender.send(frame(Body::Hello(wire::Hello::default()))).await?;
    let mut sent = 0_u64;
    for file in files {
        let mut at = 0;
        while sent < most {
            let mut piece = BytesMut::zeroed(PIECE);
            let read = file.read_at(&mut piece, at).map_err(failed)?;
            if read == 0 {
                break;
            }
            piece.truncate(read);
            (at, sent) = (at + read as u64, sent + read as u64);
            let groups = vec![wire::PageGroup { blocks: vec![piece.freeze()], ..wire::PageGroup::default() }];
            link.sender.send(frame(Body::Page(wire::Page { groups, ..wire::Page::default() }))).await?;
        }
    }
    far.until(|taken| taken.bytes >= sent).await?;
    let cost = per_byte(began, sent);
    tracing::debug!(sent, "the bare loop has finished");
    link.sender.close().await;
    Ok(cost)
}

fn frame(body: Body) -> Frame {
    Frame { session: 1, body: Some(body) }
}

#[derive(Clone, Copy, Debug, Default)]
struct Taken {
    bytes: u64,
    records: u64,
}

/// A peer that acknowledges everything and stores nothing.
struct FarEnd {
    transport: Arc<dyn Transport>,
    address: String,
    state: Arc<Mutex<(String, Taken)>>,
}

impl FarEnd {
    async fn listen(tasks: &Tasks) -> Result<Self, Error> {
        let transport = with_checksums(loopback_transport("127.0.0.1:0", None)?);
        let mut listener: Box<dyn Listener> = transport.listen().await?;
        let address = listener.address();
        let state = Arc::<Mutex<(String, Taken)>>::default();
        let (here, links, stop) = (state.clone(), tasks.clone(), tasks.stop_token());
        tasks.spawn("far end", async move {
            loop {
                let link = tokio::select! { biased;
                    () = stop.cancelled() => return,
                    link = listener.accept() => link,
                };
                let (Ok(link), state, stop) = (link, here.clone(), stop.clone()) else { return };
                links.spawn("far end's link", async move {
                    tokio::select! { biased;
                        () = stop.cancelled() => {}
                        ended = take(link, &state) => {
                            if let Err(error) = ended {
                                tracing::debug!(%error, "a link has ended");
                            }
                        }
                    }
                });
            }
        });
        Ok(Self { transport, address, state })
    }

    fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Resets the receiver to an empty site with this name.
    fn begin(&self, name: &str) {
        *self.state.lock() = (name.to_owned(), Taken::default());
    }

    fn taken(&self) -> Taken {
        self.state.lock().1
    }

    async fn until(&self, done: impl Fn(Taken) -> bool) -> Result<(), Error> {
        let end = Instant::now() + PATIENCE;
        while !done(self.taken()) {
            if Instant::now() > end {
                return Err(Error::new(ErrorKind::Unavailable, "the receiver did not get all data in time"));
            }
            sleep(Duration::from_millis(2)).await;
        }
        Ok(())
    }
}

/// Serves one link.
async fn take(mut link: Link, state: &Mutex<(String, Taken)>) -> Result<(), LinkError> {
    let mut marks = SmallMap::new();
    while let Some(frame) = link.receiver.receive().await? {
        let answer = match frame.body {
            Some(Body::Hello(_)) => Body::Welcome(wire::Welcome {
                session: 1,
                protocol: 1,
                cluster: state.lock().0.clone(),
                boot_id: 7,
                incarnation: 7,
                credit_bytes: CREDIT,
                // Like a mailbox, this receiver acknowledges whole pages and sends no receipts.
                capabilities: vec![wire::MAILBOX.to_owned()],
                ..wire::Welcome::default()
            }),
            Some(Body::Page(page)) => {
                let blocks = page.groups.iter().flat_map(|group| &group.blocks);
                state.lock().1.bytes += blocks.map(|block| block.len() as u64).sum::<u64>();
                if !page.last {
                    continue;
                }
                marks.extend(page.through.iter().map(|mark| (mark.partition, mark.offset)));
                state.lock().1.records = marks.values().sum();
                acknowledgement(page.origin, page.incarnation, &marks)
            }
            _ => continue,
        };
        link.sender.send(self::frame(answer)).await?;
    }
    Ok(())
}

fn acknowledgement(origin: u64, incarnation: u64, marks: &SmallMap<u32, u64>) -> Body {
    let mark = |(partition, next): (&u32, &u64)| wire::PartitionWatermark {
        partition: *partition,
        next: *next,
        ..wire::PartitionWatermark::default()
    };
    let partitions = marks.iter().map(mark).collect();
    Body::Ack(wire::Ack {
        watermarks: vec![wire::OriginWatermarks { origin, incarnation, partitions }],
        credit_bytes: CREDIT,
        ..wire::Ack::default()
    })
}

/// Formats the results as a table.
pub(super) fn table(rows: &[ShippingRow]) -> Table {
    let mut table = Table::new(["SHIPPING, CPU A BYTE", "SHIPPER", "BARE LOOP", "RATIO", "QUARTILES"]);
    for row in rows {
        table.row([
            format!("values of {} B", row.value_bytes),
            format!("{:.2} ns", row.shipper_ns_per_byte.median),
            format!("{:.2} ns", row.bare_loop_ns_per_byte.median),
            format!("{:.2} (<= {})", row.ratio.median, row.at_most),
            format!("{:.2} to {:.2}", row.ratio.first, row.ratio.third),
        ]);
    }
    table
}
