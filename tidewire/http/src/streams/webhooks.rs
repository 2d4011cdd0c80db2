//! The HTTP side of webhook subscriptions: their settings, their signed requests, and the published keys.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};
use tidewire_cluster::Cluster;
use tidewire_cluster::config::StreamSettings;
use tidewire_connectors::http::{ServiceClient, SigningKey};
use tidewire_core::error::Error;
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::{Source, WebhookAllowList, WebhookReply, WebhookSender, WebhookUrl, WebhookWake};

use super::claim_tokens::{callback_token, wake_of};
use super::subscription_json::stream_json;
use crate::api::{Api, default_streams_tree};
use crate::config::HttpConfig;
use crate::failure::invalid;

/// The path of the public keys, below a stream root.
pub(crate) const PUBLIC_KEYS: &str = "__ds/jwks.json";
/// The longest time for a request whose receiver keeps renewing its lease.
const MAX_REQUEST_TIME: Duration = Duration::from_secs(3_600);
/// The number of origins whose clients are kept. Creating one reads the trusted certificates.
const CACHED_CLIENTS: usize = 256;

/// The settings of webhook subscriptions. The default allows none.
#[derive(Clone, Debug, Default)]
pub struct WebhookConfig {
    pub(super) allowed: WebhookAllowList,
    /// The first key signs.
    pub(super) keys: Arc<[SigningKey]>,
    public_url: Option<String>,
}

impl WebhookConfig {
    /// Takes the settings from a `[streams]` section, and reads its key files.
    ///
    /// # Errors
    /// Returns `Invalid` if an entry of the allow list or a key file cannot be used.
    pub fn read(settings: &StreamSettings) -> Result<Self, Error> {
        let allowed = WebhookAllowList::parse(&settings.webhook_allow);
        Ok(Self {
            allowed: allowed.map_err(|message| invalid(format!("streams.webhook_allow: {message}")))?,
            keys: settings
                .webhook_key_files
                .iter()
                .map(|file| SigningKey::read(file))
                .collect::<Result<_, _>>()?,
            public_url: settings.public_url.as_ref().map(|url| url.trim_end_matches('/').to_owned()),
        })
    }

    /// Answers a request for the public keys.
    pub(crate) fn public_keys(&self) -> Response {
        let keys: Vec<Value> = self.keys.iter().map(SigningKey::public_jwk).collect();
        let headers = [(CONTENT_TYPE, "application/jwk-set+json"), (CACHE_CONTROL, "public, max-age=300")];
        (headers, json!({"keys": keys}).to_string()).into_response()
    }
}

/// Returns the URL under which a receiver finds the streams of a tree. The short form is used only while it means that
/// tree, which can change when a consumer moves or is loaded elsewhere.
fn stream_root(site: &Cluster, config: &HttpConfig, tree: &str, has_default_root: bool) -> String {
    let scheme = if config.certificate.is_some() { "https" } else { "http" };
    let base = config.webhooks.public_url.clone().unwrap_or_else(|| format!("{scheme}://{}", config.address));
    if has_default_root && default_streams_tree(site, config).is_ok_and(|default| default == tree) {
        format!("{base}/v1/stream")
    } else {
        format!("{base}/v1/trees/{tree}/streams")
    }
}

fn percent_encoded(name: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(name, ESCAPED).to_string()
}

impl Api {
    /// Adds to the description of a webhook how its requests are verified.
    pub(super) fn with_signing(&self, mut json: Value, tree: &str, source: &Source) -> Value {
        if let (Some(_), Some(key)) = (source.webhook_url(), self.config.webhooks.keys.first()) {
            let root = stream_root(&self.site, &self.config, tree, source.has_default_root());
            json["webhook"]["signing"] =
                json!({"alg": "ed25519", "kid": key.id(), "jwks_url": format!("{root}/{PUBLIC_KEYS}")});
        }
        json
    }
}

/// Makes a site send its webhooks. `config.address` must be the bound address.
pub(crate) fn serve_webhooks(site: &Arc<Cluster>, config: &HttpConfig, tasks: &Tasks) {
    let sender = SigningSender {
        site: Arc::downgrade(site),
        config: config.clone(),
        tasks: tasks.clone(),
        clients: Mutex::default(),
    };
    site.send_webhooks(config.webhooks.allowed.clone(), Arc::new(sender));
}

struct SigningSender {
    /// Weak, because the site owns the sender.
    site: Weak<Cluster>,
    config: HttpConfig,
    tasks: Tasks,
    clients: Mutex<HashMap<String, Arc<ServiceClient>>>,
}

impl fmt::Debug for SigningSender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SigningSender").finish_non_exhaustive()
    }
}

#[derive(Deserialize)]
struct ReplyJson {
    done: bool,
}

impl SigningSender {
    async fn client(&self, origin: &str) -> Result<Arc<ServiceClient>, String> {
        if let Some(client) = self.clients.lock().get(origin) {
            return Ok(client.clone());
        }
        let url = origin.to_owned();
        let created = self.tasks.blocking(move || ServiceClient::new(&url, None, MAX_REQUEST_TIME)).await;
        let client =
            Arc::new(created.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?);
        let mut clients = self.clients.lock();
        if clients.len() >= CACHED_CLIENTS {
            clients.clear();
        }
        clients.insert(origin.to_owned(), client.clone());
        Ok(client)
    }

    fn body(&self, wake: &WebhookWake, key: &SigningKey) -> Result<String, String> {
        let site = self.site.upgrade().ok_or("the HTTP server has stopped")?;
        let root = stream_root(&site, &self.config, &wake.tree, wake.has_default_root);
        let body = json!({
            "subscription_id": wake.consumer,
            "wake_id": wake_of(wake.epoch),
            "generation": wake.epoch,
            "streams": Vec::from_iter(wake.streams.iter().map(stream_json)),
            "callback_url": format!("{root}/__ds/subscriptions/{}/callback", percent_encoded(&wake.consumer)),
            "callback_token": callback_token(key, wake.epoch, (&wake.tree, &wake.consumer)),
        });
        Ok(body.to_string())
    }
}

#[async_trait]
impl WebhookSender for SigningSender {
    async fn send(&self, url: &WebhookUrl, wake: &WebhookWake) -> Result<WebhookReply, String> {
        let key = self.config.webhooks.keys.first().ok_or("streams.webhook_key_files is not set")?;
        let (origin, body) = (url.origin(), self.body(wake, key)?);
        let (client, signature) =
            (self.client(&origin).await?, key.signature_header(wake.sent_ms / 1_000, &body));
        let response = client.post(url.path(), ("webhook-signature", &signature), body).await;
        // The client's advice is written for sinks, which name their authorities in a setting.
        let response = response.map_err(|error| error.to_string().replace("ca_file", "SSL_CERT_FILE"))?;
        // Serde would also read the array `[true]` as this struct.
        let is_done = response.body.trim_ascii_start().starts_with(b"{")
            && serde_json::from_slice::<ReplyJson>(&response.body).is_ok_and(|reply| reply.done);
        match response.status {
            200..300 if is_done => Ok(WebhookReply::Done),
            200..300 => Ok(WebhookReply::Accepted),
            status @ 300..400 => {
                Err(format!("{origin} responded with status {status}, and redirects are not followed"))
            }
            status => Err(format!("{origin} responded with status {status}")),
        }
    }
}
