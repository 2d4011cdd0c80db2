//! [`Database`]: a PostgreSQL server of the test's own, which it can kill and restart.
#![expect(clippy::disallowed_methods, reason = "sets up and reads real files beside a real process")]

use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, getuid, kill_process};
use tempfile::TempDir;

use crate::processes::eventually;
use crate::processes::server::free_port;

pub(in crate::processes) struct Database {
    dir: TempDir,
    pub(super) port: u16,
    /// The user and group to run as, because PostgreSQL refuses to run as root.
    owner: Option<(u32, u32)>,
    postmaster: Option<Child>,
}

impl Database {
    /// Creates a server and starts it. `scripts/stores run` puts PostgreSQL's programs on the PATH.
    pub(in crate::processes) fn new() -> Self {
        let mut database = Self::create();
        database.start();
        database
    }

    /// Like [`new`](Self::new), with a chosen system identifier. The log has segments of 1 MiB, and starts at
    /// `first_segment`.
    #[cfg(feature = "kafka")]
    pub(in crate::processes) fn with_identity(system: u64, first_segment: u32) -> Self {
        use std::os::unix::fs::FileExt as _;

        let mut database = Self::create();
        // The identifier is the first field of this file. `pg_resetwal --force` then corrects the checksum.
        let control = File::options().write(true).open(database.dir.path().join("data/global/pg_control"));
        control.expect("it opens").write_all_at(&system.to_ne_bytes(), 0).expect("written");
        // That program is installed next to initdb, but may not be on the PATH.
        let initdb = output(Command::new("sh").args(["-c", "command -v initdb"]));
        let program = std::fs::canonicalize(initdb).expect("it exists").with_file_name("pg_resetwal");
        let first_file = format!("--next-wal-file=0000000100000000{first_segment:08X}");
        let arguments = ["--force", "--wal-segsize=1", &first_file, "data"];
        output(database.server_program(&program.to_string_lossy()).args(arguments));
        database.start();
        database
    }

    fn create() -> Self {
        let id = |flag| output(Command::new("id").args([flag, "postgres"])).parse().expect("a number");
        let owner = getuid().is_root().then(|| (id("-u"), id("-g")));
        // That user may not be able to enter the usual temporary directory.
        let dir = if owner.is_some() { tempfile::tempdir_in("/tmp") } else { tempfile::tempdir() };
        let database = Self { dir: dir.expect("a directory"), port: free_port(), owner, postmaster: None };
        if let Some((user, group)) = owner {
            std::os::unix::fs::chown(database.dir.path(), Some(user), Some(group)).expect("root may do that");
        }
        let arguments = ["--no-sync", "--no-locale", "-E", "UTF8", "-U", "test", "-A", "trust", "-D", "data"];
        output(database.server_program("initdb").args(arguments));
        database
    }

    fn server_program(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.dir.path()).stdin(Stdio::null());
        if let Some((user, group)) = self.owner {
            command.uid(user).gid(group);
        }
        command
    }

    pub(in crate::processes) fn url(&self) -> String {
        format!("postgres://test@127.0.0.1:{}/postgres", self.port)
    }

    /// Starts the server unless it is running, and waits until it accepts connections.
    pub(super) fn start(&mut self) {
        eventually("PostgreSQL accepts connections", 120, || {
            // A start fails while the processes of a killed server are still exiting.
            if self.postmaster.as_mut().is_none_or(|child| child.try_wait().expect("our child").is_some()) {
                let log = File::options().create(true).append(true).open(self.dir.path().join("log"));
                let mut command = self.server_program("postgres");
                command.args(["-D", "data", "-h", "127.0.0.1", "-k", "", "-p", &self.port.to_string()]);
                command.args([
                    "--wal_level=logical",
                    "--shared_buffers=32MB",
                    "--dynamic_shared_memory_type=mmap",
                ]);
                self.postmaster = Some(command.stderr(log.expect("a log file")).spawn().expect("it starts"));
            }
            let ready = Command::new("pg_isready").args(["-q", "-d", &self.url()]).status();
            ready.expect("it runs").success().then_some(())
        });
    }

    /// Sends SIGKILL to all processes of the server.
    pub(super) fn kill(&mut self) {
        let Some(mut postmaster) = self.postmaster.take() else { return };
        // While it is stopped, it neither starts nor reaps children, so their IDs stay valid.
        kill_process(Pid::from_child(&postmaster), Signal::STOP).expect("our child");
        let children = output(Command::new("pgrep").args(["-P", &postmaster.id().to_string()]));
        for child in children.lines().filter_map(|line| Pid::from_raw(line.parse().ok()?)) {
            let _may_have_exited = kill_process(child, Signal::KILL);
        }
        postmaster.kill().expect("our child");
        postmaster.wait().expect("our child");
    }

    /// Runs SQL, and returns the result as text.
    pub(in crate::processes) fn run(&self, sql: &str) -> String {
        output(&mut self.psql(sql))
    }

    /// Returns a `psql` command that runs SQL on this server.
    pub(in crate::processes) fn psql(&self, sql: &str) -> Command {
        let mut command = Command::new("psql");
        command.args(["-XAtq", "-d", &self.url(), "-c", sql]).env("PGCLIENTENCODING", "UTF8");
        command
    }

    /// Returns a `pgbench` command for this server.
    pub(super) fn pgbench(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("pgbench");
        command.args(arguments).arg(self.url());
        command
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        if let Some(mut postmaster) = self.postmaster.take() {
            // On SIGQUIT, the server ends its children and frees its shared memory.
            let _may_have_exited = kill_process(Pid::from_child(&postmaster), Signal::QUIT);
            let _any_status = postmaster.wait();
        }
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            println!("--- log of {}\n{}", self.url(), lines[lines.len().saturating_sub(20)..].join("\n"));
        }
    }
}

/// Runs a command that must succeed, and returns what it printed.
pub(super) fn output(command: &mut Command) -> String {
    let output =
        command.output().expect("the program is on the PATH; run this test with `scripts/stores run`");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}
