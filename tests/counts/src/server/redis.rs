//! Pipelined commands on the Redis port. One operation is a command.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tidewire::Cluster;
use tidewire::redis::{RedisConfig, RedisServer};
use tidewire_core::limits::Limits;

use super::client::{Client, Exchange};
use super::open_site;
use crate::components::TREE;
use crate::puts::{assert_stored, keys, put_all, value};
use crate::{Result, VALUE_BYTES, measure};

const CONNECTIONS: usize = 16;
/// The commands that a connection sends before it reads the replies.
const PIPELINE: usize = 16;
const COMMANDS: usize = 12_800;
const JOBS: usize = 400;
/// The variable with the Lua code of BullMQ's `addStandardJob`.
const SCRIPT_VARIABLE: &str = "TIDEWIRE_BULLMQ_SCRIPT";
/// The start of the keys of a queue, and the rest of those that the script takes.
const QUEUE: &str = "bull:mail:";
const QUEUE_KEYS: [&str; 9] =
    ["wait", "paused", "meta", "id", "completed", "delayed", "active", "events", "marker"];

pub(super) async fn get(folder: &Path) -> Result<usize> {
    let (site, tree) = open_site(folder).await?;
    let (mut client, keys, value) = (connect(&site, CONNECTIONS).await?, keys(COMMANDS), value(b'v'));
    put_all(&tree, 64, &keys, &value).await?;
    let gets = pipelines(keys.iter().map(|key| (command(&[b"GET", key]), bulk(&value))));
    client.run(&gets).await?;
    measure(client.run(&gets)).await?;
    Ok(COMMANDS)
}

pub(super) async fn set(folder: &Path) -> Result<usize> {
    let (site, tree) = open_site(folder).await?;
    let (mut client, keys, new_value) = (connect(&site, CONNECTIONS).await?, keys(COMMANDS), value(b'n'));
    let sets =
        |value: &Bytes| pipelines(keys.iter().map(|key| (command(&[b"SET", key, value]), "+OK\r\n".into())));
    client.run(&sets(&value(b'o'))).await?;
    measure(client.run(&sets(&new_value))).await?;
    assert_stored(&tree, &keys, &new_value).await;
    Ok(COMMANDS)
}

/// Increments counters that exist, each of them once.
pub(super) async fn incr(folder: &Path) -> Result<usize> {
    let (site, _tree) = open_site(folder).await?;
    let (mut client, keys) = (connect(&site, CONNECTIONS).await?, keys(COMMANDS));
    let increments = |reply: &str| pipelines(keys.iter().map(|key| (command(&[b"INCR", key]), reply.into())));
    client.run(&increments(":1\r\n")).await?;
    measure(client.run(&increments(":2\r\n"))).await?;
    Ok(COMMANDS)
}

/// Adds jobs to a queue of BullMQ. There is one connection, so that the ID of each job is known in advance.
pub(super) async fn add_jobs(folder: &Path) -> Result<usize> {
    let script = std::env::var(SCRIPT_VARIABLE)
        .map_err(|_| format!("{SCRIPT_VARIABLE} is not set; use scripts/counts"))?;
    let (site, _tree) = open_site(folder).await?;
    let mut client = connect(&site, 1).await?;
    let loaded = client.ask(&command(&[b"SCRIPT", b"LOAD", script.as_bytes()])).await?;
    let hash = loaded.strip_prefix("$40\r\n").ok_or_else(|| format!("cannot load the script: {loaded}"))?;

    let add = add_job_command(hash.trim_end());
    let jobs = |first: usize| {
        pipelines((first..first + JOBS).map(|id| (add.clone(), bulk(id.to_string().as_bytes()))))
    };
    client.run(&jobs(1)).await?;
    measure(client.run(&jobs(1 + JOBS))).await?;
    let waiting = client.ask(&command(&[b"LLEN", format!("{QUEUE}wait").as_bytes()])).await?;
    assert_eq!(waiting, format!(":{}\r\n", 2 * JOBS));
    Ok(JOBS)
}

/// Returns what `queue.add("send", data)` sends.
fn add_job_command(hash: &str) -> Vec<u8> {
    const NIL: u8 = 0xc0;
    // In MessagePack, an array of the prefix, an empty ID, the name, the time, and six options that are not set.
    let time = [&[0xcb][..], &1.8e12_f64.to_be_bytes()].concat();
    let job = [vec![0x9a], packed(QUEUE), packed(""), packed("send"), time, vec![NIL; 6]].concat();
    // The map `{ attempts: 0 }`.
    let options = [vec![0x81], packed("attempts"), vec![0]].concat();
    let data = format!("\"{}\"", "v".repeat(VALUE_BYTES - 2));

    let (keys, key_count) = (QUEUE_KEYS.map(|name| format!("{QUEUE}{name}")), QUEUE_KEYS.len().to_string());
    let mut arguments = vec![&b"EVALSHA"[..], hash.as_bytes(), key_count.as_bytes()];
    arguments.extend(keys.iter().map(String::as_bytes));
    arguments.extend([&job[..], data.as_bytes(), &options[..]]);
    command(&arguments)
}

/// Encodes a string of less than 32 bytes in MessagePack.
fn packed(text: &str) -> Vec<u8> {
    [&[0xa0 + text.len() as u8], text.as_bytes()].concat()
}

async fn connect(site: &Cluster, connections: usize) -> Result<Client> {
    let mut config = RedisConfig::new("127.0.0.1:0".parse()?, &Limits::default());
    config.databases.push(TREE.to_owned());
    let server = RedisServer::start(config, Arc::new(site.clone()), site.tasks()).await?;
    Client::connect(server.address(), connections).await
}

/// Joins commands and their replies into pipelines.
fn pipelines(commands: impl Iterator<Item = (Vec<u8>, Vec<u8>)>) -> Vec<Exchange> {
    let join = |pipeline: &[(Vec<u8>, Vec<u8>)]| {
        let mut exchange = Exchange::default();
        for (request, reply) in pipeline {
            exchange.request.extend(request);
            exchange.reply_end.extend(reply);
        }
        exchange
    };
    commands.collect::<Vec<_>>().chunks(PIPELINE).map(join).collect()
}

fn command(arguments: &[&[u8]]) -> Vec<u8> {
    let mut command = format!("*{}\r\n", arguments.len()).into_bytes();
    arguments.iter().for_each(|argument| command.extend(bulk(argument)));
    command
}

fn bulk(bytes: &[u8]) -> Vec<u8> {
    [format!("${}\r\n", bytes.len()).as_bytes(), bytes, b"\r\n"].concat()
}
