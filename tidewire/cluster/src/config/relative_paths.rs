//! Resolves the relative paths of a configuration against the directory of its file, for `paths.relative_to_file`.

use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::ClusterConfig;
use super::declaration::DeclaredSettings;

/// The tables whose keys the user names, so that `invoice_file` in one of them is not a file.
const USER_TABLES: [&str; 4] = ["columns", "headers", "librdkafka", "topic_config"];

pub(super) fn resolve(config: &mut ClusterConfig, directory: &Path) {
    let ClusterConfig { cluster, listen, tls, backup, streams, tokens, .. } = config;
    let sections = [
        cluster.values_mut(),
        listen.values_mut(),
        tls.values_mut(),
        backup.values_mut(),
        streams.values_mut(),
    ];
    for value in sections.into_iter().chain(tokens.iter_mut().map(DeclaredSettings::values_mut)).flatten() {
        let resolve = |path: &mut PathBuf| resolve_path(path, directory);
        value.downcast_mut::<PathBuf>().into_iter().for_each(resolve);
        value.downcast_mut::<Option<PathBuf>>().into_iter().flatten().for_each(resolve);
        value.downcast_mut::<Vec<PathBuf>>().into_iter().flatten().for_each(resolve);
    }

    for sink in &mut config.sinks {
        resolve_settings(&mut sink.settings, sink.kind == "jsonl", directory);
    }
    for source in &mut config.sources {
        resolve_settings(&mut source.settings, false, directory);
    }
    for store in config.stores.values_mut() {
        let has_path = store.0.get("type").and_then(Value::as_str) == Some("dir");
        resolve_settings(&mut store.0, has_path, directory);
    }
    for provider in config.transports.values_mut().chain(config.log.providers.values_mut()) {
        resolve_settings(&mut provider.0, false, directory);
    }
    for mailbox in config.peers.iter_mut().filter_map(|peer| peer.mailbox.as_mut()) {
        mailbox.secret_file.iter_mut().for_each(|path| resolve_path(path, directory));
        resolve_settings(&mut mailbox.settings.0, false, directory);
        if mailbox.kind == "dir" {
            mailbox
                .send
                .iter_mut()
                .chain(&mut mailbox.receive)
                .for_each(|path| resolve_text(path, directory));
        }
    }
}

/// Resolves the keys that end in `_file`, and also `path` if the type `has_path`.
fn resolve_settings(settings: &mut Table, has_path: bool, directory: &Path) {
    for (key, value) in settings {
        match value {
            Value::Table(inner) if !USER_TABLES.contains(&key.as_str()) => {
                resolve_settings(inner, false, directory)
            }
            Value::String(path) if key.ends_with("_file") || has_path && key == "path" && path != "-" => {
                resolve_text(path, directory);
            }
            _ => {}
        }
    }
}

fn resolve_text(text: &mut String, directory: &Path) {
    let mut path = PathBuf::from(&*text);
    resolve_path(&mut path, directory);
    *text = path.to_string_lossy().into_owned();
}

fn resolve_path(path: &mut PathBuf, directory: &Path) {
    // Validation reports an empty path or a leading `~`, so those must stay as they are.
    if !path.as_os_str().is_empty() && !path.starts_with("~") {
        *path = directory.join(path.strip_prefix(".").unwrap_or(path));
    }
}
