//! [`Consumer::run`]: a handler that takes JSON items and returns a `Result`.

use futures::future::BoxFuture;
use serde::de::DeserializeOwned;

use crate::error::{BoxError, Error};
use crate::tree::consumers::claims::Delivery;
use crate::tree::consumers::effects::{Effects, Outcome};
use crate::tree::consumers::handle::Consumer;
use crate::tree::consumers::handler::Handling;
use crate::tree::consumers::source::Source;

/// A function that [`Consumer::run`] can call from its own task. It is implemented for every async function or closure
/// that is `Clone`, `Send` and `Sync`, and whose future is `Send`.
pub trait ItemHandler<T>: Send + Sync + 'static {
    /// Calls a clone of the function. Stable Rust cannot require `Send` of a future that borrows from its closure.
    #[doc(hidden)]
    fn call_clone(&self, item: T, effects: Effects) -> BoxFuture<'static, Result<(), BoxError>>;
}

impl<T, F, W> ItemHandler<T> for F
where
    F: FnOnce(T, Effects) -> W + Clone + Send + Sync + 'static,
    W: Future<Output = Result<(), BoxError>> + Send + 'static,
{
    fn call_clone(&self, item: T, effects: Effects) -> BoxFuture<'static, Result<(), BoxError>> {
        Box::pin(self.clone()(item, effects))
    }
}

impl Consumer {
    /// Starts a task that decodes each item of `source` from JSON and passes it to `handler`, one item at a time.
    ///
    /// Every site can run the same code, provided that the source names a [home](Source::home). The task runs until
    /// [`Handling::stop`] or the site's shutdown, even if you drop the handle.
    ///
    /// If the handler returns `Ok`, its [`Effects`] are committed with the consumer's progress, so they happen exactly
    /// once. Of two puts of one key, the later wins. Other side effects can be repeated after a crash or a cut link.
    ///
    /// If the handler fails or panics, or the item does not decode, the effects are discarded and the item is retried
    /// forever, with a delay that doubles from 1 s to 60 s. It holds up only its own stream. The home's health reports
    /// it after five failures, and [`skip`](Self::skip) passes over it.
    ///
    /// To use state in the handler, write `async move`. The closure is cloned for each item, so capture handles that are
    /// cheap to clone, such as an `Arc` or a tree. For raw items and their positions, use
    /// [`Tree::consume`](crate::tree::Tree::consume).
    ///
    /// # Errors
    /// Returns `Invalid` if the consumer does not exist yet, and the source names an unknown home, or none although the
    /// tree has peers. Otherwise fails like [`create`](Self::create).
    ///
    /// # Examples
    /// ```
    /// # use std::sync::Arc;
    /// # use tidewire_core::tree::{Source, StreamStart};
    /// #[derive(serde::Deserialize)]
    /// struct Order {
    ///     product: usize,
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let shop = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// # let home = shop.identity().cluster.to_string();
    /// let prices = Arc::new(vec![250, 990]);
    /// let billing = shop
    ///     .consumer("billing")
    ///     .run(Source::pattern("paid/*").home(home), async move |order: Order, effects| {
    ///         let price = prices.get(order.product).ok_or("unknown product")?;
    ///         effects.append_json("invoices", price)?;
    ///         Ok(())
    ///     })
    ///     .await?;
    ///
    /// shop.stream("paid/web").append(r#"{"product":1}"#).await?;
    /// let mut invoices = shop.stream("invoices").read(StreamStart::Beginning)?;
    /// assert_eq!(invoices.next().await?.value, "990");
    /// billing.stop().await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn run<T, F>(&self, source: Source, handler: F) -> Result<Handling, Error>
    where
        T: DeserializeOwned,
        // `AsyncFn` rejects a closure that mutates what it captures. Those changes would be lost with each clone.
        F: AsyncFn(T, Effects) -> Result<(), BoxError> + ItemHandler<T>,
    {
        self.check_names_home(&source)?;
        let name = self.name.clone();
        let decoding = move |delivery: Delivery, effects: Effects| {
            let item = serde_json::from_slice(&delivery.item.value).map_err(|error| {
                let reason = undecodable(std::any::type_name::<T>(), &error);
                if delivery.attempt == 1 {
                    tracing::warn!(consumer = %name, reason, "an item holds up its stream; see `Consumer::skip_in`");
                }
                reason
            });
            outcome_of(item.map(|item| handler.call_clone(item, effects)))
        };
        Handling::start(self.clone(), source.retry_forever(), decoding).await
    }
}

/// Explains a decoding error for health and the log. Most of serde's own messages may quote the item.
fn undecodable(wanted: &str, error: &serde_json::Error) -> String {
    let mut cause = error.to_string();
    if error.is_data() && !cause.starts_with("missing field") {
        cause = format!("unexpected data at line {} column {}", error.line(), error.column());
    }
    format!("cannot decode the item as {wanted}: {cause}")
}

async fn outcome_of(call: Result<BoxFuture<'static, Result<(), BoxError>>, String>) -> Outcome {
    match call {
        Ok(call) => call.await.map_or_else(|error| Outcome::failed(error.to_string()), |()| Outcome::Ack),
        Err(reason) => Outcome::failed(reason),
    }
}
