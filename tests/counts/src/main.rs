//! The workloads that `scripts/counts` runs under Callgrind, to count instructions and allocations per operation.
//!
//! `tidewire-counts WORKLOAD FOLDER` runs one workload with its files in an empty folder, and prints the number of
//! operations that it has measured. Without arguments, it lists the workloads.
//!
//! A workload runs on one thread. It prepares its input, warms up, passes the work to [`measure`], and checks the result.

mod components;
mod puts;
mod replication;
#[cfg(feature = "server")]
mod server;

use std::path::Path;
use std::pin::Pin;
use std::time::Duration;

/// The allocator of the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The size of every value.
const VALUE_BYTES: usize = 256;
/// A workload that takes this long is stuck. Under `scripts/counts`, only the time in which it is idle counts.
const TIME_LIMIT: Duration = Duration::from_secs(30);

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
/// Runs in a folder, and returns the number of measured operations.
type Workload = fn(&Path) -> Pin<Box<dyn Future<Output = Result<usize>> + '_>>;

const WORKLOADS: &[(&str, Workload)] = &[
    ("put", |folder| Box::pin(puts::single(folder, 1, 4_000))),
    ("put-64-writers", |folder| Box::pin(puts::single(folder, 64, 12_800))),
    ("batch-of-100", |folder| Box::pin(puts::batches(folder))),
    ("replication", |folder| Box::pin(replication::backlog(folder))),
];

fn main() -> Result<()> {
    let workloads = WORKLOADS.iter();
    #[cfg(feature = "server")]
    let workloads = workloads.chain(server::WORKLOADS);
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &arguments[..] {
        [] => workloads.for_each(|(name, _)| println!("{name}")),
        [wanted, folder] => {
            let mut matching = workloads.filter(|(name, _)| name == wanted);
            let (_, workload) = matching.next().ok_or_else(|| format!("there is no workload {wanted}"))?;
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let limited = async { tokio::time::timeout(TIME_LIMIT, workload(Path::new(folder))).await };
            println!("{}", runtime.block_on(limited).map_err(|_| "the workload is stuck")??);
        }
        _ => return Err("usage: tidewire-counts [WORKLOAD FOLDER]".into()),
    }
    Ok(())
}

/// Runs the part of a workload that is counted, together with all tasks that run in the meantime.
async fn measure<T>(work: impl Future<Output = T>) -> T {
    boundary();
    let output = work.await;
    boundary();
    output
}

/// Callgrind starts a new profile at each call. `scripts/counts` knows this function by its name.
#[inline(never)]
fn boundary() {
    // A body of its own keeps the compiler from removing the function or merging it with another.
    std::hint::black_box("boundary");
}
