//! [`PlaintextOption`]: keeps commands from sending a secret to another machine without TLS.

use clap::Args;
use tidewire_cluster::internal::is_other_machine;
use tidewire_cluster::terminal::CommandFailure;

use super::connection::variable;

/// The option of every command that can send a token or a password.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct PlaintextOption {
    /// Allow sending a token or password to another machine without TLS, on a network that you trust; by default, only
    /// if TIDEWIRE_INSECURE_PLAINTEXT is true or 1
    #[arg(long)]
    insecure_plaintext: bool,
}

impl PlaintextOption {
    /// Checks that a secret may be sent to `host` without TLS. `secure_scheme` is the alternative to suggest.
    pub(crate) fn check(self, host: &str, secure_scheme: &str) -> Result<(), CommandFailure> {
        let is_set = variable("TIDEWIRE_INSECURE_PLAINTEXT")
            .is_some_and(|value| value == "1" || value.eq_ignore_ascii_case("true"));
        if self.insecure_plaintext || is_set || !is_other_machine(host) {
            return Ok(());
        }
        Err(CommandFailure::usage(format!(
            "refusing to send a token or password to {host} without TLS, because others on the network could read it; \
             use {secure_scheme}://, or on a network you trust, pass --insecure-plaintext or set \
             TIDEWIRE_INSECURE_PLAINTEXT=true"
        )))
    }
}
