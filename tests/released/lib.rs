//! What released versions offered to programs, a folder for each, named after its commit. It has to compile with every
//! later version: a path, a field or an argument that is missing here has broken somebody's program.
//!
//! `README.md` has the version of each commit and the rules, and says what to do about an error in this crate.
//!
//! A path that gets a better name keeps its old one: `#[doc(hidden)] pub use new as old;`. What stands in a released folder
//! is never edited.
#![expect(unused_imports, reason = "that the names are there is what counts")]

#[rustfmt::skip] // a line for each promise
mod d916295;
#[rustfmt::skip]
#[path = "18bb932/mod.rs"]
mod release_18bb932;
#[rustfmt::skip]
#[path = "53daf2c/mod.rs"]
mod release_53daf2c;
#[rustfmt::skip]
#[path = "1c3e35a/mod.rs"]
mod release_1c3e35a;
#[rustfmt::skip]
#[path = "c106233/mod.rs"]
mod release_c106233;

/// A value of any type, in code that compiles and never runs.
fn any<T>() -> T {
    unreachable!("nothing here runs")
}

/// What a future gives that can go to another thread.
fn sent<F: Future + Send>(_: F) -> F::Output {
    any()
}
