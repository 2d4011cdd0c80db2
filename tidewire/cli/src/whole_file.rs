//! Writes small files so that an interrupted command leaves either the old contents or the new ones.

use std::fs::Permissions;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use tempfile::NamedTempFile;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_connectors::text_file;

/// The mode of keys and tokens.
pub(crate) const SECRET: u32 = 0o600;
pub(crate) const PUBLIC: u32 = 0o644;

/// Creates or replaces a file, and creates its directory if it is missing.
pub(crate) fn write(path: &Path, text: &str, mode: u32) -> Result<(), CommandFailure> {
    draft(path, text, mode)?.persist(path).map(drop).map_err(|error| failed(path, &error))
}

/// Like [`write()`], but fails if the file exists.
pub(crate) fn create(path: &Path, text: &str, mode: u32) -> Result<(), CommandFailure> {
    draft(path, text, mode)?.persist_noclobber(path).map(drop).map_err(|error| failed(path, &error))
}

/// Writes a temporary file that can be renamed to `path`.
pub(crate) fn draft(path: &Path, text: &str, mode: u32) -> Result<NamedTempFile, CommandFailure> {
    let directory = path.parent().unwrap_or(path);
    let written = || -> std::io::Result<NamedTempFile> {
        #[expect(clippy::disallowed_methods, reason = "the command line has no Disk")]
        std::fs::create_dir_all(directory)?;
        let mut file =
            tempfile::Builder::new().permissions(Permissions::from_mode(mode)).tempfile_in(directory)?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        Ok(file)
    };
    written().map_err(|error| failed(path, &error))
}

pub(crate) fn read(path: &Path) -> Result<String, CommandFailure> {
    text_file::read(path).map_err(|error| failed(path, &error))
}

pub(crate) fn read_toml(path: &Path) -> Result<String, CommandFailure> {
    text_file::read_toml(path).map_err(|error| failed(path, &error))
}

/// Parses TOML. The error names the line but does not quote it, because it may be huge or hold a secret.
pub(crate) fn parse_toml<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    toml::from_str(text).map_err(|error: toml::de::Error| {
        let before = text.get(..error.span().map_or(0, |span| span.start)).unwrap_or_default();
        format!("line {}: {}", before.split('\n').count(), error.message())
    })
}

/// Removes a file if it exists.
pub(crate) fn remove(path: &Path) -> Result<(), CommandFailure> {
    #[expect(clippy::disallowed_methods, reason = "the command line has no Disk")]
    let removed = std::fs::remove_file(path);
    removed.or_else(|error| {
        if error.kind() == std::io::ErrorKind::NotFound { Ok(()) } else { Err(failed(path, &error)) }
    })
}

pub(crate) fn failed(path: &Path, error: &dyn std::fmt::Display) -> CommandFailure {
    CommandFailure::usage(format!("{}: {error}", path.display()))
}
