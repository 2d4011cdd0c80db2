//! How a node finds and reaches the owners of its site's clusters, on behalf of HTTP and Redis clients.
//!
//! [`Routes`] follows the descriptors in the store and yields a [`RemoteOwner`] for each cluster. Nodes have no
//! credentials of their own, so a forwarded request has exactly the rights of its client.

mod dialer;
mod marker;
mod owner;
mod pool;
mod routes;
mod waiting;

pub use dialer::{NodeDialer, NodeStream};
pub use marker::{FORWARDED, Forwarded, OWNER};
pub use owner::{OwnerReadiness, RedisListener, RemoteOwner};
pub use pool::NodeConnection;
pub use routes::{ClusterRoute, Routes};
pub use waiting::OwnerWait;
