//! The steps of an append that is part of a batch. Each step counts its own refusals.

use std::sync::Arc;

use bytes::Bytes;

use super::append::{Append, Appended, Creates, Prepared, Wanted};
use super::decision::Decision;
use super::handle::Stream;
use super::json::check_items;
use crate::error::Error;

impl Stream {
    /// Validates the items of a batch. They create the stream if it does not exist.
    pub(in crate::tree) fn wanted(&self, items: Vec<Bytes>) -> Result<Arc<Wanted>, Error> {
        let creates = Creates::IfMissing;
        let append = self.checked(Append { items, ..Append::default() }, &creates);
        let append = append.inspect_err(|error| self.count_if_refused(Err(error)))?;
        Ok(Arc::new(Wanted { append, creates }))
    }

    /// Checks whether the stream would accept an item, without appending it or counting a refusal.
    pub(in crate::tree) fn check_item(&self, item: &Bytes) -> Result<(), Error> {
        self.checked(Append { items: vec![item.clone()], ..Append::default() }, &Creates::IfMissing)?;
        self.check_appendable()?;
        match self.info()? {
            Some(info) if info.is_closed => Err(Appended::Closed(info.last).refusal(self.path())),
            Some(info) => check_items(self.path(), &info.options, [&item[..]]),
            None => Ok(()),
        }
    }

    /// Prepares the append of a batch. Returns `None` if it needs a new epoch and `may_begin` is false.
    pub(in crate::tree) async fn prepare_in_batch(
        &self,
        wanted: &Arc<Wanted>,
        may_begin: bool,
    ) -> Result<Option<Arc<Decision>>, Error> {
        let error = match self.prepare(wanted, may_begin).await {
            Ok(Prepared::Decides(decision)) => return Ok(Some(decision)),
            Ok(Prepared::Begins) => return Ok(None),
            Ok(Prepared::Said(refused)) => return Err(self.refuse_batch(&refused)),
            // A batch is atomic, so a part of it cannot be forwarded.
            Ok(Prepared::Elsewhere(home)) => self.not_home(&home),
            Err(error) => error,
        };
        self.count_if_refused(Err(&error));
        Err(error)
    }

    /// Counts the refusal of a batch's append, and returns the error for the batch.
    pub(in crate::tree) fn refuse_batch(&self, refused: &Appended) -> Error {
        self.count_if_refused(Ok(refused));
        refused.refusal(self.path())
    }
}
