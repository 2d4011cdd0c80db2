//! Tests of merged values: against a model on one site, between sites, and of the rounds that decide them.

mod large_removals;
mod model;
mod pages;
mod rounds;
mod sites;
mod sources;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::disk::MemDisk;
use crate::error::{Error, ErrorKind};
use crate::random::Random;
use crate::tree::tests::Site;
use crate::tree::*;

const HOUR: Duration = Duration::from_secs(3_600);

async fn open(name: &'static str, seed: u64) -> (Site, Tree) {
    let mut site = Site::new(name, seed);
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    (site, tree)
}

fn text(tree: &Tree, key: &str) -> Option<String> {
    tree.get(key).map(|found| String::from_utf8_lossy(&found.value).into_owned())
}

type Step = Box<dyn FnMut(&mut Transaction<'_>) -> Result<(), Error> + Send>;

/// A pipeline of closures.
struct Steps(Vec<Step>);

impl Pipeline for Steps {
    fn steps(&self) -> usize {
        self.0.len()
    }

    fn bytes(&self) -> usize {
        0
    }

    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        self.0[step](transaction)
    }
}
