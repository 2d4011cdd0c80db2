//! Sends rows again that a sink of keys has delivered before some of their fields were hidden.

use std::borrow::Cow;
use std::collections::BTreeSet;

use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor, StateRow};
use tidewire_core::id::Lsn;
use tidewire_core::sink::{ResendRequest, RowSelector, SinkContext};

use super::memory::id_of;
use super::rows::RowRedactor;
use crate::format::FormatSettings;

/// The note with the rules that all delivered rows obey.
const NOTE: &str = "applied_masks";

/// Asks for the rows that are affected by rules which the sink did not have before.
pub(super) fn request_rows(settings: &FormatSettings, ctx: &SinkContext) {
    let note = ctx.findings.note(NOTE);
    // The note is stored before any state or position, so a sink that has those without it has delivered without rules.
    let has_progress = ctx.state.is_some() || !ctx.is_new && ctx.checkpoint.lsn > Lsn::ZERO;
    let has_delivered = note.is_some() || ctx.restart.was_known && has_progress;
    let former: BTreeSet<u32> = note.and_then(|note| serde_json::from_str(&note).ok()).unwrap_or_default();
    let (mut added, mut all, mut applied) = (settings.clone(), BTreeSet::new(), BTreeSet::new());
    retain_rules(&mut added, |rule| {
        all.insert(rule);
        let is_added = has_delivered && !former.contains(&rule);
        applied.extend((!is_added).then_some(rule));
        is_added
    });
    store(ctx, &applied);
    if applied != all {
        let redactor = RowRedactor::new(&added, &ctx.changes);
        let own = SinkContext { resend: ResendRequest::default(), ..ctx.clone() };
        ctx.resend.request(Box::new(ExposedRows { ctx: own, redactor, all, count: 0 }));
    }
}

fn store(ctx: &SinkContext, rules: &BTreeSet<u32>) {
    let text = serde_json::to_string(rules).ok().filter(|_| !rules.is_empty());
    ctx.findings.set_note(NOTE, text.as_deref());
}

/// Passes the ID of each pointer and each list of columns to `keep`, and removes those for which it returns false.
fn retain_rules(settings: &mut FormatSettings, mut keep: impl FnMut(u32) -> bool) {
    let FormatSettings { exclude_fields, mask_fields, tables, .. } = settings;
    let mut lists = vec![("", "exclude", exclude_fields), ("", "mask", mask_fields)];
    for (table, rules) in tables {
        rules.columns.take_if(|columns| !keep(id_of(&[table, "columns", &columns.join("\0")])));
        lists.extend([
            (table.as_str(), "exclude", &mut rules.exclude_fields),
            (table, "mask", &mut rules.mask_fields),
        ]);
    }
    for (table, action, pointers) in lists {
        pointers.retain(|pointer| keep(id_of(&[table, action, pointer])));
    }
}

/// Selects the rows in which the added rules hide something.
struct ExposedRows {
    /// A copy of the run's context without its request, which owns this value.
    ctx: SinkContext,
    redactor: RowRedactor,
    all: BTreeSet<u32>,
    count: usize,
}

impl RowSelector for ExposedRows {
    fn select(&mut self, rows: &mut Vec<StateRow>, at: Cursor) -> Result<(), SinkError> {
        let changes = self.ctx.changes.try_decode(&Batch::of_rows(rows.clone(), at), at.lsn);
        let mut exposed = BTreeSet::new();
        for change in changes.map_err(SinkError::unreadable_value)? {
            let is_exposed = match self.redactor.apply(&change) {
                Ok(redacted) => matches!(redacted, Cow::Owned(_)),
                // A value that is not JSON would be rejected. At any other error, the sink decides with all its rules.
                Err(error) => error.kind() != SinkErrorKind::Record,
            };
            exposed.extend(is_exposed.then_some(change.key));
        }
        rows.retain(|row| exposed.contains(&row.key));
        self.count += rows.len();
        Ok(())
    }

    fn finish(&mut self) {
        store(&self.ctx, &self.all);
        if self.count > 0 {
            let (sink, tree, rows) = (&self.ctx.sink, &self.ctx.tree, self.count);
            tracing::info!(sink, %tree, rows, "sent rows again, because more of their fields are hidden now");
        }
    }
}
