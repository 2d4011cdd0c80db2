//! The story that the demo tells while it runs: an introduction, then one entry for each event.

use std::path::Path;
use std::time::Duration;

use super::layout::{Paragraph, count, duration, number};

/// Something that happened during the demo.
#[derive(Debug)]
pub(super) enum StoryEvent<'a> {
    SitesStarted { sites: [&'a str; 3] },
    SinkStarted { site: &'a str, topic: &'a str },
    WritesStarted { total: u64, shared_keys: u64 },
    LinkCut { sites: [&'a str; 2] },
    LinkRestored { sites: [&'a str; 2], behind: [u64; 2] },
    SiteKilled { site: &'a str, has_sink: bool },
    SiteRestarted { site: &'a str, behind: u64, has_sink: bool },
    CaughtUp { sites: &'a [&'a str], took: Duration },
    WritesFinished { total: u64 },
    SitesAgree,
    LastWrites { site: &'a str, writes: u64, copy: &'a str, cut_off: &'a str },
    SiteLost { site: &'a str },
    SiteRetired { site: &'a str, heir: &'a str },
    SiteReplaced { site: &'a str, took: Duration },
    SinkCaughtUp,
    ReadingTopic,
    StillRunning { accepted: u64, total: u64, backlog: u64 },
    GaveUp { waited: Duration },
}

/// Returns the introduction to the demo.
pub(super) fn introduction(dir: &Path) -> Vec<Paragraph> {
    vec![
        Paragraph::plain(
            "Tidewire replicates a key-value store between sites, and every site accepts writes. This demo \
             writes to three sites, cuts a link, kills a site and replaces a lost one, then checks the data.",
        ),
        Paragraph::blank(),
        Paragraph::plain(format!(
            "The sites run in this process and talk over loopback. Their files are removed at the end, and \
             until then are in {}",
            dir.display()
        )),
        Paragraph::blank(),
    ]
}

/// An event, labelled with the time since the demo started.
pub(super) fn entry(at: Duration, event: &StoryEvent<'_>) -> Paragraph {
    Paragraph::labelled(format!("{:5.1} s  ", at.as_secs_f64()), describe(event))
}

fn describe(event: &StoryEvent<'_>) -> String {
    match *event {
        StoryEvent::SitesStarted { sites: [first, second, third] } => {
            format!("Started the sites {first}, {second} and {third}, each linked to the other two.")
        }
        StoryEvent::SinkStarted { site, topic } => {
            format!("A sink sends every change on {site} to the Kafka topic {topic}.")
        }
        StoryEvent::WritesStarted { total, shared_keys } => format!(
            "Writing to all three at once: {} in total, mostly to the same {}.",
            count(total, "write"),
            count(shared_keys, "key")
        ),
        StoryEvent::LinkCut { sites: [first, second] } => {
            format!("Cut the link between {first} and {second}. Both keep accepting writes.")
        }
        StoryEvent::LinkRestored { sites: [first, second], behind } => format!(
            "Restored the link. {first} is {} behind, and {second} is {} behind.",
            count(behind[0], "write"),
            number(behind[1])
        ),
        StoryEvent::SiteKilled { site, has_sink } => format!(
            "Killed {site}{} without a clean shutdown. The other two keep running.",
            if has_sink { " and its sink" } else { "" }
        ),
        StoryEvent::SiteRestarted { site, behind, has_sink } => format!(
            "Restarted {site}{} from its files. The site is {} behind.",
            if has_sink { " and its sink" } else { "" },
            count(behind, "write")
        ),
        StoryEvent::CaughtUp { sites, took } => {
            format!("{} caught up on the missed writes within {}.", sites.join(" and "), duration(took))
        }
        StoryEvent::WritesFinished { total } => {
            format!("Finished all {}. Waiting for the last ones to be delivered.", count(total, "write"))
        }
        StoryEvent::SitesAgree => "The three sites agree. Next, one of them is lost permanently.".to_owned(),
        StoryEvent::LastWrites { site, writes, copy, cut_off } => format!(
            "{site} made {} with two replicas. {copy} has them, but {cut_off} was cut off.",
            count(writes, "write")
        ),
        StoryEvent::SiteLost { site } => {
            format!("Lost {site} without warning. It was also the home of a stream.")
        }
        StoryEvent::SiteRetired { site, heir } => {
            format!("Retired {site}. The survivors shared its last writes, and {heir} took the stream.")
        }
        StoryEvent::SiteReplaced { site, took } => {
            format!(
                "Added the empty site {site}. It fetched the data and was ready after {}.",
                duration(took)
            )
        }
        StoryEvent::SinkCaughtUp => "The sink caught up: Kafka has confirmed every change.".to_owned(),
        StoryEvent::ReadingTopic => "Reading the topic back from Kafka to check it.".to_owned(),
        StoryEvent::StillRunning { accepted, total, backlog } => format!(
            "Still running: {} of {} accepted, {} waiting for delivery.",
            number(accepted),
            count(total, "write"),
            number(backlog)
        ),
        StoryEvent::GaveUp { waited } => format!("Gave up after {} without progress.", duration(waited)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::{MAX_WIDTH, assert_fits, render};

    fn events(figure: u64, took: Duration, topic: &str) -> Vec<StoryEvent<'_>> {
        let (site, sites) = ("ap-south", ["eu-west", "us-east"]);
        vec![
            StoryEvent::SitesStarted { sites: ["eu-west", "us-east", site] },
            StoryEvent::SinkStarted { site, topic },
            StoryEvent::WritesStarted { total: figure, shared_keys: figure },
            StoryEvent::LinkCut { sites },
            StoryEvent::LinkRestored { sites, behind: [figure; 2] },
            StoryEvent::SiteKilled { site, has_sink: true },
            StoryEvent::SiteRestarted { site, behind: figure, has_sink: true },
            StoryEvent::CaughtUp { sites: &["eu-west", "us-east"], took },
            StoryEvent::WritesFinished { total: figure },
            StoryEvent::SitesAgree,
            StoryEvent::LastWrites { site: "us-east", writes: figure, copy: "eu-west", cut_off: site },
            StoryEvent::SiteLost { site },
            StoryEvent::SiteRetired { site, heir: "eu-west" },
            StoryEvent::SiteReplaced { site, took },
            StoryEvent::SinkCaughtUp,
            StoryEvent::ReadingTopic,
            StoryEvent::StillRunning { accepted: figure, total: figure, backlog: figure },
            StoryEvent::GaveUp { waited: took },
        ]
    }

    #[test]
    fn an_entry_shows_its_time_and_its_figures() {
        let event = StoryEvent::LinkRestored { sites: ["a", "b"], behind: [7_900, 12] };
        assert_eq!(
            render(&[entry(Duration::from_millis(4_520), &event)], MAX_WIDTH),
            "  4.5 s  Restored the link. a is 7,900 writes behind, and b is 12 behind.\n"
        );
    }

    #[test]
    fn an_event_with_ordinary_values_takes_one_line() {
        let time = Duration::from_millis(999);
        for event in events(54_000, time, "tidewire-demo-01234567") {
            assert_eq!(render(&[entry(time, &event)], MAX_WIDTH).lines().count(), 1, "{event:?}");
        }
    }

    #[test]
    fn extreme_values_fit_every_width() {
        let long = "/長い\u{1b}[1m\npath".repeat(60);
        assert_fits(&introduction(Path::new(&long)));
        for event in events(u64::MAX, Duration::MAX, &long) {
            assert_fits(&[entry(Duration::MAX, &event)]);
        }
    }
}
