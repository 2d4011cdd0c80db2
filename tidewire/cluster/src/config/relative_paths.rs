//! Resolves the relative paths of a configuration against the directory of its file.

use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::ClusterConfig;
use super::declaration::DeclaredSettings;

/// The tables whose keys the user names, so that `invoice_file` in one of them is not a file.
const USER_TABLES: [&str; 4] = ["columns", "headers", "librdkafka", "topic_config"];

/// Returns the directory of a file as it was named, so a link counts where it is. A file descriptor has none.
pub(super) fn directory_of(file: &Path) -> Option<PathBuf> {
    let directory = std::path::absolute(file).ok()?.parent()?.to_owned();
    let is_descriptor = ["/dev", "/dev/fd", "/proc/self/fd"].iter().any(|name| directory == Path::new(name));
    (!is_descriptor).then_some(directory)
}

pub(super) fn resolve(config: &mut ClusterConfig, directory: &Path) {
    let mut originals = Vec::new();
    visit_paths(config, &mut |path| {
        if let Some(resolved) = resolved(path, directory) {
            originals.push((resolved.display().to_string(), path.display().to_string()));
            *path = resolved;
        }
    });
    config.relative_paths.originals = originals;
}

/// Returns the place that a relative path stands for, or `None` if the path stays as it is.
pub(super) fn resolved(path: &Path, directory: &Path) -> Option<PathBuf> {
    // Validation reports an empty path or a leading `~`.
    let is_relative = path.is_relative() && !path.as_os_str().is_empty() && !path.starts_with("~");
    is_relative.then(|| directory.join(path.strip_prefix(".").unwrap_or(path)))
}

fn visit_paths(config: &mut ClusterConfig, visit: &mut dyn FnMut(&mut PathBuf)) {
    let ClusterConfig { cluster, listen, tls, backup, streams, tokens, .. } = config;
    let sections = [
        cluster.values_mut(),
        listen.values_mut(),
        tls.values_mut(),
        backup.values_mut(),
        streams.values_mut(),
    ];
    for value in sections.into_iter().chain(tokens.iter_mut().map(DeclaredSettings::values_mut)).flatten() {
        value.downcast_mut::<PathBuf>().into_iter().for_each(&mut *visit);
        value.downcast_mut::<Option<PathBuf>>().into_iter().flatten().for_each(&mut *visit);
        value.downcast_mut::<Vec<PathBuf>>().into_iter().flatten().for_each(&mut *visit);
    }

    for sink in &mut config.sinks {
        let has_path = sink.written_file().is_some();
        visit_settings(&mut sink.settings, has_path, visit);
    }
    for source in &mut config.sources {
        visit_settings(&mut source.settings, false, visit);
    }
    for store in config.stores.values_mut() {
        let has_path = store.0.get("type").and_then(Value::as_str) == Some("dir");
        visit_settings(&mut store.0, has_path, visit);
    }
    for provider in config.transports.values_mut().chain(config.log.providers.values_mut()) {
        visit_settings(&mut provider.0, false, visit);
    }
    for mailbox in config.peers.iter_mut().filter_map(|peer| peer.mailbox.as_mut()) {
        mailbox.secret_file.iter_mut().for_each(&mut *visit);
        visit_settings(&mut mailbox.settings.0, false, visit);
        if mailbox.kind == "dir" {
            mailbox.send.iter_mut().chain(&mut mailbox.receive).for_each(|path| visit_text(path, visit));
        }
    }
}

/// Visits the keys that end in `_file`, and also `path` if the type `has_path`.
fn visit_settings(settings: &mut Table, has_path: bool, visit: &mut dyn FnMut(&mut PathBuf)) {
    for (key, value) in settings {
        match value {
            Value::Table(inner) if !USER_TABLES.contains(&key.as_str()) => {
                visit_settings(inner, false, visit)
            }
            Value::String(path) if key.ends_with("_file") || has_path && key == "path" && path != "-" => {
                visit_text(path, visit);
            }
            _ => {}
        }
    }
}

fn visit_text(text: &mut String, visit: &mut dyn FnMut(&mut PathBuf)) {
    let mut path = PathBuf::from(&*text);
    visit(&mut path);
    *text = path.to_string_lossy().into_owned();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_with_the_same_file_in_different_folders_have_the_same_settings() {
        let mut written = ClusterConfig::new("a", "data");
        written.backup.dir = Some("./backups".into());
        for folder in ["/one", "/two"] {
            let mut config = written.clone();
            resolve(&mut config, Path::new(folder));
            assert_eq!(config.backup.dir, Some(Path::new(folder).join("backups")));
            assert_eq!(config.shared_checksum(), written.shared_checksum());
        }
    }
}
