//! The `init` command: writes the configuration, certificates and tokens of several sites, without a server.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;
use tidewire_cluster::config::{Peer, TreeConfig};
use tidewire_cluster::internal::Members;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::id::TreeName;

use super::address::{SiteAddress, SitePort};
use super::site_config::SiteTemplate;
use super::site_folder::{self, APP_TOKEN, AUTHORITY, PROFILE};
use super::{member_files, shell_word};
use crate::certificates;
use crate::client::Profile;
use crate::table::{Table, counted};

/// The arguments of `init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    /// The directory to write to, which must be empty or missing
    folder: PathBuf,
    /// Each site and its machine. Peers connect to PORT (7400 by default), HTTPS clients to the next port, and Redis
    /// clients to the one after that
    #[arg(required = true, value_name = "NAME=HOST[:PORT]")]
    sites: Vec<SiteAddress>,
    /// A tree that every site has; may be repeated. The first one also holds the streams
    #[arg(long = "tree", value_name = "TREE")]
    trees: Vec<String>,
    /// Give a tree a home, the only site that accepts its writes, as job queues and locks need; may be repeated
    #[arg(long = "home", value_name = "TREE=SITE")]
    homes: Vec<String>,
    /// Let each site decide a tree's Redis commands such as SET NX for itself, which suits caches; may be repeated
    #[arg(long, value_name = "TREE")]
    local_conditions: Vec<String>,
    /// Open a Redis port on every site. The trees are its databases, in the order of --tree
    #[arg(long, requires = "trees")]
    redis: bool,
}

pub fn init(args: &InitArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    if args.folder.to_str().is_some_and(|folder| folder.parse::<SiteAddress>().is_ok()) {
        return Err(CommandFailure::usage(
            "name a folder before the sites: tidewire init FOLDER NAME=HOST...",
        ));
    }
    let template = SiteTemplate { has_redis: args.redis, ..SiteTemplate::new(trees(args)?) };
    let profile = write_sites(&args.folder, &args.sites, &template)?;
    writeln!(out, "Wrote {} to {}.\n", counted(args.sites.len() as u64, "site"), args.folder.display())?;
    let mut table = Table::new(["SITE", "PEERS CONNECT TO", "API AND DASHBOARD", "REDIS"]);
    for (site, entry) in args.sites.iter().zip(&profile.sites) {
        let redis = format!("rediss://{}:{}", site.url_host(), site.listen(SitePort::Redis).port());
        let redis = if args.redis { redis } else { "-".to_owned() };
        table.row([site.name.clone(), entry.replication.clone(), entry.url.clone(), redis]);
    }
    writeln!(out, "{table}\nStart each site:")?;
    args.sites.iter().try_for_each(|site| site_folder::print_start(&profile, site, out))?;
    site_folder::print_service(out)?;
    print_dashboards(&profile, out)?;
    writeln!(out, "\nThen, on this machine:")?;
    writeln!(out, "  export TIDEWIRE_PROFILE={}", shell_word(&std::path::absolute(&profile.file)?))?;
    if args.trees.is_empty() {
        writeln!(out, "  tidewire trees create NAME --all")?;
    }
    writeln!(
        out,
        "  tidewire status --all\n\nApplications need {} and {}.\nKeep the rest of {} private, and back it up: \
         it has the admin tokens and the key that signs certificates.",
        profile.path(APP_TOKEN).display(),
        profile.path(AUTHORITY).join("ca.crt").display(),
        args.folder.display()
    )?;
    if args.redis {
        print_undecided_trees(&template.created_trees, out)?;
    }
    Ok(())
}

fn print_dashboards(profile: &Profile, out: &mut dyn Write) -> std::io::Result<()> {
    writeln!(out, "\nOpen a site's dashboard in a browser, and sign in with the token in its file:")?;
    for site in &profile.sites {
        if let Some(token) = &site.token_file {
            writeln!(out, "  {}/  {}", site.url, profile.path(token).display())?;
        }
    }
    let authority = profile.path(AUTHORITY).join("ca.crt");
    writeln!(out, "The browser warns about the certificate until you import {}.", authority.display())
}

/// Explains the choice for trees that will refuse locks and pops. It is the operator's, because a home cannot be removed.
fn print_undecided_trees(trees: &[TreeConfig], out: &mut dyn Write) -> std::io::Result<()> {
    let undecided = trees.iter().filter(|tree| tree.home.is_none() && tree.local_conditions.is_none());
    let names: Vec<&str> = undecided.map(|tree| tree.name.as_str()).collect();
    if names.is_empty() {
        return Ok(());
    }
    writeln!(
        out,
        "\nWith several sites, Redis commands that decide (SET NX, pops, WATCH, scripts that write) are refused in: {}\n\
         If an application needs them, choose a setting for its tree once the sites run:\n  \
         tidewire trees set TREE home=SITE --all              # queues and locks; cannot be removed (init --home)\n  \
         tidewire trees set TREE local_conditions=true --all  # caches (init --local-conditions)",
        names.join(", ")
    )
}

fn trees(args: &InitArgs) -> Result<Vec<TreeConfig>, CommandFailure> {
    for name in &args.trees {
        TreeName::new(name)?;
    }
    let mut trees: Vec<TreeConfig> = args.trees.iter().map(TreeConfig::new).collect();
    for home in &args.homes {
        let invalid = |problem: &str| CommandFailure::usage(format!("--home {home}: {problem}"));
        let (name, site) = home.split_once('=').ok_or_else(|| invalid("expected TREE=SITE"))?;
        let tree = trees.iter_mut().find(|tree| tree.name == name);
        let tree = tree.ok_or_else(|| invalid(&format!("there is no such tree; add --tree {name}")))?;
        if !args.sites.iter().any(|known| known.name == site) {
            return Err(invalid(&format!("{site} is not one of the sites")));
        }
        if tree.home.replace(site.to_owned()).is_some() {
            return Err(invalid("a tree can have only one home"));
        }
    }
    for name in &args.local_conditions {
        let invalid = |problem: &str| CommandFailure::usage(format!("--local-conditions {name}: {problem}"));
        let tree = trees.iter_mut().find(|tree| tree.name == *name);
        let tree = tree.ok_or_else(|| invalid(&format!("there is no such tree; add --tree {name}")))?;
        if tree.home.is_some() {
            return Err(invalid("the tree also has --home, where one site decides; choose one of the two"));
        }
        tree.local_conditions = Some(true);
    }
    Ok(trees)
}

/// Writes the profile and the folder of each site. Nothing is written unless all arguments are valid.
pub(super) fn write_sites(
    folder: &Path,
    sites: &[SiteAddress],
    template: &SiteTemplate,
) -> Result<Profile, CommandFailure> {
    for (index, site) in sites.iter().enumerate() {
        sites[..index].iter().try_for_each(|earlier| site.check_against(earlier))?;
    }
    let profile = Profile {
        file: folder.join(PROFILE),
        ca: template.is_secured.then(|| Path::new(AUTHORITY).join("ca.crt")),
        sites: sites.iter().map(|site| site.profile_entry(template.is_secured)).collect(),
    };
    let peers: Vec<Peer> =
        profile.sites.iter().map(|site| Peer::new(&site.name, &site.replication)).collect();
    let configs = sites.iter().map(|site| template.render(site, &peers)).collect::<Result<Vec<_>, _>>()?;
    site_folder::check_empty(folder)?;
    if let Some(authority) = profile.authority() {
        certificates::init(&authority, &mut std::io::sink())?;
        site_folder::create_token(&profile.path(APP_TOKEN))?;
    }
    let members = Members { trees: template.created_trees.clone(), ..Members::default() };
    for (site, config) in sites.iter().zip(configs) {
        member_files::write(&profile, &site.name, &members)?;
        site_folder::write(&profile, site, &config)?;
    }
    profile.save()?;
    Ok(profile)
}
