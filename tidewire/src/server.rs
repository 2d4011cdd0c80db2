//! [`Server`], the `tidewire` server extended with custom plugins.

use std::process::ExitCode;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use tidewire_cluster::internal::Types;
use tidewire_connectors::InvalidSettings;
use tidewire_core::sink::Sink;
use tidewire_core::transport::Transport;
use tidewire_core::wal::LogSource;
use tidewire_mailbox::Mailbox;
use tidewire_site::store::Store;
use tidewire_source::Source;

/// A function that creates a component from its settings, such as `MqttSink::new`.
///
/// It is implemented for every `Fn(C) -> Result<T, InvalidSettings>`. The function must only validate the settings, and
/// must not open files or connections, because `config check` also calls it.
pub trait Make<C>: Send + Sync + 'static {
    /// The type of the component.
    type Made;

    /// Validates `settings` and creates the component.
    ///
    /// # Errors
    /// Returns the invalid settings, each with its key and a message.
    fn make(&self, settings: C) -> Result<Self::Made, InvalidSettings>;
}

impl<F, C, T> Make<C> for F
where
    F: Fn(C) -> Result<T, InvalidSettings> + Send + Sync + 'static,
{
    type Made = T;

    fn make(&self, settings: C) -> Result<T, InvalidSettings> {
        self(settings)
    }
}

/// The `tidewire` server and all its commands, extended with your own sinks, sources, transports, mailboxes, log
/// providers and stores.
///
/// # Examples
///
/// ```no_run
/// # use tidewire::plugin::{Batch, Cursor, InvalidSettings, Server, Sink, SinkContext, SinkError, async_trait};
/// # struct MqttSink;
/// # #[async_trait]
/// # impl Sink for MqttSink {
/// #     async fn resume(&mut self, _: &SinkContext) -> Result<Option<Cursor>, SinkError> { todo!() }
/// #     async fn write(&mut self, _: Batch) -> Result<(), SinkError> { todo!() }
/// #     async fn durable(&mut self) -> Result<Cursor, SinkError> { todo!() }
/// #     async fn sync(&mut self) -> Result<Cursor, SinkError> { todo!() }
/// #     async fn close(&mut self) -> Result<(), SinkError> { todo!() }
/// # }
/// #[derive(serde::Deserialize)]
/// struct MqttConfig {
///     broker: String,
/// }
/// # impl MqttSink { fn new(_: MqttConfig) -> Result<Self, InvalidSettings> { Ok(Self) } }
/// # use tidewire::plugin::{DialTarget, Link, LinkError, Listener, Transport};
/// # struct Ship;
/// # #[async_trait]
/// # impl Transport for Ship {
/// #     async fn dial(&self, _: &DialTarget) -> Result<Link, LinkError> { todo!() }
/// #     async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> { todo!() }
/// # }
///
/// #[derive(serde::Deserialize)]
/// struct ShipConfig {
///     berth: String,
/// }
/// # impl Ship { fn new(_: ShipConfig) -> Result<Self, InvalidSettings> { Ok(Self) } }
///
/// fn main() -> std::process::ExitCode {
///     Server::new().sink::<MqttConfig>("mqtt", MqttSink::new).transport("ship", Ship::new).main()
/// }
/// ```
///
/// With this program, `type = "mqtt"` in `[[sinks]]` selects the custom sink, and `transport = "ship"` in `[[peers]]`
/// selects the custom transport. `config check` and `config example` also cover their settings.
#[derive(Default)]
pub struct Server {
    types: Types,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Server")
    }
}

impl Server {
    /// Creates a server with only the built-in types.
    pub fn new() -> Self {
        Self::default()
    }

    /// Registers a sink type, replacing any built-in type with the same name.
    ///
    /// A `[[sinks]]` section selects it with `type = NAME` and contains the fields of `C`.
    #[must_use]
    pub fn sink<C: DeserializeOwned + 'static>(
        mut self,
        name: &'static str,
        make: impl Make<C, Made: Sink + 'static>,
    ) -> Self {
        self.types.add_sink(name, move |settings: C| Ok(Box::new(make.make(settings)?) as Box<dyn Sink>));
        self
    }

    /// Registers a source type, replacing any built-in type with the same name.
    ///
    /// A `[[sources]]` section selects it with `type = NAME` and contains the fields of `C`.
    #[must_use]
    pub fn source<C: DeserializeOwned + 'static>(
        mut self,
        name: &'static str,
        make: impl Make<C, Made: Source>,
    ) -> Self {
        self.types.add_source(name, move |settings: C| Ok(Box::new(make.make(settings)?) as Box<dyn Source>));
        self
    }

    /// Registers a log provider.
    ///
    /// The `[log]` section selects it with `provider = NAME`, and a single tree with `log_provider = NAME`.
    /// `[log.NAME]` contains the fields of `C`.
    #[must_use]
    pub fn log_provider<C: DeserializeOwned + 'static>(
        mut self,
        name: &'static str,
        make: impl Make<C, Made: LogSource>,
    ) -> Self {
        let make = move |settings: C| Ok(Arc::new(make.make(settings)?) as Arc<dyn LogSource>);
        self.types.add_log_type(name, make);
        self
    }

    /// Registers a transport.
    ///
    /// A `[[peers]]` entry selects it with `transport = NAME`, and `[transports.NAME]` contains the fields of `C`.
    /// Other peers use the built-in transport.
    ///
    /// If the transport does not authenticate callers, anyone who can reach it can impersonate a peer that uses it.
    #[must_use]
    pub fn transport<C: DeserializeOwned + 'static>(
        mut self,
        name: &'static str,
        make: impl Make<C, Made: Transport>,
    ) -> Self {
        let make = move |settings: C| Ok(Arc::new(make.make(settings)?) as Arc<dyn Transport>);
        self.types.add_transport(name, make);
        self
    }

    /// Registers a type of store, replacing any built-in type with the same name.
    ///
    /// A `[stores.NAME]` section selects it with the key `type`, and contains the fields of `C`.
    #[must_use]
    pub fn store<C: DeserializeOwned + 'static>(
        mut self,
        name: &'static str,
        make: impl Make<C, Made: Store>,
    ) -> Self {
        let make = move |settings: C| Ok(Arc::new(make.make(settings)?) as Arc<dyn Store>);
        self.types.add_store_type(name, make);
        self
    }

    /// Registers a type of mailbox, replacing any built-in type with the same name.
    ///
    /// The `mailbox` table of a peer selects it with the key `type`. `make` is called once for each direction. `C` must
    /// have a field `address`, which gets the value of `send` or `receive`. Its other fields are keys of that table.
    #[must_use]
    pub fn mailbox<C: DeserializeOwned + 'static>(
        mut self,
        name: &'static str,
        make: impl Make<C, Made: Mailbox>,
    ) -> Self {
        let make = move |settings: C| Ok(Arc::new(make.make(settings)?) as Arc<dyn Mailbox>);
        self.types.add_mailbox_type(name, make);
        self
    }

    /// Parses the process's arguments and runs the command, as the `tidewire` binary does. Returns the exit code.
    pub fn main(self) -> ExitCode {
        crate::cli::main_with(&self.types)
    }
}
