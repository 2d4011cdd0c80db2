//! [`StartMark`]: the file next to the configuration that shows that a site has run with peers.
//!
//! It outlasts the data directory. Without it, a site that has lost its data would start with new logs, which its peers
//! refuse, and would accept writes that can never leave it.

use std::path::{Path, PathBuf};

use tidewire_cluster::cluster::Cluster;
use tidewire_cluster::config::ClusterConfig;
use tidewire_core::disk::{Disk, RealDisk, read_whole, write_atomically};
use tidewire_core::error::{Error, ErrorKind};

/// The mark of one site, which need not exist.
pub(super) struct StartMark {
    path: PathBuf,
    site: String,
    data_dir: PathBuf,
}

impl StartMark {
    /// The mark is named after the site, because several sites may keep their files in one folder.
    pub(super) fn next_to(file: &Path, config: &ClusterConfig) -> Self {
        let (site, data_dir) = (config.cluster.id.clone(), config.cluster.data_dir.clone());
        let file = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
        Self { path: file.with_file_name(format!("{site}.started")), site, data_dir }
    }

    /// Fails if the site has run before, and its data is gone.
    pub(super) fn check(&self) -> Result<(), Error> {
        let Ok(mark) = read_whole(&RealDisk, &self.path) else { return Ok(()) };
        // An interrupted rejoin leaves metadata but no trees. The start itself reports an incomplete restore, and a
        // directory that cannot be read.
        let is_missing = |name: &str| matches!(self.data_dir.join(name).try_exists(), Ok(false));
        if !is_missing("trees") || !is_missing("RESTORING") {
            return Ok(());
        }
        let (mark, data_dir) = (String::from_utf8_lossy(&mark), self.data_dir.display().to_string());
        let former = mark.lines().find_map(|line| line.strip_prefix("data_dir "));
        let former =
            former.filter(|former| *former != data_dir).map(|former| format!(" (it was in {former})"));
        let message = format!(
            "site {} has run with peers before, but its data is not in {data_dir}{}; check data_dir, and that its \
             disk is mounted. If the data is lost, start once with --rejoin to fetch it from the peers, or run \
             `tidewire restore`. To start afresh, with peers that have never seen this site, delete {}",
            self.site,
            former.unwrap_or_default(),
            self.path.display()
        );
        Err(Error::new(ErrorKind::Refused, message))
    }

    /// Writes the mark if the site has a peer. Otherwise a task writes it when a command or a reload adds one.
    pub(super) fn leave(self, cluster: &Cluster) {
        if cluster.has_peers() {
            return self.write();
        }
        let (site, stop) = (cluster.clone(), cluster.stop_token());
        cluster.tasks().spawn("start mark".to_owned(), async move {
            if stop.run_until_cancelled(site.first_peer()).await.is_some() {
                let _stopping = site.tasks().blocking(move || self.write()).await;
            }
        });
    }

    fn write(&self) {
        let text = format!(
            "# This site has run with peers. While this file exists, it does not start without its data.\n\
             site {}\ndata_dir {}\n",
            self.site,
            self.data_dir.display()
        );
        if read_whole(&RealDisk, &self.path).is_ok_and(|mark| mark == text.as_bytes()) {
            return;
        }
        // `check` looks for this folder, which a site without trees does not have yet.
        let written = RealDisk
            .create_dir_all(&self.data_dir.join("trees"))
            .and_then(|()| RealDisk.sync_dir(&self.data_dir))
            .and_then(|()| write_atomically(&RealDisk, &self.path, text.as_bytes()));
        if let Err(error) = written {
            // A configuration is often in a read-only place.
            tracing::debug!(path = %self.path.display(), %error, "cannot mark the site as started");
        }
    }
}
