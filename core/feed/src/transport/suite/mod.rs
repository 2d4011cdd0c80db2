//! [`TransportSuite`]: checks the duties of a [`Transport`](super::Transport), including those that involve time.
//!
//! It runs the checks of `integrity`, the basic ones of [`conformance`], and those of `duties` and `liveness`.

mod duties;
#[cfg(test)]
mod faulty_pieces;
#[cfg(test)]
mod faulty_sockets;
mod integrity;
mod liveness;
#[cfg(test)]
mod tests;

use tokio::runtime::{Builder, Runtime};

use super::conformance::{self, Sides};

/// The test suite for transports.
///
/// It creates its own runtimes, so call it from a plain `#[test]`. To simulate a dead peer, it runs one side on a
/// separate runtime and then stops running it, which leaves its sockets open and silent. Long waits are shortened by
/// speeding up Tokio's clock. Connect the two sides over loopback, whatever round trip the transport states.
///
/// # Examples
///
/// ```no_run
/// # use std::sync::Arc;
/// # use tidewire_core_feed::transport::{Transport, TransportSuite, conformance::Sides};
/// # fn my_transport() -> Arc<dyn Transport> { unimplemented!() }
/// TransportSuite::new(|| Sides { dialler: my_transport(), answerer: my_transport(), url: str::to_owned }).run();
/// ```
pub struct TransportSuite<'a> {
    sides: Box<dyn Fn() -> Sides + 'a>,
    silence: Box<dyn Fn() + 'a>,
    is_real_time: bool,
    trusts_callers: bool,
    max_record_bytes: usize,
}

impl<'a> TransportSuite<'a> {
    /// Creates a suite that calls `sides` for a new pair of transports before each check.
    pub fn new(sides: impl Fn() -> Sides + 'a) -> Self {
        Self {
            sides: Box::new(sides),
            silence: Box::new(|| ()),
            is_real_time: false,
            trusts_callers: false,
            max_record_bytes: 0,
        }
    }

    /// Waits in real time, which takes a few minutes. Use it if the transport has timers that are not Tokio's, or
    /// depends on another process.
    #[must_use]
    pub fn in_real_time(self) -> Self {
        Self { is_real_time: true, ..self }
    }

    /// Sets a function that silently drops all traffic of the latest pair. Use it if stopping a runtime does not silence
    /// the transport, because its keepalives come from other threads or from the operating system.
    #[must_use]
    pub fn silence_with(self, silence: impl Fn() + 'a) -> Self {
        Self { silence: Box::new(silence), ..self }
    }

    /// Skips the check of the limit on unknown callers. Use it only if no untrusted program can reach the transport.
    #[must_use]
    pub fn trusting_callers(self) -> Self {
        Self { trusts_callers: true, ..self }
    }

    /// Checks frames as large as a site with this `limits.max_record_bytes` sends. By default, the largest frame has
    /// 1 MiB and 64 KiB, which every transport must carry.
    #[must_use]
    pub fn max_record_bytes(self, max_record_bytes: usize) -> Self {
        Self { max_record_bytes, ..self }
    }

    /// Runs every check.
    ///
    /// # Panics
    /// Panics at the first rule that the transport breaks, with a message that names it. Also panics if it is called
    /// from async code.
    pub fn run(self) {
        runtime().block_on(async {
            integrity::run(&self.sides, self.max_record_bytes).await;
            conformance::run(&self.sides).await;
            duties::run(&self.sides, self.trusts_callers).await;
        });
        liveness::run(&self);
    }
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("a runtime starts")
}
