//! `tokens rotate`, which replaces a token throughout the operator's folder, and the check of tokens in `doctor`.
//!
//! Each token has an original, and a copy in the folder of every site that accepts it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use tidewire_cluster::terminal::CommandFailure;

use super::findings::Finding;
use super::member_files::MemberFiles;
use super::site_folder::{ADMIN_TOKEN, APP_TOKEN, TOKENS, application_tokens, config_file, random_token};
use super::survey::{SiteReport, Survey};
use super::{refusal, shell_word};
use crate::client::{Profile, ProfileSite};
use crate::table::Table;
use crate::whole_file::{self, SECRET};

/// The commands about access tokens.
#[derive(Debug, Subcommand)]
pub enum TokensCommand {
    /// Replace a token in the profile's folder; then copy it to each site, and send SIGHUP
    Rotate(RotateArgs),
}

/// The arguments of `tokens rotate`.
#[derive(Debug, Args)]
pub struct RotateArgs {
    /// The token, named like its file in a site's folder: app, admin, or read for an edge site
    name: String,
    /// The site whose own token it is; by default, all sites except edge sites
    #[arg(long, value_name = "SITE")]
    at: Option<String>,
    /// Keep the old token valid until --finish, so that clients have time to switch
    #[arg(long)]
    overlap: bool,
    /// End an overlap: keep the newest token, and revoke the others
    #[arg(long, conflicts_with = "overlap")]
    finish: bool,
}

/// A token that a site accepts.
struct SiteToken<'a> {
    site: &'a ProfileSite,
    original: PathBuf,
    /// The name of the file in the site's folder.
    name: String,
    /// The path of that file, unless the folder was moved to the site's machine.
    copy: Option<PathBuf>,
}

/// Returns the tokens of the sites that `init` or `invite` has written. Retired sites count, because they may return.
fn site_tokens(profile: &Profile) -> Vec<SiteToken<'_>> {
    let entries = profile.path(".").read_dir().into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let is_custom = |name: &String| name.ends_with(".token") && name != APP_TOKEN && name != ADMIN_TOKEN;
    let (custom, mut tokens): (BTreeSet<String>, _) = (names.filter(is_custom).collect(), Vec::new());
    for site in profile.sites.iter().filter(|_| profile.path(APP_TOKEN).exists()) {
        let (folder, admin) = (profile.path(&site.name), format!("{TOKENS}/{}.token", site.name));
        if site.token_file.as_deref() != Some(Path::new(&admin)) {
            continue;
        }
        let mut originals: Vec<(PathBuf, &str)> = application_tokens(profile, &site.name);
        originals.push((profile.path(admin), ADMIN_TOKEN));
        let copied = custom.iter().filter(|name| !site.edge && folder.join(name).exists());
        originals.extend(copied.map(|name| (profile.path(name), name.as_str())));
        for (original, name) in originals {
            let has_folder = folder.join(name).exists() || config_file(profile, &site.name).exists();
            tokens.push(SiteToken {
                site,
                original,
                name: name.to_owned(),
                copy: has_folder.then(|| folder.join(name)),
            });
        }
    }
    tokens
}

/// Reads the secrets of a token, of which the last is the newest.
fn secrets(file: &Path) -> Result<Vec<String>, CommandFailure> {
    let text = whole_file::read(file)?;
    Ok(text.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect())
}

pub fn tokens(
    TokensCommand::Rotate(args): &TokensCommand,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let (profile, _lock) = Profile::required_by("tokens rotate")?.locked()?;
    let at = args.at.as_ref().map(|name| profile.site(name)).transpose()?;
    let (all, file) = (site_tokens(&profile), format!("{}.token", args.name));
    let candidates = || all.iter().filter(|token| at.map_or(!token.site.edge, |site| site == token.site));
    let mut texts = BTreeMap::new();
    for SiteToken { original, .. } in candidates().filter(|token| token.name == file) {
        texts.insert(original, rotated(original, args)?);
    }
    if texts.is_empty() {
        let names: BTreeSet<&str> =
            candidates().filter_map(|token| token.name.strip_suffix(".token")).collect();
        return Err(CommandFailure::usage(if names.is_empty() {
            "the profile's folder has no tokens; run the command where `tidewire init` wrote its files"
                .to_owned()
        } else {
            format!("there is no token {:?}; allowed: {}", args.name, Vec::from_iter(names).join(", "))
        }));
    }
    let affected = || all.iter().filter(|token| texts.contains_key(&token.original));
    if let Some(other) = affected().find(|token| at.is_some_and(|site| site != token.site)) {
        return Err(refusal(&format!("{} has the same token; leave out --at", other.site.name)));
    }
    // The originals come first, so that `doctor` finds the copies that an interrupted command has left.
    texts.iter().try_for_each(|(original, text)| whole_file::write(original, text, SECRET))?;
    let mut table = Table::new(["SITE", "COPY", "TO ITS FILE"]);
    for SiteToken { site, original, name, copy } in affected() {
        copy.iter().try_for_each(|copy| whole_file::write(copy, &texts[original], SECRET))?;
        if !site.retired {
            table.row([site.name.clone(), shell_word(copy.as_ref().unwrap_or(original)), name.clone()]);
        }
    }
    let result = match args {
        RotateArgs { overlap: true, .. } => "Added a new token as the last line of",
        RotateArgs { finish: true, .. } => "Kept only the newest token in",
        _ => "Replaced the token in",
    };
    texts.keys().try_for_each(|original| writeln!(out, "{result} {}.", original.display()))?;
    writeln!(
        out,
        "\n{table}\nCopy each file to its site and send SIGHUP. `tidewire doctor` finds a site that has missed it."
    )?;
    if args.overlap {
        writeln!(
            out,
            "Then give the clients the new token, and repeat this command with --finish in place of --overlap."
        )?;
    }
    Ok(())
}

/// Returns the next contents of an original.
fn rotated(original: &Path, args: &RotateArgs) -> Result<String, CommandFailure> {
    let mut lines = if args.overlap || args.finish { secrets(original)? } else { Vec::new() };
    if args.finish {
        lines = vec![lines.pop().ok_or_else(|| whole_file::failed(original, &"has no token"))?];
    } else if lines.len() > 1 {
        // --finish would revoke the second token, which the clients may just have received.
        return Err(whole_file::failed(original, &"already has an overlap; end it with --finish first"));
    } else {
        lines.push(random_token(original)?);
    }
    Ok(lines.join("\n") + "\n")
}

/// Finds the copies and the sites that differ from an original.
pub(super) fn check(files: &MemberFiles, survey: &Survey) -> Vec<Finding> {
    let mut findings = Vec::new();
    for SiteToken { site, original, name, copy } in site_tokens(&files.profile) {
        let is_used = files.sites[&site.name].config.as_ref().is_none_or(|config| {
            let mut used = config.tokens.iter().map(|token| &token.file).chain(&config.listen.token_file);
            used.any(|file| file.ends_with(&name))
        });
        let read = |file: &Path| secrets(file).ok().map(BTreeSet::from_iter);
        let Some(wanted) = read(&original).filter(|_| is_used && !site.retired) else { continue };
        let source = shell_word(&original);
        if let Some(copy) = copy.filter(|copy| read(copy).as_ref() != Some(&wanted)) {
            let problem = format!("would rejoin with {}, which differs from {source}", copy.display());
            let fix = format!(
                "cp -p {source} {}    # or the reverse, if the copy is the newer one",
                shell_word(&copy)
            );
            findings.push(Finding::new("token", site, &problem, fix));
        }
        if let Some(problem) = survey.report(&site.name).and_then(|report| mismatch(report, &wanted)) {
            let fix = format!(
                "unless this folder is outdated, copy {source} to the site's {name}, and send SIGHUP"
            );
            findings.push(Finding::new("token", site, &format!("{problem} {source}"), fix));
        }
    }
    findings
}

/// Presents each secret to a site. If it accepts all of them and has no more, it has exactly these, so it need not reveal any.
fn mismatch(report: &SiteReport, wanted: &BTreeSet<String>) -> Option<&'static str> {
    wanted.iter().find_map(|secret| match report.client.status_with(secret) {
        Ok(None) => Some("refuses a token of"),
        Ok(Some(status)) => {
            let has_more = status["token_secrets"].as_u64().is_some_and(|count| count > wanted.len() as u64);
            has_more.then_some("still accepts a token that is no longer in")
        }
        Err(_) => Some("could not be checked against"),
    })
}
