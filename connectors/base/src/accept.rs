//! The accept loop shared by every TCP listener: the replication port and the client protocols.
//!
//! A failed `accept` never stops a listener. The usual cause is that the process has run out of file
//! descriptors, so the loop logs the error, pauses and tries again. Health asks for the [`lasting_failure`].

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

/// How long failures must go on to be reported, and how long after the last one they count as over.
const LASTING: Duration = Duration::from_secs(1);

/// The failures of all ports. They are shared, because so are the file descriptors of the process.
static FAILURES: Mutex<Failures> = Mutex::new(Failures(None));

/// The times of the first and the last of a series of failures, and a description of the last.
struct Failures(Option<(Instant, Instant, String)>);

impl Failures {
    fn current(&self) -> Option<&(Instant, Instant, String)> {
        self.0.as_ref().filter(|(_, last, _)| last.elapsed() < LASTING)
    }

    fn note(&mut self, description: String) {
        let now = Instant::now();
        self.0 = Some((self.current().map_or(now, |(first, ..)| *first), now, description));
    }

    fn lasting(&self) -> Option<String> {
        let (first, last, description) = self.current()?;
        (*last - *first >= LASTING).then(|| description.clone())
    }
}

/// Describes a port of this process that keeps failing to accept connections.
pub fn lasting_failure() -> Option<String> {
    FAILURES.lock().lasting()
}

/// How a listener retries after a failed `accept`.
#[derive(Clone, Copy, Debug)]
pub struct AcceptRetry {
    /// How long to wait before the next attempt.
    pub pause: Duration,
    /// Whether to retry immediately, without logging, if a client disconnected before it was accepted.
    pub ignore_aborted: bool,
}

/// Waits for the next connection, and passes each error to `log` before it pauses. Cancel-safe.
pub async fn next_connection(
    listener: &TcpListener,
    retry: AcceptRetry,
    log: impl Fn(&io::Error),
) -> (TcpStream, SocketAddr) {
    let note = move |error: &io::Error| {
        log(error);
        // A client that has disconnected is no fault of the port.
        if error.kind() != io::ErrorKind::ConnectionAborted {
            let port = listener.local_addr().map_or(0, |address| address.port());
            FAILURES.lock().note(format!("port {port} cannot accept connections: {error}"));
        }
    };
    until_accepted(|| listener.accept(), retry, note).await
}

async fn until_accepted<T, F: Future<Output = io::Result<T>>>(
    mut accept: impl FnMut() -> F,
    retry: AcceptRetry,
    log: impl Fn(&io::Error),
) -> T {
    loop {
        match accept().await {
            Ok(connection) => return connection,
            Err(error) if retry.ignore_aborted && error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                log(&error);
                tokio::time::sleep(retry.pause).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;
    use std::io::ErrorKind::{self, ConnectionAborted, OutOfMemory};

    use super::*;

    const PAUSE: Duration = Duration::from_millis(50);

    /// Fails with each of `errors` and then succeeds. Returns the logged errors and the elapsed time.
    async fn accept_after(errors: &[ErrorKind], ignore_aborted: bool) -> (Vec<ErrorKind>, Duration) {
        let (start, logged) = (Instant::now(), RefCell::new(Vec::new()));
        let mut errors = errors.iter();
        let accept = || ready(errors.next().map_or(Ok(()), |kind| Err(io::Error::from(*kind))));
        let retry = AcceptRetry { pause: PAUSE, ignore_aborted };
        until_accepted(accept, retry, |error| logged.borrow_mut().push(error.kind())).await;
        (logged.into_inner(), start.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn each_error_is_logged_and_followed_by_a_pause() {
        let errors = [OutOfMemory, ConnectionAborted];
        assert_eq!(accept_after(&errors, false).await, (errors.to_vec(), PAUSE * 2));
        assert_eq!(accept_after(&[], false).await, (Vec::new(), Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn failures_are_reported_only_while_they_last() {
        let mut failures = Failures(None);
        for round in 0..30 {
            failures.note("no files".to_owned());
            assert_eq!(failures.lasting().is_some(), PAUSE * round >= LASTING);
            tokio::time::sleep(PAUSE).await;
        }
        tokio::time::sleep(LASTING).await;
        assert_eq!(failures.lasting(), None);
        failures.note("once more".to_owned());
        assert_eq!(failures.lasting(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn an_ignored_abort_is_retried_silently_and_without_a_pause() {
        let errors = [ConnectionAborted, OutOfMemory, ConnectionAborted];
        assert_eq!(accept_after(&errors, true).await, (vec![OutOfMemory], PAUSE));
    }
}
