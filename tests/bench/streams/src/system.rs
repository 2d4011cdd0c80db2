//! [`System`]: who is measured, what of this machine they need, and how their servers are started.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use rustix::process::Signal;
use tokio::time::timeout;

use crate::client::Client;
use crate::failure::Outcome;
use crate::ports;
use crate::service::{Launch, Service};

/// Whose clients speak to which server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum System {
    /// Plain puts of Tidewire, each of a new key
    Puts,
    /// SET of Redis, each of a new key
    RedisSet,
    /// Puts to an HTTP server that hands each body to the bare loop
    BarePuts,
    /// Gets of Tidewire, of as many keys as there are streams
    Gets,
    /// GET of Redis, of as many keys
    RedisGet,
    /// Gets from an HTTP server that does nothing but answer
    BareHttp,
    /// Appends to streams of Tidewire
    #[value(name = "tidewire")]
    Streams,
    /// XADD of Redis
    Redis,
    /// NATS JetStream, each stream one of its own
    Jetstream,
    /// NATS JetStream, the streams as subjects of a single one
    #[value(name = "jetstream-subjects")]
    Subjects,
}

/// Where the programs are, and where data may lie.
#[derive(Clone, Debug)]
pub struct Kit {
    pub tidewire: PathBuf,
    pub nats_server: Option<PathBuf>,
    pub dir: PathBuf,
    /// The first of two ports; None: any that are free.
    pub port: Option<u16>,
}

/// A server that runs, on a directory of its own.
pub struct Server {
    service: Service,
    dir: PathBuf,
    pub port: u16,
}

impl System {
    pub fn name(self) -> &'static str {
        match self {
            Self::Puts => "Tidewire, puts",
            Self::RedisSet => "Redis SET",
            Self::Gets => "Tidewire, gets",
            Self::RedisGet => "Redis GET",
            Self::BareHttp => "bare HTTP, gets",
            Self::BarePuts => "bare HTTP, puts",
            Self::Streams => "Tidewire, streams",
            Self::Redis => "Redis Streams",
            Self::Jetstream => "JetStream",
            Self::Subjects => "JetStream, subjects",
        }
    }

    /// Whether it has a turn where there are so many streams: a single subject is a single stream.
    pub fn has(self, streams: u64) -> bool {
        self != Self::Subjects || streams > 1
    }

    /// What is missing to measure it, and how to get it.
    pub fn missing(self, kit: &Kit) -> Option<String> {
        let missing = match self {
            Self::BareHttp | Self::BarePuts => "this program does not know its own path".to_owned(),
            Self::Puts | Self::Gets | Self::Streams => {
                let path = kit.tidewire.display();
                format!(
                    "{path} is not there: cargo build --profile dist at the root of the repository, or --binary PATH"
                )
            }
            Self::Redis | Self::RedisSet | Self::RedisGet => {
                "redis-server is not there: apt-get install redis-server".to_owned()
            }
            Self::Jetstream | Self::Subjects => "nats-server is not there: \
                go install github.com/nats-io/nats-server/v2@latest, or --nats-server PATH"
                .to_owned(),
        };
        self.program(kit).is_none().then_some(missing)
    }

    fn program(self, kit: &Kit) -> Option<PathBuf> {
        let there = |path: &Path| path.is_file().then(|| path.to_owned());
        match self {
            Self::Puts | Self::Gets | Self::Streams => there(&kit.tidewire),
            Self::BareHttp | Self::BarePuts => std::env::current_exe().ok(),
            Self::Redis | Self::RedisSet | Self::RedisGet => on_path("redis-server"),
            Self::Jetstream | Self::Subjects => match &kit.nats_server {
                Some(path) => there(path),
                None => on_path("nats-server"),
            },
        }
    }

    /// Starts its server without any data, and returns when it answers.
    pub async fn start(self, kit: &Kit) -> Outcome<Server> {
        let program = self.program(kit).ok_or("a program is gone")?;
        let ports = match kit.port {
            Some(port) => [port, port + 1],
            None => ports::free::<2>(),
        };
        let dir = kit.dir.join("server");
        std::fs::create_dir_all(&dir)?;
        let (name, arguments) = match self {
            Self::Puts | Self::Gets | Self::Streams => ("tidewire", tidewire(&dir, ports)?),
            Self::BareHttp | Self::BarePuts => ("bare-http", vec![format!("--serve={}", ports[0])]),
            Self::Redis | Self::RedisSet | Self::RedisGet => ("redis-server", redis(&dir, ports[0])),
            Self::Jetstream | Self::Subjects => ("nats-server", nats(&dir, ports[0])?),
        };
        let launch = Launch { name, program: &program, arguments, user: None, directory: &dir };
        let mut service = Service::start(launch)?;
        let port = ports[0];
        service.listens(port).await?;
        if matches!(self, Self::Jetstream | Self::Subjects) {
            // The port is open before JetStream is.
            service.ready(move || self.has_jetstream(port)).await?;
        }
        Ok(Server { service, dir, port })
    }

    async fn has_jetstream(self, port: u16) -> bool {
        let asked = async {
            let mut client = Client::connect(self, port, 0).await?;
            client.ask(b"PUB $JS.API.INFO _INBOX.0 0\r\n\r\n".to_vec()).await
        };
        timeout(Duration::from_millis(500), asked).await.is_ok_and(|answered| answered.is_ok())
    }
}

impl Server {
    /// Stops it and removes its data.
    pub async fn stop(self) -> Outcome<()> {
        self.service.stop(Signal::KILL).await?;
        std::fs::remove_dir_all(&self.dir)?;
        Ok(())
    }
}

fn tidewire(dir: &Path, [http, replication]: [u16; 2]) -> Outcome<Vec<String>> {
    let config = format!(
        "[cluster]\nid = \"bench\"\ndata_dir = \"data\"\n\
         [listen]\nhttp = \"127.0.0.1:{http}\"\nreplication = \"127.0.0.1:{replication}\"\n\
         [[trees]]\nname = \"items\"\n"
    );
    let file = dir.join("tidewire.toml");
    std::fs::write(&file, config)?;
    Ok(vec!["serve".to_owned(), "-c".to_owned(), file.display().to_string()])
}

fn redis(dir: &Path, port: u16) -> Vec<String> {
    let (dir, port) = (dir.display().to_string(), port.to_string());
    let settings = [
        ["--bind", "127.0.0.1"],
        ["--port", &port],
        ["--dir", &dir],
        ["--appendonly", "yes"],
        ["--appendfsync", "always"],
        // No snapshots beside the log.
        ["--save", ""],
    ];
    settings.into_iter().flatten().map(str::to_owned).collect()
}

fn nats(dir: &Path, port: u16) -> Outcome<Vec<String>> {
    let config = format!(
        "listen: \"127.0.0.1:{port}\"\nserver_name: bench\n\
         jetstream {{ store_dir: \"data\"\n max_file_store: 100GB\n sync_interval: always }}\n"
    );
    let file = dir.join("nats.conf");
    std::fs::write(&file, config)?;
    Ok(vec!["-c".to_owned(), file.display().to_string()])
}

fn on_path(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|dir| dir.join(program)).find(|file| file.is_file())
}
