//! [`Opaque`]: hides the contents of a large shared value from the compiler's checks of `Send` and `Sync`.

use std::ops::Deref;
use std::sync::Arc;

/// A `T` behind a trait object, for use in an `Arc`.
///
/// The compiler proves that a future is `Send` by visiting every type that it can reach, and repeats this for each
/// future. For a handle that reaches hundreds of types and is used in hundreds of futures, that is a large part of the
/// build. A trait object ends the search, at the price of an indirect call for each access.
pub type Opaque<T> = dyn Deref<Target = T> + Send + Sync;

struct Contents<T>(T);

impl<T> Deref for Contents<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// Moves `value` into a new `Arc`.
pub fn share<T: Send + Sync + 'static>(value: T) -> Arc<Opaque<T>> {
    Arc::new(Contents(value))
}
