//! How the command line waits: for responses that can take minutes, and between requests.

use std::time::Duration;

use tidewire_cluster::terminal::CommandFailure;

use super::Client;

/// How long to wait for the response. A repair scans a tree on two sites and then writes a snapshot of it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

impl Client {
    /// Sends a `POST` without a body, and returns the response as JSON.
    pub(crate) fn post_slow(
        &self,
        path: &str,
        query: &[(&str, &[u8])],
    ) -> Result<serde_json::Value, CommandFailure> {
        let request = self.authorized(self.agent.post(self.query_url(path, query)));
        let response =
            request.config().timeout_per_read(Some(RESPONSE_TIMEOUT)).build().send(Vec::<u8>::new());
        let body = self.body(&mut self.answer(response)?)?;
        serde_json::from_slice(&body).map_err(|error| self.not_understood(&error))
    }
}

/// Sleeps for `millis` milliseconds.
pub(crate) fn wait(millis: u64) {
    #[expect(clippy::disallowed_methods, reason = "the command line has no runtime, and waits")]
    std::thread::sleep(Duration::from_millis(millis));
}
