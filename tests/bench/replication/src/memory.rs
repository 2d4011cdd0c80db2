//! [`Memory`]: that everybody finds the memory of a machine that has been at work for a while.
//!
//! A virtual machine may give memory that nobody uses back to its host, a moment after it was freed. The next program
//! that touches it pays ten times as much for a page as for one that was used just now: then everybody is measured
//! by how much new memory they take, and most of all by chance. So most of the memory is kept for as long as all turns
//! last, and what is left is touched before whatever is measured.

use std::time::Duration;

use crate::failure::Outcome;

const MIB: usize = 1024 * 1024;
/// Memory is taken in pieces, so that no single one has to be found.
const PIECE: usize = 64 * MIB;
/// Left alone: the system needs some itself.
const SPARED: usize = 160 * MIB;
/// By then the host has taken what was freed before. What is freed after that is left alone for as long.
const REPORTED: Duration = Duration::from_millis(2_200);

/// What is kept from everybody.
pub struct Memory {
    _kept: Vec<Vec<u8>>,
}

impl std::fmt::Debug for Memory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Memory")
    }
}

impl Memory {
    /// Leaves everybody so many bytes.
    pub fn leaving(bytes: usize) -> Outcome<Self> {
        Ok(Self { _kept: take(free()?.saturating_sub(bytes)) })
    }

    /// Touches what is free.
    pub async fn touch(&self) -> Outcome<()> {
        tokio::time::sleep(REPORTED).await;
        let bytes = free()?.saturating_sub(SPARED);
        // Nothing else is measured while it takes this thread.
        drop(take(bytes));
        Ok(())
    }
}

fn take(bytes: usize) -> Vec<Vec<u8>> {
    (0..bytes / PIECE).map(|_| vec![1; PIECE]).collect()
}

fn free() -> Outcome<usize> {
    let all = std::fs::read_to_string("/proc/meminfo")?;
    let free = all.lines().find_map(|line| line.strip_prefix("MemFree:")?.trim().strip_suffix(" kB"));
    Ok(free.ok_or("/proc/meminfo says nothing of free memory")?.parse::<usize>()? * 1024)
}
