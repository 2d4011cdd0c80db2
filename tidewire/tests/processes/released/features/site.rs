//! [`Site`]: a server of a scenario, with the trees `orders` and `stock`, and the facts that it shows.
#![expect(clippy::disallowed_methods, reason = "sets up files for real processes")]

use std::path::PathBuf;

use serde_json::{Map, Value, json};

use super::Workspace;
use crate::processes::eventually;
use crate::processes::redis_port::client::RespClient;
use crate::processes::server::{Server, free_port};

pub(super) const TREES: [&str; 2] = ["orders", "stock"];
pub(super) const BACKUPS: &str = "[backup]\ndir = 'backups'\n";
const STREAMS: &str = "/v1/trees/orders/streams";

/// A server that runs in a folder of the workspace. Its settings use relative paths, so the folder can be moved.
pub(super) struct Site {
    pub(super) server: Server,
    pub(super) folder: PathBuf,
    /// The sections of the configuration file in addition to the addresses and trees.
    pub(super) settings: String,
    /// The settings of the tree `orders`.
    pub(super) tree_settings: &'static str,
    redis_port: u16,
}

impl Site {
    /// A site that is not started yet. `folder` may already contain its data.
    pub(super) fn new(workspace: &Workspace, id: &'static str, folder: &str, settings: &str) -> Self {
        let (mut server, folder) = (Server::new(id), workspace.path(folder));
        if let Some(clock) = &workspace.clock {
            server.set_environment(clock.environment());
        }
        std::fs::create_dir_all(&folder).expect("created");
        Self { server, folder, settings: settings.to_owned(), tree_settings: "", redis_port: free_port() }
    }

    /// Sites that are all peers of each other, not started yet.
    pub(super) fn mesh<const N: usize>(
        workspace: &Workspace,
        ids: [&'static str; N],
        settings: &str,
    ) -> [Self; N] {
        let mut sites = ids.map(|id| Self::new(workspace, id, id, settings));
        let ports = sites.each_ref().map(|site| (site.id(), site.server.replication_port()));
        for site in &mut sites {
            let own = site.id();
            for (id, port) in ports.iter().filter(|(id, _)| *id != own) {
                site.settings += &format!("[[peers]]\nid = '{id}'\nurl = 'http://127.0.0.1:{port}'\n");
            }
        }
        sites
    }

    pub(super) fn id(&self) -> &'static str {
        self.server.id()
    }

    fn command(&self, args: &[&str]) -> std::process::Command {
        let config = format!(
            "[cluster]\nid = '{}'\ndata_dir = 'data'\n[listen]\nhttp = '127.0.0.1:{}'\nreplication = '127.0.0.1:{}'\n\
             redis = '127.0.0.1:{}'\n[redis]\ndatabases = ['orders']\n\
             [[trees]]\nname = 'orders'\n{}\n[[trees]]\nname = 'stock'\n{}",
            self.id(),
            self.server.http_port(),
            self.server.replication_port(),
            self.redis_port,
            self.tree_settings,
            self.settings
        );
        std::fs::write(self.folder.join("tidewire.toml"), config).expect("written");
        let mut command = self.server.command();
        command.args(args).current_dir(&self.folder);
        command
    }

    /// Starts the server, and waits until it serves its trees.
    pub(super) fn start(&mut self) {
        self.server.start_with(self.command(&["serve", "-c", "tidewire.toml"]));
        eventually(&format!("{} serves its trees", self.id()), 60, || {
            TREES.iter().try_for_each(|tree| self.digest(tree).map(drop))
        });
    }

    /// Stops the server cleanly.
    pub(super) fn stop(&mut self) {
        self.server.terminate();
        assert_eq!(self.server.ended(90).code(), Some(0), "{} did not stop cleanly", self.id());
    }

    /// Runs a command in the site's folder without naming a server. Returns its standard output.
    pub(super) fn run_offline(&self, args: &[&str]) -> String {
        let output = self.command(args).output().expect("the binary starts");
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.server.http_port())
    }

    /// Runs a command against the server. Returns its standard output.
    pub(super) fn run(&self, args: &[&str]) -> String {
        self.run_offline(&[args, &["--url", &self.url()]].concat())
    }

    /// Connects to the Redis port, which serves `orders`.
    pub(super) fn redis(&self) -> RespClient {
        RespClient::connect(self.redis_port)
    }

    pub(super) fn get(&self, path: &str) -> Value {
        let (status, body) = self.server.api().admin("GET", path);
        assert_eq!(status, 200, "{} {path}: {body}", self.id());
        serde_json::from_str(&body).expect("JSON")
    }

    /// Posts JSON, or nothing if `body` is null, and expects success.
    pub(super) fn post(&self, path: &str, body: &Value) -> Value {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (status, reply) = self.server.api().post(path, &[("Content-Type", "application/json")], &body);
        assert_eq!(status, 200, "{} {path}: {reply}", self.id());
        serde_json::from_str(&reply).expect("JSON")
    }

    pub(super) fn put(&self, tree: &str, key: &str, value: &str) {
        self.run(&["put", tree, key, value]);
    }

    pub(super) fn value(&self, tree: &str, key: &str) -> Option<String> {
        self.server.api().on(tree).value(key)
    }

    /// Writes a batch to `orders`.
    pub(super) fn write(&self, operations: &Value) {
        self.post("/v1/trees/orders/batch", &json!({"ops": operations}));
    }

    /// Writes an [`order`] as a batch across trees.
    pub(super) fn place_order(&self, key: &str, quantity: u32) {
        self.post("/v1/batch", &order(key, quantity));
    }

    /// The total quantity of all orders.
    pub(super) fn sold(&self) -> u32 {
        self.value("stock", "sold").expect("a counter").parse().expect("a number")
    }

    /// Appends a line to a stream of `orders`.
    pub(super) fn append(&self, stream: &str, line: &str) {
        self.run(&["streams", "append", stream, &format!("{line}\n"), "--tree", "orders"]);
    }

    /// Returns the lines of a stream that its consumer has not handled yet, and acknowledges them.
    pub(super) fn consume(&self, stream: &str) -> Vec<String> {
        let (name, url) = (format!("{stream}-reader"), self.url());
        let args =
            ["consume", stream, "--as", &name, "--drain", "--tree", "orders", "--url", &url, "--", "cat"];
        self.run_offline(&args).split_whitespace().map(str::to_owned).collect()
    }

    pub(super) fn snapshot(&self) {
        for tree in TREES {
            self.post(&format!("/v1/admin/trees/{tree}/snapshot"), &Value::Null);
        }
    }

    pub(super) fn digest(&self, tree: &str) -> Option<String> {
        self.server.api().on(tree).digest().map(|(digest, _)| digest)
    }

    /// The keys of a tree, with the elements of each merged value.
    fn rows(&self, tree: &str) -> Vec<Value> {
        let row = |entry: &Value| {
            let mut row = select(entry, &["key", "version", "type", "deadline_ms", "value"]);
            if !entry["type"].is_null() {
                let key = entry["key"].as_str().expect("a key");
                row["parts"] = self.get(&format!("/v1/trees/{tree}/elements/{key}?limit=10000"));
            }
            row
        };
        list(&self.get(&format!("/v1/trees/{tree}/keys?limit=10000"))["entries"]).iter().map(row).collect()
    }

    /// Each key of `orders` with its text, or with its elements in one line, such as `name=ada visits=7`.
    pub(super) fn values(&self) -> Value {
        let text = |row: &Value| {
            let fields: &[&str] = match row["type"].as_str() {
                None | Some("counter") => return row["value"].clone(),
                Some("list") => &["value"],
                Some(_) => &["element", "element_base64", "value", "score"],
            };
            let element = |element: &Value| {
                fields.iter().filter_map(|field| element[*field].as_str()).collect::<Vec<_>>().join("=")
            };
            list(&row["parts"]["elements"]).iter().map(element).collect::<Vec<_>>().join(" ").into()
        };
        self.rows("orders").iter().map(|row| (row["key"].as_str().expect("a key"), text(row))).collect()
    }

    /// Each key of `orders` with its deadline, or null.
    pub(super) fn deadlines(&self) -> Value {
        let rows = self.rows("orders");
        rows.iter().map(|row| (row["key"].as_str().expect("a key"), row["deadline_ms"].clone())).collect()
    }

    /// The contents of both trees, and the streams and consumers of `orders`.
    pub(super) fn facts(&self) -> Value {
        let tree = |tree| json!({"rows": self.rows(tree), "digest": self.digest(tree).expect("a digest")});
        let stream = |stream: &Value| {
            let mut facts = select(
                stream,
                &[
                    "path",
                    "home",
                    "content_type",
                    "first",
                    "last",
                    "closed",
                    "next_offset",
                    "key_prefix",
                    "first_key",
                ],
            );
            let path = stream["path"].as_str().expect("a path");
            facts["items"] = self.run(&["streams", "read", path, "--tree", "orders"]).into();
            facts
        };
        let subscriptions = format!("{STREAMS}/__ds/subscriptions");
        let consumer = |consumer: &Value| {
            let id = consumer["id"].as_str().expect("an ID");
            select(
                &self.get(&format!("{subscriptions}/{id}")),
                &["id", "home", "streams", "skipped", "shared"],
            )
        };
        json!({
            "orders": tree("orders"),
            "stock": tree("stock"),
            "streams": list(&self.get(STREAMS)["streams"]).iter().map(stream).collect::<Value>(),
            "consumers": list(&self.get(&subscriptions)["subscriptions"]).iter().map(consumer).collect::<Value>(),
        })
    }

    /// Restores the backup `whole` of this stopped site, and starts a site without peers from it.
    pub(super) fn restore(&self, workspace: &Workspace) -> Self {
        let mut restored = Self::new(workspace, self.id(), "restored", "");
        let backup = self.folder.join("backups/whole").display().to_string();
        restored.run_offline(&["restore", &backup, "--data-dir", "data", "--alone"]);
        for tree in std::fs::read_dir(restored.folder.join("data/trees")).expect("restored").flatten() {
            restored.run_offline(&["dump", &tree.file_name().to_string_lossy(), "-", "--backup", &backup]);
        }
        restored.start();
        restored
    }
}

/// Starts the sites that are not running, and waits until the links between them have caught up.
pub(super) fn connect<const N: usize>(mut sites: [&mut Site; N]) {
    for site in &mut sites {
        if !site.server.runs() {
            site.start();
        }
    }
    let ids = sites.each_ref().map(|site| site.id());
    let has_caught_up = |site: &&mut Site| {
        let mut links = site.server.api().peers().unwrap_or_default();
        links.retain(|link| ids.iter().any(|id| link["id"] == *id));
        !links.is_empty() && links.iter().all(|link| link["state"] == "caught_up")
    };
    eventually("the links catch up", 60, || sites.iter().all(has_caught_up).then_some(()));
}

/// Resumes the paused links between `eu` and `us`, and waits until they have the same contents.
pub(super) fn rejoin(eu: &mut Site, us: &mut Site) {
    eu.run(&["peers", "resume", "us"]);
    us.run(&["peers", "resume", "eu"]);
    eu.run(&["peers", "restart", "us"]);
    connect([&mut *eu, &mut *us]);
    converge(&[eu, us]);
}

/// Waits until the sites have the same contents.
pub(super) fn converge(sites: &[&Site]) {
    let agree = |tree: &&str| {
        let first = sites[0].digest(tree);
        first.is_some() && sites[1..].iter().all(|site| site.digest(tree) == first)
    };
    eventually("the sites converge", 60, || TREES.iter().all(agree).then_some(()));
}

/// A batch across trees that sets a key in `orders`, and adds to the counter `sold` in `stock`.
pub(super) fn order(key: &str, quantity: u32) -> Value {
    json!({"trees": {
        "orders": {"ops": [{"op": "set", "key": key, "value": "placed"}]},
        "stock": {"ops": [{"op": "increment", "key": "sold", "by": quantity}]},
    }})
}

/// The named fields of an object. Those that it lacks are null.
pub(super) fn select(object: &Value, fields: &[&str]) -> Value {
    fields.iter().map(|field| ((*field).to_owned(), object[*field].clone())).collect::<Map<_, _>>().into()
}

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().expect("an array")
}
