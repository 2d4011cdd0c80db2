//! Runs Tidewire's conformance suite against the source. Adapt `Fixture` to create your source and write to its system.

use std::io::Write;

use tempfile::NamedTempFile;
use tidewire::Bytes;
use tidewire::plugin::testing::{SourceFixture, SourceRig, source_conformance};
use tidewire::plugin::{Source, async_trait};
use tidewire_ledger::source::{Lines, LinesConfig};

/// A file that starts out empty.
struct Fixture(NamedTempFile);

impl Fixture {
    fn new() -> Self {
        Self(NamedTempFile::new().expect("a file"))
    }

    fn append(&self, text: &str) {
        self.0.as_file().write_all(text.as_bytes()).expect("the file is writable");
    }
}

#[async_trait]
impl SourceFixture for Fixture {
    fn source(&self) -> Box<dyn Source> {
        Box::new(Lines::new(LinesConfig { path: self.0.path().to_owned() }).expect("the settings are valid"))
    }

    async fn produce(&self, id: u64) -> (Bytes, Bytes) {
        self.append(&format!("order-{id}=paid\n"));
        (format!("order-{id}").into(), "paid".into())
    }
}

#[tokio::test]
async fn the_source_keeps_its_contract() {
    source_conformance(Fixture::new()).await;
}

#[tokio::test]
async fn an_unfinished_line_waits_and_a_malformed_one_halts_the_source() {
    let (fixture, mut rig) = (Fixture::new(), SourceRig::new().await);
    fixture.append("a=1\nb=2");
    rig.start(fixture.source()).await;
    rig.wait_until("the first line arrives", |rig| rig.contents().contains_key(b"a".as_slice())).await;
    fixture.append("3\n");
    rig.wait_until("the second line arrives", |rig| rig.contents().contains_key(b"b".as_slice())).await;
    assert_eq!(rig.contents()[b"b".as_slice()], "23");
    fixture.append("oops\n");
    assert!(rig.wait_halted().await.contains("offset 9"));
}
