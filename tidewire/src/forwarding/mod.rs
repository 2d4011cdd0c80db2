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

pub(crate) use dialer::{NodeDialer, NodeStream};
pub(crate) use marker::{FORWARDED, Forwarded, OWNER};
pub(crate) use owner::{OwnerReadiness, RedisListener, RemoteOwner};
pub(crate) use pool::NodeConnection;
pub(crate) use routes::{ClusterRoute, Routes};
pub(crate) use waiting::OwnerWait;
