//! [`ScriptedServer`]: an HTTP server on loopback that records requests and sends a prepared response.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tempfile::TempDir;
use tidewire_core::disk::{RealDisk, write_atomically};
use tidewire_core::tasks::{Tasks, Threads};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::stores::{CredentialSource, StoreConfig, StoreType};

#[derive(Default)]
struct Script {
    /// Without a response, the server keeps the client waiting.
    response: Option<String>,
    /// Responses that are sent once each, before `response`.
    first_responses: VecDeque<String>,
    /// The head of each request, in lowercase.
    requests: Vec<String>,
}

pub(super) struct ScriptedServer {
    pub(super) url: String,
    script: Arc<Mutex<Script>>,
    dir: TempDir,
    _tasks: Tasks,
}

impl ScriptedServer {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (script, tasks) = (Arc::<Mutex<Script>>::default(), Tasks::new(Threads::Inline));
        let shared = script.clone();
        tasks.spawn("scripted server", async move {
            while let Ok((stream, _)) = listener.accept().await {
                let _client_gone = serve(stream, &shared).await;
            }
        });
        Self { url, script, dir: TempDir::new().unwrap(), _tasks: tasks }
    }

    /// Sets the response to all further requests. Each header ends with CRLF.
    pub(super) fn respond(&self, status: u16, headers: &str, body: &str) {
        let head = format!(
            "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n{headers}",
            body.len()
        );
        self.script.lock().response = Some(format!("{head}\r\n{body}"));
    }

    pub(super) fn respond_with_error(&self, status: u16, code: &str) {
        self.respond(status, "", &format!("<Error><Code>{code}</Code><Message>Sorry.</Message></Error>"));
    }

    /// Uses the response that was just set for only one request.
    pub(super) fn only_once(&self) {
        let mut script = self.script.lock();
        let response = script.response.take();
        script.first_responses.extend(response);
    }

    pub(super) fn requests(&self) -> Vec<String> {
        self.script.lock().requests.clone()
    }

    pub(super) fn write_credentials(&self, contents: &str) {
        write_atomically(&RealDisk, &self.dir.path().join("credentials"), contents.as_bytes()).unwrap();
    }

    /// Returns the settings for a store on this server, with dummy credentials.
    pub(super) fn config(&self, kind: StoreType) -> StoreConfig {
        let (url, credentials) = match kind {
            StoreType::S3 => ("s3://bucket/eu", "AWS_ACCESS_KEY_ID=first\nAWS_SECRET_ACCESS_KEY=hidden"),
            StoreType::Azure => ("azure://account/bucket/eu", "AZURE_STORAGE_SAS_TOKEN=sv=1&sig=hidden"),
            _ => ("gs://bucket/eu", include_str!("dummy_service_account.json")),
        };
        self.write_credentials(credentials);
        let mut config = StoreConfig::new(kind, url);
        config.endpoint = Some(self.url.clone());
        config.credentials = Some(CredentialSource::File);
        config.credentials_file = Some(self.dir.path().join("credentials"));
        config
    }
}

async fn serve(stream: TcpStream, script: &Mutex<Script>) -> std::io::Result<()> {
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await? > 0 {}
    let head = head.to_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    stream.read_exact(&mut vec![0; length.unwrap_or(0)]).await?;
    script.lock().requests.push(head);
    let first = script.lock().first_responses.pop_front();
    match first.or_else(|| script.lock().response.clone()) {
        Some(response) => stream.write_all(response.as_bytes()).await,
        None => stream.read_u8().await.map(drop),
    }
}
