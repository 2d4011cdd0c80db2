//! Summarizes the edge sites of a hub, of which it may have thousands.

use tidewire_cluster::status::{EdgeState, EdgeStatus, EdgeSummary, Status};
use tidewire_core::small_map::SmallMap;

use crate::table::{Table, bytes_for_people, counted, seconds_for_people};

/// The number of edge sites that the summary lists.
const LISTED_SITES: usize = 10;

/// Removes from a status the links of edge sites that need no row of their own, and returns the lines that stand for them.
pub(super) fn summarize(status: &mut Status) -> String {
    let Status { edges, peers, clock_ms, .. } = status;
    if edges.is_empty() {
        return String::new();
    }
    let states: SmallMap<&str, EdgeState> = edges.iter().map(|edge| (edge.id.as_str(), edge.state)).collect();
    peers.retain(|link| match states.get(link.id.as_str()) {
        Some(EdgeState::Connected) => !super::summary::keeps_up(link),
        other => other.is_none(),
    });
    let EdgeSummary { total, states, pending, .. } = EdgeSummary::of(edges);
    let counts: Vec<String> =
        states.iter().map(|(state, count)| format!("{count} {}", state.name())).collect();
    let pending = if pending > 0 { format!("; {pending} with pending changes") } else { String::new() };
    let mut text = format!("\n{}: {}{pending}\n", counted(total as u64, "edge site"), counts.join(", "));
    let absent: Vec<&EdgeStatus> = edges.iter().filter(|edge| edge.state != EdgeState::Connected).collect();
    if !absent.is_empty() {
        text += &table(&absent[..absent.len().min(LISTED_SITES)], *clock_ms).to_string();
    }
    if absent.len() > LISTED_SITES {
        text += &format!("and {} more (`tidewire edges list` shows all)\n", absent.len() - LISTED_SITES);
    }
    text
}

fn table(sites: &[&EdgeStatus], now_ms: Option<u64>) -> Table {
    let mut table = Table::new(["EDGE SITE", "STATE", "LAST CONTACT", "UNSENT"]);
    for site in sites {
        let silence = now_ms.zip(site.last_contact_ms).map(|(now, heard)| now.saturating_sub(heard) / 1_000);
        let contact = silence.map(|seconds| format!("{} ago", seconds_for_people(seconds)));
        table.row([
            site.id.clone(),
            site.state.name().to_owned(),
            contact.unwrap_or_else(|| "unknown".to_owned()),
            bytes_for_people(site.unsent_bytes),
        ]);
    }
    table
}
