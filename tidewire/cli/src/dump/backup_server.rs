//! [`BackupServer`]: serves one tree of a backup within this process, so that `dump` reads it like any other site.

use std::fs::{self, Permissions};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use tempfile::TempDir;
use tidewire_cluster::cluster::Cluster;
use tidewire_cluster::internal::{Types, open_backup};
use tidewire_cluster::local::runtime;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::disk::RealDisk;
use tidewire_core::error::Error;
use tidewire_site::node::RevocableDisk;
use tokio::runtime::Runtime;

use crate::backup::SourceArgs;
use crate::client::{Client, ServerAccess, read_token};
use crate::leaving::Leave;
use crate::replicas::ReplicaArgs;
use crate::setup::create_token;

/// Starts the HTTP API of a site on a loopback address, for clients with the given token. The binary supplies this
/// function, because the front ends do not know each other.
pub type StartApi = fn(&Runtime, &Cluster, String) -> Result<SocketAddr, Error>;

/// A temporary directory, and the disk through which it is written.
struct ScratchDirectory {
    dir: TempDir,
    disk: Arc<RevocableDisk>,
}

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        // After a signal, the restore or the replay is still running, and would create files again.
        self.disk.revoke();
        // The metadata file bypasses the disk, and may appear just now. `TempDir` then makes a second attempt.
        let _retried = fs::remove_dir_all(self.dir.path());
    }
}

/// Removes its files when it is dropped, or when a signal ends the process.
pub(super) struct BackupServer {
    cluster: Option<Cluster>,
    runtime: Runtime,
    scratch: Arc<Mutex<Option<ScratchDirectory>>>,
    leave: Leave,
}

impl BackupServer {
    /// Restores `tree`, and returns the server with a client for it.
    pub(super) fn start(
        source: &SourceArgs,
        tree: &str,
        types: &Types,
        start_api: StartApi,
    ) -> Result<(Self, Client), CommandFailure> {
        let scratch = Arc::new(Mutex::new(None));
        let (on_signal, mut slot) = (scratch.clone(), scratch.lock());
        let leave = Leave::listen(move || *on_signal.lock() = None)?;
        let (runtime, private) = (runtime()?, Permissions::from_mode(0o700));
        let dir = tempfile::Builder::new().prefix("tidewire-dump-").permissions(private).tempdir();
        let dir = dir.map_err(|error| {
            CommandFailure::usage(format!("cannot create a temporary directory: {error}; set TMPDIR"))
        })?;
        let path = dir.path().to_owned();
        // The site takes its lock itself, so none is held for it.
        let disk = Arc::new(RevocableDisk::new(Arc::new(RealDisk), PathBuf::new()));
        // Other users of this machine can reach the port.
        let token_file = path.join("token");
        create_token(&token_file)?;
        *slot = Some(ScratchDirectory { dir, disk: disk.clone() });
        drop(slot);

        let mut server = Self { cluster: None, runtime, scratch, leave };
        let opening = async {
            Ok::<_, CommandFailure>(open_backup(disk, source.open(types)?.as_ref(), tree, &path).await?)
        };
        let cluster = server.cluster.insert(server.runtime.block_on(opening)?);
        let address = start_api(&server.runtime, cluster, read_token(&token_file)?)?;
        let access = ServerAccess {
            url: format!("http://{address}"),
            token_file: Some(token_file),
            ..ServerAccess::default()
        };
        Ok((server, Client::with_access(&access, ReplicaArgs::default())?))
    }
}

impl Drop for BackupServer {
    fn drop(&mut self) {
        if let Some(cluster) = &self.cluster {
            self.runtime.block_on(cluster.abort());
        }
        *self.scratch.lock() = None;
        self.leave.leave();
    }
}
