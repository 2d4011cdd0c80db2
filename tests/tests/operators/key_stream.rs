//! A key stream as a step. Any site creates it, and any site puts its next key.

use tidewire_cluster::{Append, Batch, Error, KeySource, StreamOptions};
use tidewire_tests::stream_items;

use super::run::Run;
use super::steps::Step;

pub(super) const PATH: &str = "numbered";
const PREFIX: &str = "eu/numbered/";

impl Run {
    /// Puts the next key, and creates the stream unless the site has it.
    pub(super) fn put_numbered_key(&mut self, at: usize) -> Option<()> {
        let tree = self.world.tree(at);
        self.issue((Step::KeyStream, at, ""), |_: &usize| true, async move {
            // The earlier keys are put again, so that a lost disk leaves no gap.
            let (count, mut batch) = (tree.scan(PREFIX.as_bytes(), None, 20).len() + 1, Batch::new());
            for number in 1..=count {
                batch.put(format!("{PREFIX}{number}"), number.to_string());
            }
            tree.commit(batch).await?;
            let options = StreamOptions { keys: Some(KeySource::new(PREFIX)), ..StreamOptions::default() };
            tree.stream(PATH).create(options, Append::default()).await?;
            Ok::<_, Error>(count)
        });
        Some(())
    }

    /// On every site that has the stream, its items are exactly the keys.
    pub(super) fn check_key_stream(&self) {
        for at in self.full_members() {
            let tree = self.world.tree(at);
            if tree.stream(PATH).local_info().expect("readable").is_some() {
                let (items, keys) =
                    (stream_items(&tree, PATH).0, tree.scan(PREFIX.as_bytes(), None, usize::MAX));
                assert_eq!(items.len(), keys.len(), "{} has {items:?}", self.id(at));
            }
        }
    }
}
