//! Requests a token from an OIDC provider with the client credentials grant (RFC 6749, section 4.4).

use std::fmt::Write as _;
use std::time::Duration;

use hyper::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use tidewire_connectors_base::internal::{ServiceClient, ServiceResponse};
use tidewire_connectors_base::text_file;
use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::error::{SinkError, SinkErrorKind};

use super::token::Token;
use crate::config::oauth::KafkaOAuth;

/// The time limit of a request. A renewal holds up the thread that polls the client, and with it the sink's shutdown.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Requests a token. This call blocks.
pub(super) fn request_token(settings: &KafkaOAuth) -> Result<Token, SinkError> {
    let (Some(url), Some(client_id), Some(secret_file)) =
        (&settings.token_url, &settings.client_id, &settings.client_secret_file)
    else {
        return Err(SinkError::new(SinkErrorKind::Config, "the `oauth` settings are incomplete"));
    };
    let secret = text_file::read(secret_file).map_err(|error| {
        let file = secret_file.display();
        let message =
            format!("the client secret file {file} cannot be read; check the path and the permissions");
        SinkError::new(SinkErrorKind::Config, message).with_source(error)
    })?;
    let in_context = |error: SinkError| SinkError::new(error.kind(), format!("token endpoint: {error}"));
    let client = ServiceClient::new(url, settings.ca_file.as_deref(), TIMEOUT)
        .map_err(in_context)?
        .with_login(&form_encode(client_id), &form_encode(secret.trim_end_matches(['\r', '\n'])));
    let mut form = "grant_type=client_credentials".to_owned();
    for (name, value) in [("scope", &settings.scope), ("audience", &settings.audience)] {
        if let Some(value) = value {
            write!(form, "&{name}={}", form_encode(value)).expect("writing to a string does not fail");
        }
    }
    let requested_ms = SystemClock.now_millis();
    let request = client.request(Method::POST, "", "application/x-www-form-urlencoded", form);
    let response = block_on(request).map_err(in_context)?;
    token_of(&response, requested_ms)
        .map_err(|(kind, problem)| SinkError::new(kind, format!("the token endpoint at {client} {problem}")))
}

/// Runs a request on a thread of its own. The Kafka client may ask for a token on any thread, with or without a runtime.
fn block_on<T: Send>(request: impl Future<Output = Result<T, SinkError>> + Send) -> Result<T, SinkError> {
    let failed =
        |error| SinkError::new(SinkErrorKind::Transient, "cannot start a request").with_source(error);
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let result = runtime.block_on(request);
        // Dropping the runtime would wait for a name lookup that has timed out.
        runtime.shutdown_background();
        result
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("kafka token".to_owned()).spawn_scoped(scope, run);
        thread.map_err(failed)?.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn token_of(response: &ServiceResponse, requested_ms: u64) -> Result<Token, (SinkErrorKind, String)> {
    let (status, body) =
        (response.status, serde_json::from_slice::<Value>(&response.body).unwrap_or_default());
    if response.is_temporary_failure() {
        return Err((SinkErrorKind::Destination, format!("responded with status {status}; retrying")));
    }
    if status != 200 {
        // Only the standard error code is shown, because a description may quote the credentials.
        let is_code =
            |code: &&str| code.len() <= 40 && code.bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
        let code = body["error"].as_str().filter(is_code).map_or(String::new(), |code| format!(" ({code})"));
        let problem = format!("refused the request with status {status}{code}; check the `oauth` settings");
        return Err((SinkErrorKind::Config, problem));
    }
    let Some(token) = body["access_token"].as_str().and_then(Token::parse) else {
        let problem = "responded without an access token; check `oauth.token_url`; retrying";
        return Err((SinkErrorKind::Destination, problem.to_owned()));
    };
    // Some providers send the number as a string.
    let seconds = body["expires_in"].as_u64().or_else(|| body["expires_in"].as_str()?.parse().ok());
    let announced = seconds.map(|seconds| requested_ms.saturating_add(seconds.saturating_mul(1_000)));
    // A new token that seems to have expired only shows that the provider's clock differs from ours.
    let claimed = token.expires_ms.filter(|expires_ms| *expires_ms > requested_ms);
    Ok(Token { expires_ms: announced.into_iter().chain(claimed).min(), ..token })
}

fn form_encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}
