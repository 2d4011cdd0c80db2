//! Loopback ports that belong to one test process, for servers that cannot listen on port 0 or that restart.
//!
//! The tests in all languages follow one rule. Ports 20000 to 31999 form blocks of 50, below the ports that the system
//! gives to outgoing connections. A process reserves a block by locking the file `/tmp/tidewire-ports/FIRST_PORT`, and
//! keeps the lock until it ends.
#![allow(clippy::disallowed_methods, reason = "other processes must see the lock files")]

use std::fs::{self, File, Permissions, TryLockError};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use tokio::net::TcpSocket;

/// Ports belong to the machine, so this does not follow `TMPDIR`.
const LOCK_DIR: &str = "/tmp/tidewire-ports";
const FIRST_PORT: u16 = 20_000;
const BLOCKS: u16 = 240;
/// The number of ports in a block.
pub const BLOCK_SIZE: u16 = 50;

/// Returns a port on which nothing listens, and which no other test gets while this process runs.
pub fn free_port() -> u16 {
    free_ports(1)
}

/// Like [`free_port`], but returns the first of `count` consecutive ports.
pub fn free_ports(count: u16) -> u16 {
    static ALLOCATOR: Mutex<PortAllocator> = Mutex::new(PortAllocator::new());
    let first = ALLOCATOR.lock().unwrap_or_else(PoisonError::into_inner).take(count);
    first.expect("cannot reserve ports in /tmp/tidewire-ports")
}

/// Hands out each port of its blocks once. Dropping it releases the blocks, so tests call [`free_port`] instead.
#[derive(Debug, Default)]
pub struct PortAllocator {
    locks: Vec<File>,
    /// The rest of the newest block.
    unused: Range<u16>,
}

impl PortAllocator {
    /// Creates an allocator that has no block yet.
    pub const fn new() -> Self {
        Self { locks: Vec::new(), unused: 0..0 }
    }

    /// Returns the first of `count` consecutive free ports, and reserves another block if necessary.
    ///
    /// # Errors
    /// Fails if all blocks are reserved, or if the lock files cannot be used.
    pub fn take(&mut self, count: u16) -> io::Result<u16> {
        assert!((1..=BLOCK_SIZE).contains(&count), "{count} ports do not fit in a block");
        loop {
            let ports = self.unused.start..self.unused.start + count;
            if ports.end > self.unused.end {
                self.reserve_block()?;
            } else if let Some(busy) = first_busy(ports.clone())? {
                self.unused.start = busy + 1;
            } else {
                self.unused.start = ports.end;
                return Ok(ports.start);
            }
        }
    }

    fn reserve_block(&mut self) -> io::Result<()> {
        let start = (std::process::id() % u32::from(BLOCKS)) as u16;
        for block in (start..BLOCKS).chain(0..start) {
            let first = FIRST_PORT + block * BLOCK_SIZE;
            let file = open_lock_file(first)?;
            match file.try_lock() {
                Ok(()) => {
                    self.locks.push(file);
                    self.unused = first..first + BLOCK_SIZE;
                    return Ok(());
                }
                Err(TryLockError::WouldBlock) => {}
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
        Err(io::Error::other("all blocks of ports are reserved"))
    }
}

/// Returns the first port that cannot be bound, because another program or an orphaned server listens on it.
fn first_busy(ports: Range<u16>) -> io::Result<Option<u16>> {
    for port in ports {
        // A child that another thread is starting holds a copy of this socket for a moment. Because the socket does not
        // listen, that copy cannot keep a server from binding the port.
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        if socket.bind(SocketAddr::from(([127, 0, 0, 1], port))).is_err() {
            return Ok(Some(port));
        }
    }
    Ok(None)
}

/// Opens the file of a block, and creates it if it is missing. All users of the machine share these files.
fn open_lock_file(first_port: u16) -> io::Result<File> {
    match fs::create_dir(LOCK_DIR) {
        Ok(()) => fs::set_permissions(LOCK_DIR, Permissions::from_mode(0o1777))?,
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }
    let path = Path::new(LOCK_DIR).join(first_port.to_string());
    match File::create_new(&path) {
        Ok(file) => file.set_permissions(Permissions::from_mode(0o644)).map(|()| file),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => File::open(&path),
        Err(error) => Err(error),
    }
}
