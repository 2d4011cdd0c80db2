//! The bare loop: the minimum cost of a durable write.
//!
//! Tasks queue their writes. One thread waits briefly for as many writers as in the previous batch, and then handles
//! the batch with one write to a preallocated file, one sync and one wakeup.

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tidewire_core::disk::{Disk, DiskFile, OpenMode, RealDisk};
use tidewire_core::tasks::Tasks;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The size at which writing wraps around to the start of the file.
pub(crate) const FILE_BYTES: usize = 64 << 20;
/// Linux may cache a file in pieces as large as its first writes, and syncs a part of a large piece more slowly.
const SLICE_BYTES: usize = 128 << 10;
const LINGER: Duration = Duration::from_micros(50);

#[derive(Default)]
struct BareBatch(OnceLock<Result<(), io::ErrorKind>>, Notify);
#[derive(Default)]
struct Pending(Vec<u8>, usize, Arc<BareBatch>);
#[derive(Default)]
struct Shared(Mutex<Pending>, Condvar);

/// The writing end. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Bare(Arc<Shared>);

impl Bare {
    /// Starts the thread on a file from [`written_over`]. The thread ends when the last writer is dropped.
    pub(crate) fn start(tasks: &Tasks, file: Arc<dyn DiskFile>) -> Self {
        let (bare, work) = (Self(Arc::default()), tasks.clone());
        let shared = bare.0.clone();
        tasks.spawn("bare loop", async move {
            let _ended = work.blocking(move || commit(&shared, file.as_ref())).await;
        });
        bare
    }

    /// Writes `count` copies of a value as one unit, and returns once they are durable.
    pub(crate) async fn append(&self, value: &[u8], count: usize) -> io::Result<()> {
        let (batch, first) = {
            let mut pending = self.0.0.lock();
            (0..count).for_each(|_| pending.0.extend_from_slice(value));
            pending.1 += count;
            (pending.2.clone(), pending.1 == count)
        };
        if first {
            self.0.1.notify_one();
        }
        let woken = batch.1.notified();
        if batch.0.get().is_none() {
            woken.await;
        }
        batch.0.get().copied().unwrap_or(Err(io::ErrorKind::BrokenPipe)).map_err(io::Error::from)
    }
}

/// Opens the file of a bare loop, and fills it with zeros if it is new. Overwriting is cheaper than extending a file.
pub(crate) fn written_over(path: &Path) -> io::Result<Arc<dyn DiskFile>> {
    if RealDisk.exists(path)? {
        return RealDisk.open(path, OpenMode::Write);
    }
    let (file, zeros) = (RealDisk.open(path, OpenMode::CreateNew)?, vec![0; SLICE_BYTES]);
    for at in (0..FILE_BYTES as u64).step_by(SLICE_BYTES) {
        file.write_all_at(&mut [IoSlice::new(&zeros)], at)?;
    }
    file.sync_data()?;
    Ok(file)
}

fn commit(shared: &Arc<Shared>, file: &dyn DiskFile) {
    let (mut at, mut company, mut buffer) = (0, 0, Vec::new());
    loop {
        shared.1.wait_while_for(&mut shared.0.lock(), |pending| pending.1 == 0, Duration::from_secs(1));
        if Arc::strong_count(shared) == 1 {
            return;
        }
        let began = Instant::now();
        while company > 1 && shared.0.lock().1 < company && began.elapsed() < LINGER {
            std::thread::yield_now();
        }
        let taken = std::mem::replace(&mut *shared.0.lock(), Pending(buffer, 0, Arc::default()));
        at = if at + taken.0.len() > FILE_BYTES { 0 } else { at };
        let written =
            file.write_all_at(&mut [IoSlice::new(&taken.0)], at as u64).and_then(|()| file.sync_data());
        (at, company, buffer) = (at + taken.0.len(), taken.1, taken.0);
        buffer.clear();
        let _ = taken.2.0.set(written.map_err(|error| error.kind()));
        taken.2.1.notify_waiters();
    }
}
