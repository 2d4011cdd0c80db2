//! What the machine was doing: what others took of its processor, and how long a synced write takes.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use tokio::time::Instant;

use crate::failure::Outcome;
use crate::latencies::Latencies;

/// Linux counts processor time for programs in hundredths of a second.
const TICKS_PER_SECOND: f64 = 100.0;

/// Processor time since the start of the machine and of this process, in ticks.
#[derive(Clone, Copy, Debug)]
pub struct Ticks {
    /// Of all cores, idle or not.
    all: f64,
    /// In which they worked, or their host had taken them away.
    busy: f64,
    own: f64,
    /// Of processes that this one started, and that have ended.
    ended: f64,
}

impl Ticks {
    pub fn now() -> Outcome<Self> {
        let numbers = |text: &str| -> Vec<f64> {
            text.split_whitespace().map(|word| word.parse().unwrap_or(0.0)).collect()
        };
        let machine = std::fs::read_to_string("/proc/stat")?;
        // user, nice, system, idle, waiting for a disk, interrupts of two kinds, taken by the host.
        let cores = numbers(machine.lines().next().and_then(|line| line.strip_prefix("cpu")).unwrap_or(""));
        let process = std::fs::read_to_string("/proc/self/stat")?;
        let process = numbers(process.rsplit(')').next().unwrap_or(""));
        let (Some(cores), Some(process)) = (cores.get(..8), process.get(11..15)) else {
            return Err("/proc says nothing of processor time".into());
        };
        let all: f64 = cores.iter().sum();
        let idle = cores[3] + cores[4];
        Ok(Self { all, busy: all - idle, own: process[0] + process[1], ended: process[2] + process[3] })
    }

    /// Processor time of this process since an earlier moment.
    pub fn own_seconds_since(&self, earlier: &Self) -> f64 {
        (self.own - earlier.own) / TICKS_PER_SECOND
    }

    /// How many cores others kept busy since an earlier moment: neither this process nor what it started and ended since.
    pub fn others_since(&self, earlier: &Self) -> f64 {
        let ours = self.own + self.ended - earlier.own - earlier.ended;
        let cores = std::thread::available_parallelism().map_or(1, usize::from) as f64;
        let others = (self.busy - earlier.busy - ours) / (self.all - earlier.all).max(1.0);
        others.max(0.0) * cores
    }
}

/// A write of 4 KiB into a file that has its size, and an fdatasync: median of a quarter of a second, in milliseconds.
pub fn synced_write_ms(dir: &Path) -> Outcome<f64> {
    const BYTES: usize = 4096;
    const PLACES: u64 = 256;
    let path = dir.join("synced");
    let file = File::create(&path)?;
    for place in 0..PLACES {
        file.write_all_at(&[7; BYTES], place * BYTES as u64)?;
    }
    file.sync_all()?;
    let (began, mut took) = (Instant::now(), Latencies::default());
    while began.elapsed() < Duration::from_millis(250) {
        let one = Instant::now();
        file.write_all_at(&[8; BYTES], took.len() as u64 % PLACES * BYTES as u64)?;
        file.sync_data()?;
        took.record(one.elapsed());
    }
    std::fs::remove_file(&path)?;
    Ok(took.quantiles().0 / 1_000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn others_have_what_neither_this_process_nor_its_own_used() {
        let earlier = Ticks { all: 1_000.0, busy: 500.0, own: 10.0, ended: 20.0 };
        let later = Ticks { all: 1_200.0, busy: 700.0, own: 60.0, ended: 120.0 };
        let cores = std::thread::available_parallelism().unwrap().get() as f64;
        assert!((later.others_since(&earlier) - cores / 4.0).abs() < 1e-9);
        assert!((later.own_seconds_since(&earlier) - 0.5).abs() < 1e-9);
    }
}
