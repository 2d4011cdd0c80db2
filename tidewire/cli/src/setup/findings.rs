//! Compares the reports of all sites, and says how to fix each difference. Does no I/O.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::Serialize;
use tidewire_cluster::config::{ByteSize, TreeConfig};
use tidewire_cluster::internal::Members;
use tidewire_cluster::status::{Direction, HealthProblem, PeerState, ProblemSeverity, problem_kinds};
use tidewire_cluster::terminal::CommandFailure;
use ureq::http::Uri;

use super::member_files::members_file;
use super::repair_plan::RepairPlan;
use super::site_config::changed_settings;
use super::survey::{SiteReport, Survey};
use super::{member_findings, shell_word, sink_findings};
use crate::client::{Profile, ProfileSite};

/// NTP keeps clocks much closer than this. Beyond it, the earlier of two concurrent writes can noticeably win.
const CLOCK_TOLERANCE_MS: i64 = 1_000;

#[derive(Debug, Serialize)]
pub(super) struct Finding {
    kind: &'static str,
    site: String,
    pub(super) problem: String,
    pub(super) fix: String,
}

impl Finding {
    pub(super) fn new(kind: &'static str, site: &ProfileSite, problem: &str, fix: String) -> Self {
        Self { kind, site: site.name.clone(), problem: format!("{} {problem}", site.name), fix }
    }
}

pub(super) fn all(plan: &RepairPlan<'_>) -> Vec<Finding> {
    let (profile, survey) = (&plan.files.profile, plan.survey);
    let mut findings: Vec<Finding> =
        survey.failures.iter().map(|(site, failure)| unreadable(plan, site, failure)).collect();
    findings.extend(member_findings::all(plan));
    findings.extend(sink_findings::all(plan));
    findings.extend(broken_links(survey));
    findings.extend(tree_differences(survey));
    findings.extend(site_differences(survey));
    findings.extend(clock_differences(survey));
    findings.extend(survey.reports.iter().flat_map(|report| own_problems(profile, survey, report)));
    findings
}

/// Returns one line for each site that has notices. It quotes the one that keeps the site from being ready, or else the first.
pub(super) fn notices(survey: &Survey) -> Vec<String> {
    let describe = |SiteReport { site, status, .. }: &SiteReport| {
        let notices = status.problems.iter().filter(|problem| problem.severity == ProblemSeverity::Notice);
        let first = notices.clone().min_by_key(|notice| !notice.blocks_readiness)?;
        let (name, state) = (&site.name, if first.blocks_readiness { " is not ready" } else { "" });
        let more = match notices.count() - 1 {
            0 => String::new(),
            others => format!(" (and {others} more: tidewire status --at {name})"),
        };
        Some(format!("{name}{state}: {}{more}", first.description))
    };
    survey.reports.iter().filter_map(describe).collect()
}

fn unreadable(plan: &RepairPlan<'_>, site: &ProfileSite, failure: &CommandFailure) -> Finding {
    let (profile, survey) = (&plan.files.profile, plan.survey);
    let (name, message) = (&site.name, failure.to_string());
    // The TLS library's error reaches this point only as text.
    if message.contains("not valid for name") {
        let url = site.url.parse::<Uri>().unwrap_or_default();
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let fix = renewal(profile, name, &format!(" --dns {host}"));
        return Finding::new(
            "certificate_name",
            site,
            &format!("has a certificate that lacks the name {host}"),
            fix,
        );
    }
    if message.contains("certificate expired") {
        return Finding::new(
            "certificate_expiry",
            site,
            &format!("has an expired certificate: {message}"),
            renewal(profile, name, ""),
        );
    }
    let fix = match survey.reports.first() {
        _ if failure.is_missing() => {
            "check its URL, and upgrade it if it runs a release before 0.6".to_owned()
        }
        _ if !failure.is_servers() => {
            format!(
                "check its entry in {}, and that TIDEWIRE_TOKEN_FILE is not set; after a rotation, copy the current \
                 admin.token to the site, and send SIGHUP",
                profile.file.display()
            )
        }
        _ if message.contains(Members::WAITING) => {
            let folder = shell_word(&profile.path(name));
            let first = if plan.files.sites[name].has_folder {
                String::new()
            } else {
                format!("`mkdir {folder}` and ")
            };
            format!(
                "start the peers that it names, or retire those that are lost; then run {first}`tidewire doctor --fix`, and \
                 copy {} next to the site's configuration file, where it is read without a restart",
                members_file(profile, name).display()
            )
        }
        Some(other) if site.retired => {
            format!(
                "tidewire peers retire {name} --at {}    # or start it, if the profile is wrong to mark it as retired",
                other.site.name
            )
        }
        Some(_) if !survey.has_linked(name) && survey.listing_site(name).is_none() => {
            format!(
                "start it, or retire it if it is lost, or if it has never run: tidewire invite --cancel {name}"
            )
        }
        Some(other) => {
            format!("start it, or if it is lost: tidewire peers retire {name} --at {}", other.site.name)
        }
        None => format!("on its machine: tidewire serve -c {name}/tidewire.toml"),
    };
    Finding::new("unreachable", site, &format!("cannot be read: {message}"), fix)
}

fn renewal(profile: &Profile, site: &str, options: &str) -> String {
    let Some(authority) = profile.authority() else {
        return "get a new certificate from its issuer".to_owned();
    };
    format!(
        "tidewire certificates issue {} {site} --renew{options}    # then copy {site}.crt to the site",
        shell_word(&authority)
    )
}

/// Reports the links that are down although both sites run. Health ignores such a link while it has nothing to send.
fn broken_links(survey: &Survey) -> Vec<Finding> {
    let mut findings = Vec::new();
    for SiteReport { site, status, .. } in &survey.reports {
        for ProfileSite { name, replication, .. } in survey.reports.iter().map(|other| &other.site) {
            let mut links = status.peers.iter().filter(|link| link.id == *name && link.mailbox.is_none());
            if let Some(link) =
                links.find(|link| link.direction == Direction::Send && link.state == PeerState::Connecting)
            {
                let reason = link.reason.as_deref().unwrap_or("it is still connecting");
                let problem = format!("has no link to {name}, which is running: {reason}");
                let fix = format!(
                    "check that it uses and can reach {replication}, then: tidewire peers restart {name} --at {}",
                    site.name
                );
                findings.push(Finding::new("link", site, &problem, fix));
            }
        }
    }
    findings
}

/// Reports the sites whose value differs from the best one. Among values of equal `rank`, the most common is the best.
fn differences<R: Ord>(
    survey: &Survey,
    (kind, subject): (&'static str, &str),
    value: impl Fn(&SiteReport) -> Option<String>,
    rank: impl Fn(&str) -> R,
    fix: impl Fn(&SiteReport, &str) -> String,
) -> Vec<Finding> {
    let values: Vec<_> = survey.reports.iter().filter_map(|report| Some((report, value(report)?))).collect();
    let votes = |wanted: &String| values.iter().filter(|(_, value)| value == wanted).count();
    let Some((model, best)) = values.iter().min_by_key(|(_, value)| Reverse((rank(value), votes(value))))
    else {
        return Vec::new();
    };
    let finding = |(report, value): &(&SiteReport, String)| {
        let problem = format!("has {subject} {value}, but {} has {best}", model.site.name);
        Finding::new(kind, &report.site, &problem, fix(report, best))
    };
    values.iter().filter(|(_, value)| value != best).map(finding).collect()
}

/// Returns the differences between copies of a tree. They also leave open how a new site should create it.
pub(super) fn tree_differences(survey: &Survey) -> Vec<Finding> {
    const NO_HOME: &str = "(none)";
    let mut findings = Vec::new();
    for name in survey.tree_names() {
        for key in ["partitions", "consistency", "home"] {
            let value = |report: &SiteReport| {
                report.tree(name).map(|tree| match key {
                    "partitions" => tree.partitions.to_string(),
                    "consistency" => format!("{:?}", tree.consistency).to_lowercase(),
                    _ => tree.home.unwrap_or_else(|| NO_HOME.to_owned()),
                })
            };
            let subject = format!("the tree {name} with {key} =");
            let fix = |report: &SiteReport, best: &str| tree_fix(report, name, key, best);
            findings.extend(differences(survey, (key, &subject), value, |value| value != NO_HOME, fix));
        }
    }
    findings
}

fn tree_fix(report: &SiteReport, tree: &str, key: &str, value: &str) -> String {
    let site = &report.site.name;
    let is_listed = report.lists_tree(tree);
    if key == "partitions" {
        // The number is fixed when a tree is created, and no other site has been able to receive this copy's writes.
        let first =
            if is_listed { "remove the tree from its configuration file, restart it, and " } else { "" };
        let mut wanted =
            report.tree(tree).map(|own| changed_settings(&own, &TreeConfig::new(tree))).unwrap_or_default();
        wanted.insert(key.to_owned(), value.into());
        let file = format!("{tree}-{site}.jsonl");
        return format!(
            "{first}stop its writers, then: tidewire dump {tree} {file} --at {site} && tidewire trees delete {tree} --force --at {site} \
             && tidewire trees create {tree}{} --at {site} && tidewire load {tree} {file} --at {site}",
            arguments(&wanted)
        );
    }
    if is_listed {
        return format!(
            "set {key} = \"{value}\" for the tree in the configuration file of {site}, and restart it"
        );
    }
    let restart = if key == "home" { "" } else { "    # then restart the site" };
    format!("tidewire trees set {tree} {key}={value} --at {site}{restart}")
}

/// Formats settings as the arguments of `trees create`, each with a space before it.
pub(super) fn arguments(settings: &toml::Table) -> String {
    let argument = |(key, value): (&String, &toml::Value)| {
        let text = match value {
            toml::Value::String(text) => text.clone(),
            toml::Value::Array(items) => {
                items.iter().filter_map(toml::Value::as_str).collect::<Vec<_>>().join(",")
            }
            other => other.to_string(),
        };
        format!(" {key}={}", shell_word(text.as_ref()))
    };
    settings.iter().map(argument).collect()
}

fn site_differences(survey: &Survey) -> Vec<Finding> {
    let set = |setting: &'static str| {
        move |report: &SiteReport, value: &str| {
            format!(
                "set {setting} = {value} in the configuration file of {}, and restart it",
                report.site.name
            )
        }
    };
    let mut findings = differences(
        survey,
        ("version", "version"),
        |report| Some(report.status.version.clone()),
        |version| version.split(['.', '-']).map(|part| part.parse::<u64>().ok()).collect::<Vec<_>>(),
        |report, newest| format!("install version {newest} on {}, and restart it", report.site.name),
    );
    findings.extend(differences(
        survey,
        ("max_record_bytes", "limits.max_record_bytes ="),
        |report| Some(format!("\"{}\"", ByteSize::new(report.status.settings.as_ref()?.max_record_bytes))),
        // Lowering the limit would not help with the writes that exist.
        |size| size.trim_matches('"').parse::<ByteSize>().map_or(0, |size| size.get()),
        set("limits.max_record_bytes"),
    ));
    let databases = |report: &SiteReport| {
        let databases = &report.status.settings.as_ref()?.redis_databases;
        (report.status.listen.redis.is_some() && !databases.is_empty()).then(|| format!("{databases:?}"))
    };
    findings.extend(differences(
        survey,
        ("redis_databases", "redis.databases ="),
        databases,
        |_| 0,
        set("redis.databases"),
    ));
    findings
}

fn clock_differences(survey: &Survey) -> Vec<Finding> {
    let clocks =
        survey.reports.iter().filter_map(|report| Some((&report.site, report.clock_offset_ms.as_ref()?)));
    let clocks: Vec<_> = clocks.collect();
    // The reference is the site that is closest to all others. This machine's clock, at offset 0, breaks a tie.
    let distance = |offset: i64| {
        let total: u128 = clocks.iter().map(|(_, other)| u128::from(other.start().abs_diff(offset))).sum();
        (total, offset.unsigned_abs())
    };
    let Some((model, reference)) = clocks.iter().min_by_key(|(_, offset)| distance(*offset.start())) else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    for (site, offset) in &clocks {
        // Only the gap between the two ranges is certain, so a slow response never counts as a wrong clock.
        let ahead = (offset.start().saturating_sub(*reference.end()), "ahead of");
        let (gap, direction) = ahead.max((reference.start().saturating_sub(*offset.end()), "behind"));
        if gap > CLOCK_TOLERANCE_MS {
            let problem =
                format!("has a clock that is {:.1} s {direction} that of {}", gap as f64 / 1e3, model.name);
            findings.push(Finding::new(
                "clock",
                site,
                &problem,
                "on its machine: timedatectl set-ntp true".to_owned(),
            ));
        }
    }
    findings
}

/// Returns the site's first expiring certificate, and its first health problem of each other kind and component.
fn own_problems(profile: &Profile, survey: &Survey, report: &SiteReport) -> Vec<Finding> {
    let site = &report.site;
    let problems =
        report.status.problems.iter().filter(|problem| problem.severity != ProblemSeverity::Notice);
    let (expiring, others): (Vec<&HealthProblem>, Vec<_>) = problems.partition(|problem| {
        // `certificates issue` renews neither a CA nor the certificates of a sink.
        problem.is(problem_kinds::CERTIFICATE_EXPIRING)
            && problem.subject.tree.is_none()
            && !problem.description.contains("CA certificate")
    });
    let expiry = expiring.first().map(|problem| {
        Finding::new(
            "certificate_expiry",
            site,
            &format!("reports: {}", problem.description),
            renewal(profile, &site.name, ""),
        )
    });
    let mut kinds = BTreeSet::new();
    let health = others
        .into_iter()
        .filter(|problem| !is_explained_by_peer(survey, problem))
        .filter(|problem| kinds.insert((&problem.kind, &problem.subject.component)))
        .map(|problem| {
            let fix = health_fix(problem, &site.name);
            Finding::new("health", site, &format!("reports: {}", problem.description), fix)
        });
    expiry.into_iter().chain(health).collect()
}

/// Returns whether a link is refused because of its peer's log, and that peer reports the remedy itself.
fn is_explained_by_peer(survey: &Survey, problem: &HealthProblem) -> bool {
    let peer = survey.reports.iter().find(|report| problem.subject.peer.as_ref() == Some(&report.site.name));
    matches!(problem.cause.as_deref(), Some("link.peer_recreated" | "link.peer_has_other_tree"))
        && peer
            .is_some_and(|peer| peer.status.problems.iter().any(|own| own.is(problem_kinds::LOG_RECREATED)))
}

/// Returns health's own advice. Its commands name no site, so without `--at` they could reach the wrong one.
fn health_fix(problem: &HealthProblem, site: &str) -> String {
    match &problem.advice {
        Some(advice) if advice.contains("`tidewire ") => {
            format!("{advice} (to send a command to {site}, add --at {site})")
        }
        Some(advice) => advice.clone(),
        None => format!("for details: tidewire status --at {site}"),
    }
}

#[cfg(test)]
mod tests {
    use tidewire_cluster::status::ProblemSubject;

    use super::*;

    #[test]
    fn the_fix_of_a_health_problem_is_its_own_advice() {
        let problem =
            HealthProblem::new(problem_kinds::SINK_MAY_DIFFER, ProblemSubject::site(), "it may differ");
        assert_eq!(health_fix(&problem, "b"), "for details: tidewire status --at b");
        assert_eq!(
            health_fix(&problem.with_advice("run `tidewire sinks accept s`"), "b"),
            "run `tidewire sinks accept s` (to send a command to b, add --at b)"
        );
    }
}
