//! Runs two nodes as real processes, and measures their idle requests, takeovers and handovers.
#![expect(clippy::disallowed_methods, reason = "drives real processes from a plain thread")]

use std::fmt::Display;
use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tidewire_cluster::config::ClusterConfig;
use tidewire_cluster::status::{NodeList, Status};
use tidewire_core::error::{Error, ErrorKind};
use ureq::Agent;

use super::{Plan, RequestTotals, Samples, TREE};

/// The time limit for each step.
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_EVERY: Duration = Duration::from_millis(10);
/// How long the idle site is observed in each round. The owner renews the default lease four times in this period.
const IDLE_TURN: Duration = Duration::from_secs(5);
/// The pause before a change of owner, in which the standby fetches the latest checkpoint.
const SETTLE: Duration = Duration::from_secs(1);

fn failed(what: &str, error: impl Display) -> Error {
    Error::new(ErrorKind::Unavailable, format!("{what}: {error}"))
}

/// A `tidewire serve` process. Dropping it kills the process.
struct NodeProcess {
    name: &'static str,
    url: String,
    config: PathBuf,
    log: PathBuf,
    agent: Agent,
    child: Option<Child>,
}

impl NodeProcess {
    fn new(name: &'static str, dir: &Path, shared: &ClusterConfig) -> Result<Self, Error> {
        let free = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        let address = free.map_err(|error| failed("cannot find a free port", error))?;
        let (mut config, url) = (shared.clone(), format!("http://{address}"));
        (config.cluster.data_dir, config.listen.http) = (dir.join(name), address);
        if let Some(site) = &mut config.site {
            (site.node, site.url) = (name.to_owned(), Some(url.clone()));
        }
        let text =
            toml::Table::try_from(&config).map_err(|error| failed("cannot encode the settings", error))?;
        let path = dir.join(format!("{name}.toml"));
        std::fs::write(&path, text.to_string())
            .map_err(|error| failed("cannot write the settings", error))?;
        let agent = Agent::config_builder().proxy(None).timeout_global(Some(TIMEOUT)).build().into();
        Ok(Self { name, url, log: path.with_extension("log"), config: path, agent, child: None })
    }

    fn start(&mut self) -> Result<(), Error> {
        let spawn = || {
            let mut command = Command::new(std::env::current_exe()?);
            // These would override the settings, and could point the node at a real site.
            for (name, _) in
                std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("TIDEWIRE__"))
            {
                command.env_remove(name);
            }
            command.arg("serve").arg("-c").arg(&self.config);
            command.stdout(Stdio::null()).stderr(File::create(&self.log)?).spawn()
        };
        self.child = Some(spawn().map_err(|error| failed("cannot start a node", error))?);
        self.wait_until("it listens", |node| node.get("/healthz").is_ok())
    }

    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _already_ended = child.kill().and_then(|()| child.wait());
        }
    }

    fn get(&self, path: &str) -> Result<String, Error> {
        let response = self.agent.get(format!("{}{path}", self.url)).call();
        response
            .and_then(|mut response| response.body_mut().read_to_string())
            .map_err(|error| failed(path, error))
    }

    fn wait_until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> Result<(), Error> {
        let began = Instant::now();
        while !holds(self) {
            let has_ended = self.child.as_mut().is_none_or(|child| !matches!(child.try_wait(), Ok(None)));
            if has_ended || began.elapsed() > TIMEOUT {
                let log = std::fs::read_to_string(&self.log).unwrap_or_default();
                let what = format!("node {} failed before {what}; the last line of its log", self.name);
                return Err(failed(&what, log.lines().last().unwrap_or("none")));
            }
            sleep(POLL_EVERY);
        }
        Ok(())
    }

    /// Waits until this node owns the site and has acknowledged a write.
    fn wait_for_write(&mut self) -> Result<(), Error> {
        self.wait_until("it accepts a write", |node| {
            let key = format!("{}/v1/trees/{TREE}/keys/probe", node.url);
            node.get("/readyz?owner").is_ok() && node.agent.put(key).send("written").is_ok()
        })
    }

    /// Waits until this node has downloaded the checkpoint.
    fn wait_for_standby(&mut self) -> Result<(), Error> {
        sleep(SETTLE);
        self.wait_until("it is ready to take over", |node| {
            let list = node
                .get("/v1/admin/nodes")
                .ok()
                .and_then(|text| serde_json::from_str::<NodeList>(&text).ok());
            let mut standbys = list.unwrap_or_default().standbys.into_iter();
            standbys.any(|standby| standby.name == node.name && standby.missing_bytes == 0)
        })
    }

    /// Records a change of owner that `began` and has ended with a write at this node.
    fn record(&self, case: &str, began: Instant, keys: usize, samples: &mut Samples) -> Result<(), Error> {
        samples.add(format!("{case}, {keys} keys"), "s", began.elapsed().as_secs_f64());
        let status: Status = serde_json::from_str(&self.get("/v1/status")?)
            .map_err(|error| failed("cannot parse the status", error))?;
        if status.trees.iter().all(|tree| tree.entries < keys as u64) {
            return Err(Error::new(ErrorKind::Corrupt, format!("keys are missing after a {case}")));
        }
        for phase in status.node.into_iter().flat_map(|node| node.last_takeover) {
            samples.add(format!("{case}, phase {}", phase.name), "s", phase.seconds);
        }
        Ok(())
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

pub(super) fn measure(
    dir: &Path,
    shared: &ClusterConfig,
    plan: Plan,
    samples: &mut Samples,
) -> Result<(), Error> {
    let (mut a, mut b) = (NodeProcess::new("a", dir, shared)?, NodeProcess::new("b", dir, shared)?);
    a.start()?;
    a.wait_for_write()?;
    b.start()?;
    b.wait_for_standby()?;
    for _ in 0..plan.rounds {
        let requests = || Ok::<_, Error>(RequestTotals::parse(&(a.get("/metrics")? + &b.get("/metrics")?)));
        let (before, began) = (requests()?, Instant::now());
        sleep(IDLE_TURN);
        samples.add_requests("idle with a standby", before, requests()?, began.elapsed().as_secs_f64());
    }
    for _ in 0..plan.rounds {
        let began = Instant::now();
        a.kill();
        b.wait_for_write()?;
        b.record("takeover", began, plan.keys, samples)?;
        a.start()?;
        a.wait_for_standby()?;

        let began = Instant::now();
        let request = b.agent.post(format!("{}/v1/admin/nodes/handover?to=a", b.url));
        request.send_empty().map_err(|error| failed("cannot start a handover", error))?;
        a.wait_for_write()?;
        a.record("handover", began, plan.keys, samples)?;
        b.wait_for_standby()?;
    }
    Ok(())
}
