//! [`RecordedClock`]: runs released data at the time when it was recorded.
//!
//! The data has deadlines: a stream's producer expires after seven days, and a saga after 30 at most. A server also
//! distrusts a clock that is far ahead of its last write. So the tests shift the wall clock of their processes with
//! libfaketime, and give the same result on any date.
#![expect(clippy::disallowed_methods, reason = "reads and writes files beside real processes")]

use std::path::Path;
use std::process::Command;

use tidewire_core::clock::{SystemClock, WallClock};

/// The file next to the data that holds the time of the recording, in seconds since 1970.
const FILE: &str = "recorded-at";
/// The time between the recording and the restart.
const DOWNTIME_SECONDS: i64 = 60;

/// A wall clock that starts shortly after a recording, and then runs at normal speed.
#[derive(Clone, Debug)]
pub(super) struct RecordedClock {
    /// The path of libfaketime.
    library: String,
    /// The distance from the machine's clock. All processes get the same one, so that their clocks agree.
    offset_seconds: i64,
    /// The distance from the clock of this process, which may be shifted itself.
    own_offset_ms: i64,
}

impl RecordedClock {
    /// Stores the current time in the folder of a recording. Call it after the servers have stopped.
    pub(super) fn record(folder: &Path) {
        let seconds = SystemClock.now_millis() / 1_000;
        std::fs::write(folder.join(FILE), format!("{seconds}\n")).expect("written");
    }

    /// Starts the clock of the recording in `folder`.
    pub(super) fn of(folder: &Path) -> Self {
        let recorded = std::fs::read_to_string(folder.join(FILE)).expect("the time of the recording");
        let recorded: i64 = recorded.trim().parse().expect("a number of seconds");
        // This process may itself run with a shifted clock, so a child without that shift reads the machine's.
        let mut command = Command::new("faketime");
        command
            .args(["-m", "-f", "+0", "sh", "-c", "echo \"$LD_PRELOAD\"; date +%s"])
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        let mut run = || {
            command
                .output()
                .expect("the tests of released data need faketime (Debian: apt-get install faketime)")
        };
        // A killed process leaves a semaphore behind, and faketime fails if it gets the same process ID later.
        let output = (0..10).map(|_| run()).find(|output| output.status.success()).unwrap_or_else(run);
        assert!(output.status.success(), "faketime: {}", String::from_utf8_lossy(&output.stderr));
        let output = String::from_utf8(output.stdout).expect("text");
        let (library, now) = output.trim().split_once('\n').expect("two lines");
        let now: i64 = now.parse().expect("a number of seconds");
        let start = recorded + DOWNTIME_SECONDS;
        let own_offset_ms = start * 1_000 - SystemClock.now_millis().cast_signed();
        Self { library: library.to_owned(), offset_seconds: start - now, own_offset_ms }
    }

    /// The environment variables that give a process this clock.
    pub(super) fn environment(&self) -> Vec<(&'static str, String)> {
        vec![
            ("LD_PRELOAD", self.library.clone()),
            ("FAKETIME", format!("{:+}", self.offset_seconds)),
            // Timers have to keep working, so the monotonic clock stays as it is.
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
            ("FAKETIME_FORCE_MONOTONIC_FIX", "0".to_owned()),
        ]
    }

    /// Like [`environment`](Self::environment), for a server with Kafka clients. Builds `timed_wait.c` into `folder`.
    #[cfg(all(feature = "kafka", feature = "postgres"))]
    pub(super) fn environment_for_kafka(&self, folder: &Path) -> Vec<(&'static str, String)> {
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/released/timed_wait.c");
        let (built, offset) =
            (folder.join("timed_wait.so"), format!("-DOFFSET_SECONDS={}", self.offset_seconds));
        let status = Command::new("cc")
            .args(["-std=c23", "-shared", "-fPIC", &offset, source, "-ldl", "-o"])
            .arg(&built)
            .status();
        assert!(status.expect("cc is installed").success(), "{source} does not compile");
        Self { library: format!("{}:{}", built.display(), self.library), ..self.clone() }.environment()
    }
}

/// For a site that runs inside the test's process.
impl WallClock for RecordedClock {
    fn now_millis(&self) -> u64 {
        SystemClock.now_millis().saturating_add_signed(self.own_offset_ms)
    }
}
