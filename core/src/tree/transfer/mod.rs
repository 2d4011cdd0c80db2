//! Copies the streams and consumers of a tree to another tree, as a sequence of [`ExportedRecord`](super::ExportedRecord)s.
//!
//! `export` produces the records and `import` applies them. The parts that know how streams and consumers are stored
//! are in the `transfer` modules next to those types. `collections` does the same for the elements of collections.
//! `if_newer` merges plain values by version.

mod collections;
mod export;
mod if_newer;
mod import;
mod methods;
#[cfg(test)]
mod tests;

pub use collections::{CollectionExport, ElementRecord};
pub use export::StreamExport;
