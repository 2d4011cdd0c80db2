//! The options `--replicas` and `--wait`, with which a writing command waits until other sites have its writes.

use std::time::Duration;

use clap::Args;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::units::HumanDuration;
use ureq::http::{HeaderMap, Response};

const HEADER: &str = "Tidewire-Replicas";
/// The longest time that a server waits.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// How many sites must have a write before the command succeeds.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct ReplicaArgs {
    /// Wait until N sites, including this one, have the write on disk; exit with code 1 if fewer confirm it in time
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    replicas: Option<u16>,
    /// How long to wait for --replicas: 5s by default, and at most 60s
    #[arg(long, value_name = "DURATION", requires = "replicas")]
    wait: Option<HumanDuration>,
}

impl ReplicaArgs {
    /// Returns how much longer than usual the server may take to respond.
    pub(super) fn extra_time(&self) -> Result<Duration, CommandFailure> {
        match self.wait {
            Some(wait) if wait.get() > LONGEST_WAIT => {
                Err(CommandFailure::usage(format!("--wait {wait}: must be at most 60s")))
            }
            wait => Ok(wait.map_or(Duration::ZERO, |wait| wait.get())),
        }
    }

    /// Returns the request headers for these options.
    pub(super) fn headers(&self) -> impl Iterator<Item = (&'static str, String)> + use<> {
        let replicas = self.replicas.map(|replicas| (HEADER, replicas.to_string()));
        replicas
            .into_iter()
            .chain(self.wait.map(|wait| ("Tidewire-Wait", wait.get().as_millis().to_string())))
    }

    /// Returns whether a response is the error `too_few_replicas`. Its write was stored, so it must not be repeated.
    pub(super) fn is_shortfall<B>(response: &Response<B>) -> bool {
        response.status() == 504 && response.headers().contains_key(HEADER)
    }

    /// Checks that the response to a stored write confirms enough replicas.
    pub(super) fn check(&self, response: &HeaderMap) -> Result<(), CommandFailure> {
        let Some(wanted) = self.replicas else { return Ok(()) };
        let text = |name: &str| response.get(name).and_then(|value| value.to_str().ok());
        let problem = match text(HEADER).and_then(|reached| reached.parse::<u16>().ok()) {
            Some(reached) if reached >= wanted => return Ok(()),
            Some(reached) => format!(
                "only {reached} of {wanted} sites confirmed it in time; replication continues, and `tidewire \
                 status` shows which site is behind"
            ),
            None => "the response does not say how many sites have it".to_owned(),
        };
        let version = text("Tidewire-Version").map_or_else(String::new, |version| format!(" as {version}"));
        Err(CommandFailure::negative(format!("the write was stored{version}, but {problem}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_without_enough_replicas_is_a_failure() {
        let check = |replicas, reached: Option<&str>| {
            let mut headers = HeaderMap::new();
            if let Some(reached) = reached {
                headers.insert("tidewire-replicas", reached.parse().expect("a header value"));
            }
            ReplicaArgs { replicas, wait: None }.check(&headers).map_err(|failure| failure.to_string())
        };
        assert_eq!(
            (check(None, None), check(Some(2), Some("2")), check(Some(2), Some("3"))),
            (Ok(()), Ok(()), Ok(()))
        );
        assert!(check(Some(2), Some("1")).expect_err("too few").contains("only 1 of 2 sites"));
        assert!(check(Some(2), None).expect_err("unconfirmed").contains("does not say"));
    }
}
