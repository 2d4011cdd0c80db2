//! Applies the parts of a batch across trees together, although each tree receives them over its own links.
//!
//! The other trees that a batch writes to are the *partners* of its part. The gate holds a group with a part until each
//! partner has applied that origin's writes up to the batch, or has them ready as well. In the second case the groups of
//! all those trees go through the site's coordinator, which makes them durable and visible together.
//!
//! Each tree's applier offers the ready groups of one origin on a shared `board`. Whichever offers last finds the `cut`
//! through the offers that splits no batch. `holder` is the applier's side of this, and `member` decides which partners
//! are waited for.
//!
//! Parts and causal dependencies never wait in a circle. An origin makes the parts of a batch visible at one moment, and
//! a write depends only on what was visible before. The oldest batch that is missing here therefore depends on nothing
//! that is missing, and is next in all its trees. Only full buffers can keep it from arriving; see `circle`.

pub(crate) mod board;
mod circle;
pub(crate) mod cut;
pub(crate) mod holder;
mod member;
