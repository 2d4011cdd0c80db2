//! The `playground` command: runs three sites on loopback, each in its own process, until it is interrupted.

use std::io::Write;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use clap::Args;
use rustix::process::{Pid, Signal, kill_process};
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::terminal::CommandFailure;
use tokio::signal::unix::{SignalKind, signal};

use super::address::{DEFAULT_PORT, SiteAddress, SitePort};
use super::init::write_sites;
use super::shell_word;
use super::site_config::SiteTemplate;
use super::site_folder::{PROFILE, config_file};
use crate::client::{Client, Profile, ServerAccess, wait};
use crate::replicas::ReplicaArgs;
use crate::table::Table;
use crate::whole_file::{self, failed};

const NAMES: [&str; 3] = ["eu-west", "us-east", "ap-south"];
const POLL_MS: u64 = 50;
const SUGGESTIONS: &str = "
Write on one site, and read on another:
  tidewire put orders order-17 paid --at eu-west
  tidewire get orders order-17 --at us-east

Cut a link, count on both sides, and restore it. The counts then add up:
  tidewire peers pause us-east --at eu-west
  tidewire increment orders views --at eu-west
  tidewire increment orders views --at us-east
  tidewire peers resume us-east --at eu-west
  tidewire get orders views --at ap-south
";

/// The arguments of `playground`.
#[derive(Debug, Args)]
pub struct PlaygroundArgs {
    /// Keep the sites in this directory, and continue with them next time; by default, they are deleted at the end
    #[arg(long, value_name = "FOLDER")]
    dir: Option<PathBuf>,
    /// The first port to try for new sites. Ports that are in use are skipped
    #[arg(long, default_value_t = DEFAULT_PORT, value_parser = clap::value_parser!(u16).range(1..=65_000))]
    port: u16,
}

pub fn playground(args: &PlaygroundArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(run(args, out))
}

async fn run(args: &PlaygroundArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    // A server takes SIGHUP for a reload, so it would outlive a closed terminal.
    let mut hangup = signal(SignalKind::hangup())?;
    let temporary;
    let folder = if let Some(folder) = &args.dir {
        std::path::absolute(folder)?
    } else {
        temporary = tempfile::TempDir::with_prefix("tidewire-")
            .map_err(|error| failed(&std::env::temp_dir(), &error))?;
        temporary.path().to_owned()
    };
    let is_new = !folder.join(PROFILE).exists();
    let profile = if is_new { create(&folder, args.port)? } else { Profile::read(&folder.join(PROFILE))? };
    let mut sites = RunningSites::start(&profile)?;
    let serving = async {
        // A site from an earlier run may have been left in a state in which it is not ready.
        sites.wait_for(if is_new { "/readyz" } else { "/v1/status" }).await?;
        sites.print_welcome(out)?;
        let fate = if args.dir.is_some() { "stays in" } else { "is then deleted from" };
        writeln!(out, "Press Ctrl-C to stop. The data {fate} {}.", folder.display())?;
        sites.watch(out).await
    };
    tokio::select! {
        biased;
        _ = interrupt.recv() => {}
        _ = terminate.recv() => return Ok(()),
        _ = hangup.recv() => return Ok(()),
        failure = serving => return failure,
    }
    // Ctrl-C has reached the servers too, and a second signal would cut their shutdown short.
    sites.wait_for_exit(2_000);
    Ok(())
}

fn create(folder: &Path, first_port: u16) -> Result<Profile, CommandFailure> {
    let mut ports = (first_port..first_port + 500).step_by(10);
    let mut sites = Vec::new();
    for name in NAMES {
        let mut candidates = ports.by_ref().map(|port| SiteAddress {
            name: name.to_owned(),
            host: "127.0.0.1".to_owned(),
            port,
        });
        sites.push(
            candidates
                .find(has_free_ports)
                .ok_or_else(|| CommandFailure::usage("found no free ports; try another --port"))?,
        );
    }
    let template = SiteTemplate::new(vec![TreeConfig::new("orders")]);
    write_sites(folder, &sites, &SiteTemplate { is_secured: false, has_redis: true, ..template })
}

fn has_free_ports(site: &SiteAddress) -> bool {
    [SitePort::Replication, SitePort::Http, SitePort::Redis]
        .into_iter()
        .all(|port| TcpListener::bind(site.listen(port)).is_ok())
}

/// The server processes, which are stopped when this is dropped.
struct RunningSites<'a> {
    profile: &'a Profile,
    processes: Vec<(SiteAddress, Child)>,
}

impl<'a> RunningSites<'a> {
    fn start(profile: &'a Profile) -> Result<Self, CommandFailure> {
        let mut sites = Self { profile, processes: Vec::new() };
        for entry in &profile.sites {
            // Starting the folder of a real site here would create a second copy of that site.
            let site = SiteAddress::of(entry).filter(|site| site.is_local() && profile.ca.is_none());
            let site =
                site.ok_or_else(|| failed(&profile.file, &"is not a playground; choose another --dir"))?;
            if !has_free_ports(&site) {
                let problem = format!(
                    "port {} or one of the next two is in use; is this playground already running?",
                    site.port
                );
                return Err(CommandFailure::usage(problem));
            }
            let log = log_file(profile, &site);
            #[expect(clippy::disallowed_methods, reason = "the command line has no Disk")]
            let log = std::fs::File::create(&log).map_err(|error| failed(&log, &error))?;
            let mut command = Command::new(std::env::current_exe()?);
            command.args(["serve", "-c"]).arg(config_file(profile, &site.name));
            // An override that is meant for a real server could point all three at its data.
            command.env_clear().envs(
                std::env::vars_os().filter(|(name, _)| !name.to_string_lossy().starts_with("TIDEWIRE__")),
            );
            sites.processes.push((site, command.stdin(Stdio::null()).stderr(log).spawn()?));
        }
        Ok(sites)
    }

    /// Waits until every site answers a request for `path` with success.
    async fn wait_for(&mut self, path: &str) -> Result<(), CommandFailure> {
        for site in &self.profile.sites {
            let access = ServerAccess { url: site.url.clone(), ..ServerAccess::default() };
            let client = Client::with_access(&access, ReplicaArgs::default())?;
            while client.json(path, &[]).is_err() {
                if let Some(site) = self.take_exited() {
                    let log = whole_file::read(&log_file(self.profile, &site))?;
                    let cause = log.lines().next_back().unwrap_or_default();
                    return Err(CommandFailure::server(format!("{} did not start: {cause}", site.name)));
                }
                tokio::time::sleep(Duration::from_millis(POLL_MS)).await;
            }
        }
        Ok(())
    }

    fn print_welcome(&self, out: &mut dyn Write) -> std::io::Result<()> {
        let mut table = Table::new(["SITE", "DASHBOARD", "REDIS", "PROCESS"]);
        for (site, process) in &self.processes {
            let dashboard = format!("http://{}/", site.listen(SitePort::Http));
            let redis = format!("redis-cli -p {}", site.listen(SitePort::Redis).port());
            table.row([site.name.clone(), dashboard, redis, process.id().to_string()]);
        }
        writeln!(
            out,
            "The sites are running on this machine, without TLS or tokens.\n\n{table}\nIn another terminal:"
        )?;
        writeln!(out, "  export TIDEWIRE_PROFILE={}", shell_word(&self.profile.file))?;
        if std::env::args_os().next().is_none_or(|program| program != "tidewire") {
            writeln!(out, "  tidewire() {{ {} \"$@\"; }}", shell_word(&std::env::current_exe()?))?;
        }
        writeln!(out, "{SUGGESTIONS}")
    }

    /// Reports the sites that stop. Killing one is a fair experiment, so the others keep running.
    async fn watch(&mut self, out: &mut dyn Write) -> Result<(), CommandFailure> {
        loop {
            tokio::time::sleep(Duration::from_millis(10 * POLL_MS)).await;
            while let Some(SiteAddress { name, .. }) = self.take_exited() {
                let config = shell_word(&config_file(self.profile, &name));
                writeln!(out, "{name} has stopped. To start it again: tidewire serve -c {config}")?;
            }
        }
    }

    fn take_exited(&mut self) -> Option<SiteAddress> {
        let index =
            self.processes.iter_mut().position(|(_, process)| !matches!(process.try_wait(), Ok(None)))?;
        Some(self.processes.remove(index).0)
    }

    fn wait_for_exit(&mut self, millis: u64) {
        for _ in 0..millis / POLL_MS {
            if self.take_exited().is_none() && !self.processes.is_empty() {
                wait(POLL_MS);
            }
        }
    }
}

impl Drop for RunningSites<'_> {
    fn drop(&mut self) {
        for signal in [Signal::TERM, Signal::KILL] {
            for (_, process) in &self.processes {
                let _exited = kill_process(Pid::from_child(process), signal);
            }
            self.wait_for_exit(10_000);
        }
    }
}

fn log_file(profile: &Profile, site: &SiteAddress) -> PathBuf {
    profile.path(&site.name).join("tidewire.log")
}
