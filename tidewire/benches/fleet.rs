//! Measures one hub with many shops: `cargo test -p tidewire --all-features --bench fleet -- BINARY [SHOPS]`.
//!
//! The hub is `BINARY`, with the folder that `init` writes and a source that collects all shops. The shops share this
//! process and keep their data in memory, but each has its own certificate and its own TLS connection.
#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "measures a real process, and prints the figures"
)]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value;
use tidewire::Cluster;
use tidewire::plugin::testing::{MemDisk, MemMeta};
use tokio::time::sleep;

/// The number of shops that `invite` writes at the beginning. The others are copies of the first.
const INVITED: usize = 20;
/// The number of shops that open together. They share this process, whose handshakes would time out if all did.
const WAVE: usize = 50;
const IDLE: Duration = Duration::from_secs(30);
/// The time limit of each step.
const PATIENCE: Duration = Duration::from_mins(10);
/// Linux counts processor time in these units for every program.
const TICKS_PER_SECOND: f64 = 100.0;

fn name(shop: usize) -> String {
    format!("shop-{shop:04}")
}

fn read(file: impl AsRef<Path>) -> String {
    fs::read_to_string(file).expect("the file is readable")
}

fn append(file: &Path, text: &str) {
    fs::write(file, read(file) + text).expect("the file is writable");
}

/// Returns the time until `condition` holds.
async fn time_until(what: &str, pause_ms: u64, mut condition: impl FnMut() -> bool) -> Duration {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < PATIENCE, "timed out waiting for {what}");
        sleep(Duration::from_millis(pause_ms)).await;
    }
    began.elapsed()
}

struct Hub {
    binary: PathBuf,
    folder: PathBuf,
    port: u16,
    process: Option<Child>,
}

impl Drop for Hub {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Hub {
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(line.split(' ')).current_dir(&self.folder).env("TIDEWIRE_PROFILE", "profile.toml");
        command
    }

    fn run(&self, line: &str) -> String {
        let output = self.command(line).output().expect("the binary starts");
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Returns the body of a successful response.
    fn get(&self, path: &str) -> Option<Vec<u8>> {
        let token = format!("Authorization: Bearer {}", read(self.folder.join("hub/admin.token")).trim());
        let url = format!("https://127.0.0.1:{}{path}", self.port + 1);
        let mut curl = Command::new("curl");
        let output = curl
            .args(["-fs", "-m", "60", "-H", &token, &url, "--cacert"])
            .arg(self.folder.join("hub/ca.crt"));
        let output = output.output().expect("curl is installed");
        output.status.success().then_some(output.stdout)
    }

    fn summary(&self) -> Value {
        let status = self.get("/v1/status?recent=true&edges=0").unwrap_or_default();
        serde_json::from_slice(&status).unwrap_or_default()
    }

    fn connected(&self) -> usize {
        self.summary()["edge_summary"]["states"]["connected"].as_u64().unwrap_or_default() as usize
    }

    async fn start(&mut self) {
        let log =
            fs::File::options().create(true).append(true).open(self.folder.join("hub.log")).expect("a log");
        let mut serve = self.command("serve -c hub/tidewire.toml");
        self.process = Some(serve.stdout(Stdio::null()).stderr(log).spawn().expect("the binary starts"));
        time_until("the hub", 100, || self.get("/v1/trees/catalogue/saturation").is_some()).await;
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _gone = process.kill().and_then(|()| process.wait());
        }
    }

    fn process_file(&self, file: &str) -> String {
        read(format!("/proc/{}/{file}", self.process.as_ref().expect("it runs").id()))
    }

    fn processor_seconds(&self) -> f64 {
        let ticks =
            self.process_file("stat").split(' ').skip(13).take(2).flat_map(str::parse::<f64>).sum::<f64>();
        ticks / TICKS_PER_SECOND
    }

    fn resident_mebibytes(&self) -> u64 {
        let status = self.process_file("status");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("Linux reports it");
        line.trim_end_matches("kB").trim().parse::<u64>().expect("a number") / 1024
    }

    fn invite(&self, shop: usize) -> Duration {
        let began = Instant::now();
        self.run(&format!("invite {}=127.0.0.2 --edge --read catalogue", name(shop)));
        began.elapsed()
    }

    /// Adds copies of the first shop to the operator's folder, and makes the hub start from that folder afresh.
    fn copy_shops(&mut self, shops: std::ops::Range<usize>) {
        self.kill();
        fs::remove_dir_all(self.folder.join("hub/data")).expect("removed");
        for mark in fs::read_dir(self.folder.join("hub")).expect("a folder").flatten() {
            if fs::read_to_string(mark.path()).is_ok_and(|text| text.contains("has run with peers")) {
                fs::remove_file(mark.path()).expect("removed");
            }
        }
        let first = name(0);
        for list in ["profile.toml", "hub/members.toml"].map(|file| self.folder.join(file)) {
            let text = read(&list);
            let sections: String =
                text.split("\n[[").filter(|it| it.contains(&first)).flat_map(|it| ["\n[[", it]).collect();
            append(
                &list,
                &shops.clone().map(|shop| sections.replace(&first, &name(shop))).collect::<String>(),
            );
        }
        for shop in shops.map(name) {
            self.run(&format!("certificates issue authority {shop}"));
            fs::create_dir(self.folder.join(&shop)).expect("created");
            for file in fs::read_dir(self.folder.join(&first)).expect("a folder").flatten() {
                let copy = file.file_name().to_string_lossy().replace(&first, &shop);
                let source = if copy.starts_with(&shop) {
                    self.folder.join("authority").join(&copy)
                } else {
                    file.path()
                };
                fs::write(self.folder.join(&shop).join(copy), read(source).replace(&first, &shop))
                    .expect("written");
            }
        }
    }
}

async fn open_shop(folder: &Path) -> Cluster {
    let config = tidewire::config::load(&folder.join("tidewire.toml")).expect("a valid file");
    let builder = Cluster::builder(config).disk(Arc::new(MemDisk::new())).meta(Arc::new(MemMeta::new()));
    builder.simulated(Duration::from_millis(1)).open().await.expect("the shop opens")
}

async fn measure_work(hub: &Hub, shops: &[Cluster]) {
    let (began, before) = (Instant::now(), hub.processor_seconds());
    sleep(IDLE).await;
    let share = (hub.processor_seconds() - before) / began.elapsed().as_secs_f64();
    println!("idle: {:.1}% of a core, {} MiB", share * 100.0, hub.resident_mebibytes());

    let began = Instant::now();
    hub.run("put catalogue coffee 3.20");
    let has_price = |shop: &Cluster| shop.find_tree("catalogue").is_some_and(|tree| tree.size().entries > 0);
    time_until("the price", 20, || shops.iter().all(has_price)).await;
    println!("a price is in every shop after {:.2?}", began.elapsed());

    let began = Instant::now();
    for shop in shops {
        shop.find_tree(shop.id().as_str()).expect("its tree").put("sale-1", "coffee").await.expect("a sale");
    }
    time_until("the sales", 500, || hub.run("scan sales").matches("/sale-1").count() == shops.len()).await;
    println!("a sale of every shop is collected after {:.2?}", began.elapsed());

    for path in ["/v1/status?recent=true&edges=20", "/v1/status", "/metrics"] {
        let (began, bytes) = (Instant::now(), hub.get(path).expect(path).len());
        println!("{path}: {} kB in {:.2?}", bytes / 1_000, began.elapsed());
    }
    assert_eq!(hub.summary()["problems"], serde_json::json!([]));
}

async fn measure(mut hub: Hub, count: usize) {
    hub.run(&format!("init . hub=127.0.0.1:{} --tree catalogue --tree sales", hub.port));
    let source = "\n[[sources]]\nname = \"collect\"\ntype = \"trees\"\ntree = \"sales\"\nfrom = \"shop-*\"\n";
    append(&hub.folder.join("hub/tidewire.toml"), source);
    hub.start().await;
    let early = (0..INVITED).map(|shop| hub.invite(shop)).collect::<Vec<_>>()[INVITED - 1];
    hub.copy_shops(INVITED..count - 1);
    hub.start().await;
    println!("first start with {} shops: {:.1} s of processor time", count - 1, hub.processor_seconds());

    let mut shops = Vec::new();
    for shop in 0..count {
        if shop == count - 1 {
            let last = hub.invite(shop);
            println!(
                "invitation {count}: {last:.2?}, {:.1} times the {INVITED}th",
                last.div_duration_f64(early)
            );
        }
        shops.push(open_shop(&hub.folder.join(name(shop))).await);
        if shops.len() % WAVE == 0 || shops.len() == count {
            time_until("the shops", 500, || hub.connected() == shops.len()).await;
        }
    }
    sleep(IDLE / 2).await;
    measure_work(&hub, &shops).await;

    hub.kill();
    hub.start().await;
    println!("restart: {:.1} s of processor time", hub.processor_seconds());
}

fn main() {
    let mut arguments = std::env::args().skip(1).filter(|argument| !argument.starts_with('-'));
    let binary = arguments.next().map_or_else(|| env!("CARGO_BIN_EXE_tidewire").into(), PathBuf::from);
    let count: usize = arguments.next().map_or(1_000, |count| count.parse().expect("a number of shops"));
    assert!(count > INVITED, "there must be more than {INVITED} shops");
    let folder = tempfile::tempdir().expect("a directory");
    let is_free =
        |port: &u16| (0..3).all(|next| std::net::TcpListener::bind(("127.0.0.1", port + next)).is_ok());
    let port = (21_000..22_000).step_by(10).find(is_free).expect("a free port");
    let hub = Hub {
        binary: binary.canonicalize().expect("the binary exists"),
        folder: folder.path().into(),
        port,
        process: None,
    };
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(measure(hub, count));
    runtime.shutdown_background();
}
