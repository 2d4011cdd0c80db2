//! Reads and writes of single keys over HTTP, on connections that stay open. One operation is a request.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tidewire::Cluster;
use tidewire::http::{HttpConfig, HttpServer};
use tidewire_core::limits::Limits;

use super::client::{Client, Exchange};
use super::open_site;
use crate::components::TREE;
use crate::puts::{assert_stored, keys, put_all, value};
use crate::{Result, measure};

const CONNECTIONS: usize = 16;
const REQUESTS: usize = 1_600;
/// The reply to a put has no body.
const END_OF_HEAD: &[u8] = b"\r\n\r\n";

pub(super) async fn get(folder: &Path) -> Result<usize> {
    let (site, tree) = open_site(folder).await?;
    let (mut client, keys, value) = (connect(&site).await?, keys(REQUESTS), value(b'v'));
    put_all(&tree, CONNECTIONS, &keys, &value).await?;
    let gets = exchanges("GET", &keys, b"", &value);
    client.run(&gets).await?;
    measure(client.run(&gets)).await?;
    Ok(REQUESTS)
}

pub(super) async fn put(folder: &Path) -> Result<usize> {
    let (site, tree) = open_site(folder).await?;
    let (mut client, keys, new_value) = (connect(&site).await?, keys(REQUESTS), value(b'n'));
    client.run(&exchanges("PUT", &keys, &value(b'o'), END_OF_HEAD)).await?;
    let puts = exchanges("PUT", &keys, &new_value, END_OF_HEAD);
    measure(client.run(&puts)).await?;
    assert_stored(&tree, &keys, &new_value).await;
    Ok(REQUESTS)
}

async fn connect(site: &Cluster) -> Result<Client> {
    let config = HttpConfig::new("127.0.0.1:0".parse()?, &Limits::default());
    let server = HttpServer::start(config, Arc::new(site.clone()), site.tasks()).await?;
    Client::connect(server.address(), CONNECTIONS).await
}

fn exchanges(method: &str, keys: &[Bytes], body: &[u8], reply_end: &[u8]) -> Vec<Exchange> {
    let length = if body.is_empty() { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
    let exchange = |key: &Bytes| {
        let path = format!("/v1/trees/{TREE}/keys/{}", key.escape_ascii());
        let head = format!("{method} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n{length}\r\n");
        Exchange {
            request: [head.as_bytes(), body].concat(),
            reply_start: b"HTTP/1.1 200 ".to_vec(),
            reply_end: reply_end.to_vec(),
        }
    };
    keys.iter().map(exchange).collect()
}
