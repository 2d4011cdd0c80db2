//! [`TokenKeeper`]: renews the token of a machine's identity in the background, and keeps the old one if that fails.
//!
//! `object_store` asks for a new token four or five minutes before the old one expires, and fails or delays every request
//! until it has one. It does not reveal the expiry, so the old token is used until the store rejects it.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use object_store::CredentialProvider;
use parking_lot::Mutex;
use tidewire_core::tasks::{Tasks, Threads};
use tokio::time::{Instant, timeout_at};

use super::failure::Failure;

/// The time between two checks, which limits the requests to a failing token service.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// For this long after a check, a token needs no other: it is either still valid, or cannot be renewed anyway.
const CHECK_VALIDITY: Duration = Duration::from_mins(3);
/// How long requests wait for a check that they do not need. A local token service responds well within it.
const PATIENCE: Duration = Duration::from_millis(200);

pub(super) type TokenSource<T> = Arc<dyn CredentialProvider<Credential = T>>;

/// Why the last renewal failed, until one succeeds.
pub(super) type RenewalFailure = Arc<Mutex<Option<Failure>>>;

struct TokenState<T> {
    token: Option<Arc<T>>,
    /// How many of the sources may be asked. A source that has once given a token rules out those after it.
    usable_sources: usize,
    checked_at: Option<Instant>,
}

#[derive(Clone)]
struct Check {
    started_at: Instant,
    end: Shared<BoxFuture<'static, ()>>,
}

pub(super) struct TokenKeeper<T> {
    sources: Arc<[TokenSource<T>]>,
    state: Arc<Mutex<TokenState<T>>>,
    failure: RenewalFailure,
    last_check: Mutex<Option<Check>>,
    tasks: Tasks,
}

impl<T> fmt::Debug for TokenKeeper<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenKeeper").finish_non_exhaustive()
    }
}

impl<T: Send + Sync + 'static> TokenKeeper<T> {
    /// Creates a keeper that prefers the earlier of its sources.
    pub(super) fn shared(sources: Vec<TokenSource<T>>, failure: &RenewalFailure) -> TokenSource<T> {
        let state = TokenState { token: None, usable_sources: sources.len(), checked_at: None };
        Arc::new(Self {
            sources: sources.into(),
            state: Arc::new(Mutex::new(state)),
            failure: failure.clone(),
            last_check: Mutex::default(),
            tasks: Tasks::new(Threads::Inline),
        })
    }

    /// Returns the check that is running, and starts one if it is due.
    fn running_check(&self) -> Option<Check> {
        let mut last = self.last_check.lock();
        if let Some(running) = last.as_ref().filter(|check| check.end.peek().is_none()) {
            return Some(running.clone());
        }
        if self.state.lock().checked_at.is_some_and(|at| at.elapsed() < CHECK_INTERVAL) {
            return None;
        }
        let end = check(self.sources.clone(), self.state.clone(), self.failure.clone()).boxed().shared();
        self.tasks.spawn("token renewal", end.clone());
        Some(last.insert(Check { started_at: Instant::now(), end }).clone())
    }
}

/// Asks the sources for a token. They return the current one unless it expires soon.
async fn check<T: Send + Sync + 'static>(
    sources: Arc<[TokenSource<T>]>,
    state: Arc<Mutex<TokenState<T>>>,
    last_failure: RenewalFailure,
) {
    let (usable, mut failure) = (state.lock().usable_sources, None);
    for (index, source) in sources[..usable].iter().enumerate() {
        match source.get_credential().await {
            Ok(token) => {
                *state.lock() = TokenState {
                    token: Some(token),
                    usable_sources: index + 1,
                    checked_at: Some(Instant::now()),
                };
                if last_failure.lock().take().is_some() {
                    tracing::info!("obtained a new token for a bucket");
                }
                return;
            }
            Err(error) => failure = Some(Failure::of(&error)),
        }
    }
    let was_working = std::mem::replace(&mut *last_failure.lock(), failure.clone()).is_none();
    let mut state = state.lock();
    state.checked_at = Some(Instant::now());
    if let Some(error) = failure.filter(|_| was_working && state.token.is_some()) {
        tracing::warn!(%error, "cannot renew the token for a bucket; using the old one until it expires");
    }
}

#[async_trait]
impl<T: Send + Sync + 'static> CredentialProvider for TokenKeeper<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        if let Some(check) = self.running_check() {
            let can_continue = {
                let state = self.state.lock();
                state.token.is_some() && state.checked_at.is_some_and(|at| at.elapsed() < CHECK_VALIDITY)
            };
            if can_continue {
                let _still_running = timeout_at(check.started_at + PATIENCE, check.end).await;
            } else {
                check.end.await;
            }
        }
        let token = self.state.lock().token.clone();
        token.ok_or_else(|| {
            let source = self.failure.lock().clone().map_or_else(|| "there is no token".into(), Into::into);
            object_store::Error::Generic { store: "identity", source }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::time::sleep;

    use super::*;

    /// Responds after a delay, with a token or else with an error.
    #[derive(Debug, Default)]
    struct TokenService {
        response: Mutex<(Duration, Option<u32>)>,
        requests: AtomicUsize,
    }

    impl TokenService {
        fn respond(&self, seconds: u64, token: Option<u32>) {
            *self.response.lock() = (Duration::from_secs(seconds), token);
        }
    }

    #[async_trait]
    impl CredentialProvider for TokenService {
        type Credential = u32;

        async fn get_credential(&self) -> object_store::Result<Arc<u32>> {
            self.requests.fetch_add(1, Ordering::Relaxed);
            let (delay, token) = *self.response.lock();
            sleep(delay).await;
            token.map(Arc::new).ok_or(object_store::Error::Generic { store: "test", source: "down".into() })
        }
    }

    /// Returns the token after a pause, and whether the request had to wait for the token service.
    async fn token_after(keeper: &TokenSource<u32>, seconds: u64) -> (u32, bool) {
        sleep(Duration::from_secs(seconds)).await;
        let start = Instant::now();
        (*keeper.get_credential().await.unwrap(), start.elapsed() >= Duration::from_secs(1))
    }

    #[tokio::test(start_paused = true)]
    async fn a_token_service_that_fails_or_hangs_neither_fails_nor_delays_requests() {
        let (service, failure) = (Arc::new(TokenService::default()), RenewalFailure::default());
        let keeper = TokenKeeper::<u32>::shared(vec![service.clone()], &failure);
        assert!(keeper.get_credential().await.unwrap_err().to_string().contains("down"));
        service.respond(5, Some(1));
        assert_eq!(token_after(&keeper, 2).await, (1, true));

        service.respond(0, None);
        for seconds in [2, 0, 0, 0] {
            assert_eq!(token_after(&keeper, seconds).await, (1, false));
        }
        assert_eq!(service.requests.load(Ordering::Relaxed), 3, "requests share a renewal");
        service.respond(10, None);
        for _ in 0..300 {
            assert_eq!(token_after(&keeper, 1).await, (1, false));
        }
        assert!(failure.lock().is_some());

        service.respond(5, Some(2));
        assert_eq!(token_after(&keeper, 20).await, (1, false));
        assert_eq!(token_after(&keeper, 6).await, (2, false), "the renewal needs no request to drive it");
        assert!(failure.lock().is_none());
        sleep(Duration::from_secs(10)).await;
        service.respond(5, Some(3));
        assert_eq!(token_after(&keeper, 3_600).await, (3, true), "an idle store's token may have expired");
    }

    #[tokio::test(start_paused = true)]
    async fn a_later_source_is_used_only_until_an_earlier_one_has_worked() {
        let (first, second) = (Arc::new(TokenService::default()), Arc::new(TokenService::default()));
        let keeper =
            TokenKeeper::<u32>::shared(vec![first.clone(), second.clone()], &RenewalFailure::default());
        second.respond(0, Some(2));
        for (of_first, expected) in [(None, 2), (Some(1), 1), (None, 1)] {
            first.respond(0, of_first);
            assert_eq!(token_after(&keeper, 2).await.0, expected);
        }
    }
}
