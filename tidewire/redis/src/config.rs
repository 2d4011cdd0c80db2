//! [`RedisConfig`]: the address, databases, access tokens and limits of the Redis port.

use std::net::SocketAddr;
use std::sync::Arc;

use tidewire_cluster::frontend::access::AccessToken;
use tidewire_connectors::tls::ServerCertificate;
use tidewire_core::limits::Limits;

/// Room for the name, the options and the framing of a command whose value has the maximum size.
const COMMAND_OVERHEAD_BYTES: usize = 16 * 1024;
/// The default of [`RedisConfig::max_buffer_bytes`], unless commands may be very large.
const BUFFER_BYTES: usize = 256 * 1024 * 1024;

/// The configuration of a [`RedisServer`](super::RedisServer).
///
/// Later versions may add fields, so create it with [`new`](Self::new).
#[derive(Clone, Debug)]
pub struct RedisConfig {
    /// The address to listen on. Port 0 picks a free port.
    pub address: SocketAddr,
    /// The trees that `SELECT 0`, `SELECT 1` and so on choose. If empty, database 0 is the only tree of the site.
    pub databases: Vec<String>,
    /// The keyspace events that each database publishes from the start: any of the flags `gxKE`.
    pub keyspace_events: String,
    /// The tokens that are accepted as passwords. If empty, no password is required, and the address must be a
    /// loopback address.
    pub tokens: Vec<AccessToken>,
    /// Whether the server may listen beyond loopback without a token. For trusted networks only.
    pub insecure_plaintext: bool,
    /// The TLS certificate that the server presents, or `None` to serve without TLS.
    pub certificate: Option<Arc<ServerCertificate>>,
    /// The maximum number of clients. The server lowers it to stay within a quarter of the open file limit.
    pub max_clients: usize,
    /// The maximum size of one argument in bytes.
    pub max_argument_bytes: usize,
    /// The maximum size of one command in bytes, as it is sent.
    pub max_command_bytes: usize,
    /// The maximum total size in bytes of the large requests and replies that all connections are buffering.
    pub max_buffer_bytes: usize,
    /// The memory limit that `INFO` and `CONFIG GET` report as `maxmemory`, in bytes.
    pub max_memory_bytes: u64,
}

impl RedisConfig {
    /// Creates a configuration without tokens or TLS, whose size limits admit everything that a tree with `limits`
    /// accepts.
    pub fn new(address: SocketAddr, limits: &Limits) -> Self {
        let max_command_bytes =
            limits.pending_bytes.max(limits.max_record_bytes.saturating_add(COMMAND_OVERHEAD_BYTES));
        Self {
            address,
            databases: Vec::new(),
            keyspace_events: String::new(),
            tokens: Vec::new(),
            insecure_plaintext: false,
            certificate: None,
            max_clients: 10_000,
            max_argument_bytes: limits.max_record_bytes,
            max_command_bytes,
            max_buffer_bytes: BUFFER_BYTES.max(max_command_bytes.saturating_mul(4)),
            max_memory_bytes: limits.memory.most(),
        }
    }
}
