//! [`Broker`]: the real broker that `scripts/kafka run` has started, killed and restarted through that script.

use std::process::{Command, Stdio};

/// The broker of this run.
pub(in crate::processes) struct Broker {
    pub(in crate::processes) address: String,
    /// Where it keeps everything.
    pub(super) dir: String,
    script: String,
}

impl Broker {
    pub(in crate::processes) fn given() -> Self {
        let var = |name: &str| {
            std::env::var(name)
                .map_err(|_| format!("{name} is not set: run this by `scripts/test services`"))
                .expect("the services run")
        };
        Self {
            address: var("TIDEWIRE_KAFKA"),
            dir: var("TIDEWIRE_KAFKA_DIR"),
            script: var("TIDEWIRE_KAFKA_SCRIPT"),
        }
    }

    /// Starts a broker in `dir` that no other test uses. The caller has to [`kill`](Self::kill) it.
    pub(super) fn start(dir: &std::path::Path) -> Self {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/kafka").to_owned();
        let broker = Self { address: String::new(), dir: dir.display().to_string(), script };
        let printed = broker.script(&["start", &broker.dir]);
        Self { address: printed.split(' ').next().expect("an address").to_owned(), ..broker }
    }

    /// SIGKILL.
    pub(super) fn kill(&self) {
        self.script(&["stop", &self.dir, "-9"]);
    }

    /// The same ports and the same data. Waits until it listens.
    pub(super) fn restart(&self) {
        self.script(&["restart", &self.dir]);
    }

    /// What `scripts/kafka` prints.
    pub(super) fn script(&self, arguments: &[&str]) -> String {
        let mut command = Command::new(&self.script);
        let output = command.args(arguments).stdin(Stdio::null()).stderr(Stdio::inherit()).output();
        let output = output.expect("the script runs");
        assert!(output.status.success(), "scripts/kafka {arguments:?}");
        String::from_utf8(output.stdout).expect("text")
    }
}
