//! [`RedisConnection`]: a blocking RESP2 connection, with the same certificate checks as the other commands.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use redis::{Cmd, FromRedisValue, Parser, Value, cmd, parse_redis_url};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_connectors::dial;
use tidewire_connectors::tls::{ServerCheck, TlsClient};

const DEFAULT_PORT: u16 = 6379;
const CONNECT: Duration = Duration::from_secs(5);
/// How long a server may be silent.
const SILENCE: Duration = Duration::from_secs(60);

/// The parts of a `redis://` URL, and how to verify its server.
#[derive(Default)]
pub(super) struct RedisAddress {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) is_secure: bool,
    pub(super) user: Option<Vec<u8>>,
    pub(super) password: Option<Vec<u8>>,
    pub(super) database: Option<u32>,
    pub(super) ca_file: Option<PathBuf>,
    pub(super) check: ServerCheck,
}

impl RedisAddress {
    /// The error names the `argument` and not the URL, which may contain a password.
    pub(super) fn parse(url: &str, argument: &str) -> Result<Self, CommandFailure> {
        let parsed = parse_redis_url(url).filter(|url| url.query().is_none() && url.fragment().is_none());
        let address = parsed.and_then(|url| {
            let decoded = |text: &str| (!text.is_empty()).then(|| percent_decode_str(text).collect());
            Some(Self {
                host: url.host_str()?.trim_matches(['[', ']']).to_owned(),
                port: url.port().unwrap_or(DEFAULT_PORT),
                is_secure: matches!(url.scheme(), "rediss" | "valkeys"),
                user: decoded(url.username()),
                password: url.password().and_then(decoded),
                database: match url.path().trim_matches('/') {
                    "" => None,
                    number => Some(number.parse().ok()?),
                },
                ..Self::default()
            })
        });
        address.ok_or_else(|| {
            CommandFailure::usage(format!(
                "{argument} is not a valid address; use redis://HOST:PORT or rediss://HOST:PORT, optionally with \
                 /DATABASE, and without a query"
            ))
        })
    }

    fn connect(&self, tls: Option<TlsClient>) -> io::Result<Box<dyn Socket>> {
        let socket = dial::connect_blocking(&self.host, self.port, CONNECT)?;
        socket.set_read_timeout(Some(SILENCE))?;
        socket.set_write_timeout(Some(SILENCE))?;
        Ok(match tls {
            Some(tls) => Box::new(tls.connect_blocking(&self.host, socket)?),
            None => Box::new(socket),
        })
    }
}

trait Socket: Read + Write {}

impl<T: Read + Write> Socket for T {}

/// A reply, or the text of an error reply.
pub(super) type Reply<T> = Result<T, String>;
/// The fields of a reply to `INFO`.
pub(super) type InfoFields = BTreeMap<String, String>;

pub(super) struct RedisConnection {
    /// The host and port, for messages.
    pub(super) name: String,
    socket: Box<dyn Socket>,
    parser: Parser,
    unsent: Vec<u8>,
    database: u32,
}

impl RedisConnection {
    /// Connects and logs in. `password_option` is the option to suggest if the login fails.
    pub(super) fn open(address: &RedisAddress, password_option: &str) -> Result<Self, CommandFailure> {
        let name = format!("{}:{}", address.host, address.port);
        let tls =
            address.is_secure.then(|| TlsClient::checking(address.check, address.ca_file.as_deref(), None));
        let tls = tls.transpose().map_err(|error| CommandFailure::usage(error.to_string()))?;
        let socket = address
            .connect(tls)
            .map_err(|error| CommandFailure::server(format!("cannot connect to {name}: {error}")))?;
        let mut connection = Self { name, socket, parser: Parser::new(), unsent: Vec::new(), database: 0 };
        match &address.password {
            Some(password) => connection.send(cmd("AUTH").arg(&address.user).arg(password)),
            None => connection.send(&cmd("PING")),
        }
        match connection
            .receive::<Value>()
            .map_err(|failure| failure.with("a port with TLS needs rediss://"))?
        {
            // A user who may not send `PING` is logged in all the same.
            Err(error) if !error.starts_with("NOPERM") => Err(CommandFailure::usage(format!(
                "{} refused the login: {error}; check {password_option}",
                connection.name
            ))),
            _ => Ok(connection),
        }
    }

    /// Adds a command to the pipeline that the next [`receive`](Self::receive) sends.
    pub(super) fn send(&mut self, command: &Cmd) {
        self.unsent.extend(command.get_packed_command());
    }

    pub(super) fn unsent_bytes(&self) -> usize {
        self.unsent.len()
    }

    /// Returns the next reply. An error inside an array, as in the reply to `EXEC`, makes the whole reply an error.
    pub(super) fn receive<T: FromRedisValue>(&mut self) -> Result<Reply<T>, CommandFailure> {
        let lost = |error: &dyn std::fmt::Display| {
            CommandFailure::server(format!("the connection to {} failed: {error}", self.name))
        };
        let unsent = std::mem::take(&mut self.unsent);
        self.socket.write_all(&unsent).and_then(|()| self.socket.flush()).map_err(|error| lost(&error))?;
        let value = self.parser.parse_value(&mut self.socket).map_err(|error| lost(&error))?;
        if let Some(error) = error_in(&value) {
            return Ok(Err(error));
        }
        T::from_redis_value(value).map(Ok).map_err(|_| lost(&"a reply has an unexpected form"))
    }

    pub(super) fn try_query<T: FromRedisValue>(&mut self, command: &Cmd) -> Result<Reply<T>, CommandFailure> {
        self.send(command);
        self.receive()
    }

    /// Runs a command that has to succeed.
    pub(super) fn query<T: FromRedisValue>(&mut self, command: &Cmd) -> Result<T, CommandFailure> {
        self.try_query(command)?.map_err(|error| self.failure(&error))
    }

    /// Runs a command that the server may lack or forbid, and returns `None` if it does.
    pub(super) fn query_if_allowed<T: FromRedisValue>(
        &mut self,
        command: &Cmd,
    ) -> Result<Option<T>, CommandFailure> {
        match self.try_query(command)? {
            Err(error) if !error.starts_with("NOPERM") && !error.starts_with("ERR") => {
                Err(self.failure(&error))
            }
            reply => Ok(reply.ok()),
        }
    }

    pub(super) fn failure(&self, error: &str) -> CommandFailure {
        CommandFailure::server(format!("{} replied: {error}", self.name))
    }

    /// Sends `SELECT` only if it is needed, because some services with a single database lack the command.
    pub(super) fn select(&mut self, database: u32) -> Result<(), CommandFailure> {
        if std::mem::replace(&mut self.database, database) == database {
            return Ok(());
        }
        self.query(cmd("SELECT").arg(database))
    }

    /// Returns no fields if `INFO` is not allowed.
    pub(super) fn info(&mut self, section: Option<&str>) -> Result<InfoFields, CommandFailure> {
        let text: Vec<u8> = self.query_if_allowed(cmd("INFO").arg(section))?.unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let fields = text.lines().filter_map(|line| line.split_once(':'));
        Ok(fields.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }
}

/// Returns one number from a field of `INFO` such as `keys=3,expires=0`, or zero if it is missing.
pub(super) fn statistic(field: &str, name: &str) -> u64 {
    field.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')?.parse().ok()).unwrap_or(0)
}

fn error_in(value: &Value) -> Option<String> {
    match value {
        Value::ServerError(error) => {
            Some(format!("{} {}", error.code(), error.details().unwrap_or_default()))
        }
        Value::Array(values) => values.iter().find_map(error_in),
        _ => None,
    }
}
