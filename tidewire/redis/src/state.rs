//! [`ServerState`]: what all connections of a Redis server share.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use tidewire_cluster::Cluster;
use tidewire_cluster::frontend::accepted_tokens::AcceptedTokens;
use tidewire_cluster::frontend::client_links::ClientLinks;
use tidewire_core::id::TreeName;
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::Tree;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::commands::{ClientRegistry, KeyLookups, SlowLog};
use super::config::RedisConfig;
use super::data::{CursorTag, PopQueues, WatchRegistry};
use super::error::CommandError;
use super::home::HomeContacts;
use super::memory::MemoryBudget;
use super::metrics::RedisMetrics;
use super::protocol::RequestLimits;
use super::pubsub::Broker;
use super::pubsub::events::{self, EventSetting};

/// The parts that exist only once the trees are open.
pub(crate) struct OpenSite {
    pub(crate) site: Arc<Cluster>,
    pub(crate) tasks: Tasks,
    pub(crate) metrics: RedisMetrics,
}

/// The state that all connections share.
pub(crate) struct ServerState {
    /// Has the bound address and the effective `max_clients`.
    pub(crate) config: RedisConfig,
    pub(crate) limits: RequestLimits,
    /// Starts as `config.tokens`, and follows reloads.
    pub(crate) tokens: Arc<AcceptedTokens>,
    pub(crate) open: OnceLock<OpenSite>,
    pub(crate) memory: Arc<MemoryBudget>,
    /// One permit for each client that may authenticate and stay.
    pub(crate) seats: Arc<Semaphore>,
    pub(crate) connections: Arc<AtomicU64>,
    pub(crate) blocked_clients: AtomicU64,
    pub(crate) clients: Arc<ClientRegistry>,
    pub(crate) key_lookups: KeyLookups,
    pub(crate) slow_log: SlowLog,
    pub(crate) pop_queues: Arc<PopQueues>,
    pub(crate) watches: WatchRegistry,
    pub(crate) broker: Arc<Broker>,
    pub(crate) homes: HomeContacts,
    /// These two have an item for each database.
    pub(crate) events: Vec<EventSetting>,
    pub(crate) has_logged_condition: Vec<AtomicBool>,
    pub(crate) cursor_tag: CursorTag,
    #[cfg(feature = "lua")]
    pub(crate) scripts: super::scripts::Scripts,
    /// The number of connections so far, which is also the last client ID.
    pub(crate) accepted: AtomicU64,
    pub(crate) has_logged_web_request: AtomicBool,
    pub(crate) started: Instant,
}

impl ServerState {
    /// Returns the memory limit to report. The site's own limit follows reloads.
    pub(crate) fn memory_limit(&self) -> u64 {
        self.open.get().map_or(self.config.max_memory_bytes, |open| open.site.memory_limit())
    }

    pub(crate) fn new(config: RedisConfig) -> Self {
        let databases = config.databases.len().max(1);
        Self {
            limits: RequestLimits::new(config.max_argument_bytes, config.max_command_bytes),
            tokens: Arc::new(AcceptedTokens::new(&config.tokens)),
            open: OnceLock::new(),
            memory: MemoryBudget::new(config.max_buffer_bytes),
            seats: Arc::new(Semaphore::new(config.max_clients)),
            connections: Arc::default(),
            blocked_clients: AtomicU64::new(0),
            clients: Arc::default(),
            key_lookups: KeyLookups::default(),
            slow_log: SlowLog::default(),
            pop_queues: Arc::default(),
            watches: WatchRegistry::default(),
            broker: Broker::new(databases, config.max_buffer_bytes),
            events: (0..databases).map(|_| EventSetting::default()).collect(),
            homes: HomeContacts::default(),
            has_logged_condition: (0..databases).map(|_| AtomicBool::new(false)).collect(),
            cursor_tag: CursorTag::random(),
            #[cfg(feature = "lua")]
            scripts: super::scripts::Scripts::default(),
            accepted: AtomicU64::new(0),
            has_logged_web_request: AtomicBool::new(false),
            started: Instant::now(),
            config,
        }
    }

    /// Starts serving the trees of a site, to its own clients and to those that its peers pass on.
    pub(crate) fn attach(self: &Arc<Self>, site: Arc<Cluster>, tasks: &Tasks) {
        site.watch_redis(self.config.address, self.connections.clone(), self.config.certificate.clone());
        self.open.get_or_init(|| OpenSite {
            metrics: RedisMetrics::new(site.metrics()),
            site: site.clone(),
            tasks: tasks.clone(),
        });
        events::apply_configured(self);
        site.register(Arc::<Self>::downgrade(self));
    }

    pub(crate) fn requires_password(&self) -> bool {
        !self.config.tokens.is_empty()
    }

    /// Returns the site, or `LOADING` while its trees are being opened.
    pub(crate) fn site(&self) -> Result<&Arc<Cluster>, CommandError> {
        self.open.get().map(|open| &open.site).ok_or(CommandError::LOADING)
    }

    pub(crate) fn database_count(&self) -> usize {
        self.config.databases.len().max(1)
    }

    /// Checks the number of a database that a client has named.
    pub(crate) fn parse_database(&self, number: i64) -> Result<usize, CommandError> {
        let number = i32::try_from(number).map_err(|_| {
            CommandError::new("value is out of range, value must between -2147483648 and 2147483647")
        })?;
        let database = usize::try_from(number).ok().filter(|database| *database < self.database_count());
        database.ok_or(CommandError::fixed("ERR DB index is out of range; add a tree to redis.databases"))
    }

    pub(crate) fn database_of(&self, name: &TreeName) -> Option<usize> {
        if self.config.databases.is_empty() {
            return self.find_tree(0).is_ok_and(|tree| tree.identity().tree == *name).then_some(0);
        }
        self.config.databases.iter().position(|database| database == name.as_str())
    }

    /// Returns the tree that a database is at present. Trees can be deleted and created while the server runs.
    pub(crate) fn find_tree(&self, database: usize) -> Result<Tree, CommandError> {
        let site = self.site()?;
        if let Some(name) = self.config.databases.get(database) {
            return site.find_tree(name).ok_or_else(|| {
                if let Some(damage) = site.damaged_trees().remove(name) {
                    return damage.into();
                }
                CommandError::new(format_args!(
                    "database {database} is the tree {name}, which does not exist; create it with `tidewire trees \
                     create {name}`"
                ))
            });
        }
        match site.trees().as_slice() {
            [tree] if site.damaged_trees().is_empty() => Ok(tree.clone()),
            [] => Err(CommandError::new("there is no tree; create one with `tidewire trees create NAME`")),
            _ => Err(CommandError::new(
                "cannot tell which tree is database 0; set redis.databases and restart",
            )),
        }
    }
}

/// Adds one to a count for as long as it exists.
pub(crate) struct Counted<'a>(&'a AtomicU64);

impl<'a> Counted<'a> {
    pub(crate) fn new(count: &'a AtomicU64) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
