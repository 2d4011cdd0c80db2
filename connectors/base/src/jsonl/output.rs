//! [`Output`]: the file that lines are appended to, or standard output.
//!
//! All calls block, so they run on blocking threads. A cancelled call keeps running there, and the next call waits for
//! it.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::disk::Disk;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::sink::SinkContext;
use tidewire_core::tasks::Tasks;
use tokio::time::{Instant, sleep_until};

use super::kept_lines::LineKind;
use super::last_line::LinePrefixes;
use super::line_file::LineFile;
use super::stdout;
use super::stdout_watch::StdoutWatch;

enum Target {
    Stdout(Mutex<StdoutWatch>),
    File(Box<LineFile>),
}

/// Where lines go. Cheap to clone.
#[derive(Clone)]
pub(super) struct Output(Arc<Target>);

impl Output {
    pub(super) fn stdout() -> Self {
        Self(Arc::new(Target::Stdout(Mutex::default())))
    }

    pub(super) fn file(disk: Arc<dyn Disk>, path: PathBuf) -> Self {
        Self(Arc::new(Target::File(Box::new(LineFile::new(disk, path)))))
    }

    /// Returns the absolute path of the file, or "standard output".
    pub(super) fn place(&self) -> String {
        let Target::File(file) = &*self.0 else { return "standard output".to_owned() };
        let path = std::path::absolute(file.path());
        path.as_deref().unwrap_or(file.path()).display().to_string()
    }

    /// Whether the sink's file was moved here from `before`. `beginning` has the prefixes of its lines.
    pub(super) async fn has_moved(
        &self,
        tasks: &Tasks,
        before: PathBuf,
        beginning: LinePrefixes,
    ) -> Result<bool, SinkError> {
        self.run(tasks, move |target| match target {
            Target::Stdout(_) => Ok(false),
            Target::File(file) => file.was_at(&before, &beginning),
        })
        .await
    }

    /// Opens the output. `beginning` has the prefixes of the sink's lines.
    pub(super) async fn open(&self, ctx: &SinkContext, beginning: LinePrefixes) -> Result<(), SinkError> {
        // A sink without a state has written nothing here.
        let own = ctx.state.as_ref().map(|_| beginning);
        let findings = ctx.findings.clone();
        self.run(&ctx.tasks, |target| match target {
            Target::Stdout(watch) => {
                stdout::open()?;
                watch.lock().resume(findings, own.is_none())
            }
            Target::File(file) => file.open(own, findings),
        })
        .await
    }

    /// Appends complete lines. Unsynced lines are kept in memory, so this syncs when there are too many.
    pub(super) async fn append(&self, tasks: &Tasks, lines: Vec<u8>) -> Result<(), SinkError> {
        self.append_lines(tasks, lines, LineKind::Changes).await
    }

    /// Appends a `resolved` mark and a line break.
    pub(super) async fn append_mark(&self, tasks: &Tasks, mark: String) -> Result<(), SinkError> {
        self.append_lines(tasks, (mark + "\n").into_bytes(), LineKind::Mark).await
    }

    async fn append_lines(&self, tasks: &Tasks, lines: Vec<u8>, kind: LineKind) -> Result<(), SinkError> {
        self.run(tasks, move |target| match target {
            Target::Stdout(watch) => stdout::write(&lines).and_then(|()| watch.lock().check(lines.len())),
            Target::File(file) => file.append(lines.into(), kind),
        })
        .await?;
        match &*self.0 {
            Target::File(file) if file.must_sync() => self.sync(tasks).await,
            _ => Ok(()),
        }
    }

    /// Makes the appended lines durable. Does nothing for standard output.
    pub(super) async fn sync(&self, tasks: &Tasks) -> Result<(), SinkError> {
        let Target::File(file) = &*self.0 else { return Ok(()) };
        self.run(tasks, Target::sync).await?;
        file.settle(); // not when the call was given up: then the same lines are synced again
        Ok(())
    }

    /// Watches for the loss of recently synced lines while the sink is idle. Never completes successfully.
    ///
    /// # Errors
    /// Fails if such lines are lost and cannot be written again.
    pub(super) async fn rest(&self, tasks: &Tasks) -> Result<(), SinkError> {
        while let Some(at) = self.0.next_look() {
            sleep_until(at).await;
            self.run(tasks, Target::look).await?;
        }
        std::future::pending().await
    }

    /// Checks the lines that were written just before a takeover. Returns whether they need another check.
    pub(super) async fn look_as_standby(
        &self,
        ctx: &SinkContext,
        own: LinePrefixes,
    ) -> Result<bool, SinkError> {
        let findings = ctx.findings.clone();
        self.run(&ctx.tasks, move |target| {
            match target {
                Target::Stdout(watch) => watch.lock().resume(findings, false)?,
                Target::File(file) => file.look_as_standby(&own, findings),
            }
            Ok(target.next_look().is_some())
        })
        .await
    }

    /// Closes the file.
    pub(super) async fn close(&self, tasks: &Tasks) -> Result<(), SinkError> {
        self.run(tasks, |target| match target {
            Target::Stdout(watch) => watch.lock().check(0),
            Target::File(file) => file.close(),
        })
        .await
    }

    async fn run<T: Send + 'static>(
        &self,
        tasks: &Tasks,
        work: impl FnOnce(&Target) -> io::Result<T> + Send + 'static,
    ) -> Result<T, SinkError> {
        let target = self.0.clone();
        let done = tasks.blocking(move || work(&target)).await;
        let done = done.map_err(|error| SinkError::new(SinkErrorKind::Transient, error.to_string()))?;
        done.map_err(|error| self.0.refused(&error))
    }
}

impl Target {
    fn next_look(&self) -> Option<Instant> {
        match self {
            Self::Stdout(watch) => watch.lock().next_look(),
            Self::File(file) => file.next_look(),
        }
    }

    fn sync(&self) -> io::Result<()> {
        if let Self::File(file) = self { file.sync() } else { Ok(()) }
    }

    fn look(&self) -> io::Result<()> {
        match self {
            Self::Stdout(watch) => watch.lock().check(0),
            Self::File(file) => file.look(),
        }
    }

    fn refused(&self, error: &io::Error) -> SinkError {
        let Self::File(file) = self else {
            if error.kind() == io::ErrorKind::NotConnected {
                let said = "standard output is closed or redirected to /dev/null, so the lines would be lost; \
                            set path to a file, or redirect the node's output to one";
                return SinkError::new(SinkErrorKind::Config, said);
            }
            if error.kind() == io::ErrorKind::NotSeekable {
                let message = "standard output is a pipe or a socket, which would lose lines if its reader stopped; set \
                               path to a file, or feed a program with `tidewire watch TREE --as NAME -- PROGRAM`";
                return SinkError::new(SinkErrorKind::Config, message);
            }
            let said = format!("standard output cannot be written: {error}");
            return SinkError::new(SinkErrorKind::Destination, said);
        };
        let path = file.path().display();
        let (kind, said) = match error.kind() {
            io::ErrorKind::WouldBlock => (
                SinkErrorKind::Config,
                format!(
                    "{path} is in use by another sink or another process; give each sink a file of its own, then \
                     restart it"
                ),
            ),
            io::ErrorKind::InvalidInput | io::ErrorKind::IsADirectory => (
                SinkErrorKind::Config,
                format!(
                    "{path} is not a regular file; set path to a file, or to \"-\" for standard output, then restart \
                     the sink"
                ),
            ),
            _ => (
                SinkErrorKind::Destination,
                format!("{path} cannot be written: {error}; check the free space and the permissions"),
            ),
        };
        SinkError::new(kind, said)
    }
}
