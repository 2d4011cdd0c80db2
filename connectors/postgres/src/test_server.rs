//! [`TestServer`]: the PostgreSQL server that `scripts/stores run` starts for the tests.

use std::path::PathBuf;

use serde::Deserialize;
use tidewire_connectors_base::text_file;

pub(crate) fn servers_dir() -> PathBuf {
    std::env::var_os("TIDEWIRE_STORES").expect("run this test with `scripts/stores run`").into()
}

#[derive(Deserialize)]
pub(crate) struct TestServer {
    pub(crate) url: String,
    pub(crate) password_file: Option<PathBuf>,
}

impl TestServer {
    /// Reads the settings that the script has written.
    pub(crate) fn find() -> Self {
        let text = text_file::read(&servers_dir().join("stores.toml")).unwrap();
        let file: toml::Table = toml::from_str(&text).unwrap();
        file["stores"]["postgres"].clone().try_into().unwrap()
    }
}
