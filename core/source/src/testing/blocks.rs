//! Stand-ins for the two ends of a pipe of change events.

use std::sync::Arc;

use tidewire_core::feed::{Cursor, FeedSource};
use tidewire_core::id::SinkName;
use tidewire_core::random::Random;
use tidewire_core::record::Mutation;
use tidewire_core::reports::EventNeeds;
use tidewire_core::sink::{BlockFollower, BlockProgress, EventBlock, SinkHost, SinkSettings};
use tidewire_core::tree::{LogView, SourceKeys, SourceWrite, Tree};

use crate::record::SiteRecord;

/// Plays the sink of a source that writes blocks. It delivers only when it is told to.
#[derive(Debug)]
pub struct BlockSink {
    tree: Tree,
    source: String,
    cursor: Cursor,
    follower: BlockFollower,
    random: Random,
    /// The blocks that were delivered, including the empty first block of each run.
    pub blocks: Vec<EventBlock>,
    /// What its next reports ask of the source.
    pub needs: EventNeeds,
}

impl BlockSink {
    /// Starts a sink whose destination is empty.
    pub fn new(tree: &Tree, source: &str) -> Self {
        let (cursor, random) = (LogView::end(tree), Random::from_seed(LogView::end(tree).lsn.get()));
        let follower = BlockFollower::new(None, &random);
        let sink = Self {
            tree: tree.clone(),
            source: source.to_owned(),
            cursor,
            follower,
            random,
            blocks: Vec::new(),
            needs: EventNeeds::default(),
        };
        sink.report();
        sink
    }

    /// Starts a new run at the end of the log of `tree`, which may have been opened again since.
    pub fn restart(&mut self, tree: &Tree) {
        self.follower = BlockFollower::new(Some(self.progress()), &self.random);
        (self.tree, self.cursor) = (tree.clone(), LogView::end(tree));
        self.report();
    }

    /// Returns the committed progress.
    pub fn progress(&self) -> BlockProgress {
        self.follower.progress()
    }

    /// Skips the blocks that are in the log, without telling the source.
    pub fn lose_blocks(&mut self) {
        self.cursor = LogView::end(&self.tree);
    }

    /// Waits for the next block that the sink accepts, and commits and reports it. Cancel-safe.
    pub async fn deliver(&mut self) -> EventBlock {
        let mut settings = SinkSettings::default();
        settings.take_blocks_of(&self.source);
        let (items, mut reader) = (self.tree.stream_items(&settings.streams), self.tree.feed(self.cursor));
        loop {
            let batch = reader.next().await.expect("the log is readable");
            for change in items.decode(&batch, self.cursor.lsn).expect("the batch is readable") {
                let block = EventBlock::decode(change.value).expect("the block is readable");
                if self.follower.accept(&block) {
                    self.cursor.lsn = change.lsn.next();
                    self.blocks.push(block.clone());
                    self.report();
                    return block;
                }
            }
            self.cursor = batch.end();
        }
    }

    fn report(&self) {
        let name = SinkName::new("events").expect("the name is valid");
        let line = format!("{}{}", self.progress(), self.needs);
        assert!(self.tree.reports().report_delivery(&name, &self.source, 1, &line));
    }
}

/// Writes a block as the source `source` would, which must not be running.
pub async fn write_block(tree: &Tree, source: &str, block: &EventBlock) {
    let (keys, here) = (SourceKeys::new(source), &tree.identity().cluster);
    let expected = tree.local_value(keys.record(here)).map(|stored| stored.value);
    let record = expected.clone().or_else(|| Some(SiteRecord::default().encode()));
    let internal = vec![Mutation::set(keys.block(here), block.encode())];
    let write = Arc::new(SourceWrite { expected, record, internal, ..SourceWrite::default() });
    let (_, error) = tree.source_access().write_for_source(&keys.record(here), vec![write]).await;
    assert!(error.is_none(), "cannot write the block: {error:?}");
}
