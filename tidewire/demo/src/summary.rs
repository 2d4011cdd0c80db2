//! The closing text of the demo: the measurements, the checks, and the result.

use std::time::Duration;

use super::layout::{Paragraph, count, duration, number};
use super::verdict::{Checks, LossChecks, TopicCheck};

/// The figures of one run.
#[derive(Debug)]
pub(super) struct Measurements {
    pub(super) seed: u64,
    /// A hash of all writes, which the seed determines.
    pub(super) fingerprint: u64,
    pub(super) took: Duration,
    /// Writes that sites received from other sites.
    pub(super) replicated: u64,
    pub(super) conflicts: u64,
    /// The time from a commit on one site until the write is visible on another.
    pub(super) median_delay: Duration,
    pub(super) p99_delay: Duration,
    pub(super) delay_samples: u64,
}

/// The figures, each with its meaning.
pub(super) fn measured(figures: &Measurements) -> Vec<Paragraph> {
    let rate = figures.replicated as f64 / figures.took.as_secs_f64().max(0.001);
    let replicated = format!(
        "{} of writes reached other sites in {} ({} per second).",
        if figures.replicated == 1 {
            "1 copy".to_owned()
        } else {
            format!("{} copies", number(figures.replicated))
        },
        duration(figures.took),
        number(rate.round() as u64)
    );
    let conflicts = format!(
        "A site met concurrent writes to one key {}. The later write wins.",
        count(figures.conflicts, "time")
    );
    let delay = if figures.delay_samples == 0 {
        "Not measured: no timed write reached another site.".to_owned()
    } else {
        format!(
            "A write was visible on another site after {} (median of {}). The 99th percentile, which \
             includes the outages, was {}.",
            duration(figures.median_delay),
            count(figures.delay_samples, "sample"),
            duration(figures.p99_delay)
        )
    };
    let workload = format!(
        "TIDEWIRE_DEMO_SEED={} repeats these writes (fingerprint {:016x}).",
        figures.seed, figures.fingerprint
    );
    let rows =
        [("Replicated", replicated), ("Conflicts", conflicts), ("Delay", delay), ("Workload", workload)];
    let mut paragraphs = vec![Paragraph::blank(), Paragraph::plain("Measurements")];
    paragraphs.extend(rows.map(|(name, text)| Paragraph::labelled(format!("  {name:<12}"), text)));
    paragraphs
}

/// The checks of the sites, each with its result.
pub(super) fn verified(checks: &Checks) -> Vec<Paragraph> {
    let accepted =
        format!("The sites accepted {} of {}.", number(checks.accepted), count(checks.total, "write"));
    let delivered = match checks.undelivered {
        0 => "No write is waiting to be replicated.".to_owned(),
        writes => format!("Replication did not finish: the links are {} behind.", count(writes, "write")),
    };
    let compared = match (checks.same_data(), &checks.difference) {
        (true, _) => "All three sites hold the same keys and values:".to_owned(),
        (false, Some(difference)) => format!("The sites hold different data: {difference}."),
        (false, None) => "The sites hold different data:".to_owned(),
    };
    let mut paragraphs = vec![
        Paragraph::blank(),
        Paragraph::plain("Checks"),
        check(checks.accepted == checks.total, accepted),
        check(checks.undelivered == 0, delivered),
        check(checks.same_data(), compared),
    ];
    paragraphs.extend(checks.digests.iter().map(|site| {
        let text = format!("{}, checksum {:032x}", count(site.keys, "key"), site.digest);
        Paragraph::labelled(format!("{:10}{:<10}", "", site.name), text)
    }));
    paragraphs.extend(checks.loss.iter().flat_map(loss_verified));
    if checks.sink_behind > 0 {
        let behind = count(checks.sink_behind, "change");
        paragraphs
            .push(check(false, format!("The Kafka sink is {behind} behind. Check the --kafka address.")));
    }
    paragraphs
}

fn loss_verified(loss: &LossChecks) -> [Paragraph; 3] {
    let LossChecks { lost, heir, replacement, .. } = loss;
    let survived = format!(
        "{} of the last {} of {lost} survived, and are on every site.",
        number(loss.survived),
        count(loss.written, "write")
    );
    let handed_over = if loss.handed_over {
        format!("{lost} is retired, and its stream continues on {heir}.")
    } else {
        format!("{heir} did not take over from {lost}.")
    };
    let health = match &loss.health_problem {
        None => format!("{replacement} has replaced {lost}, and every site is ready and healthy."),
        Some(problem) => format!("A site is not ready or not healthy. {problem}"),
    };
    [
        check(loss.survived == loss.written, survived),
        check(loss.handed_over, handed_over),
        check(loss.health_problem.is_none(), health),
    ]
}

/// The check of the Kafka topic against the site that feeds it.
pub(super) fn topic_verified(topic: &TopicCheck, site: &str) -> Paragraph {
    let result = if topic.matches { "holds the same data as" } else { "differs from" };
    let (keys, messages) = (count(topic.keys, "key"), count(topic.messages, "message"));
    check(topic.matches, format!("The Kafka topic {result} {site}: {keys} in {messages}."))
}

/// The last line of the demo.
pub(super) fn conclusion(passed: bool) -> [Paragraph; 2] {
    let text = if passed {
        "The demo passed: the sites agree despite a cut link, a killed site and a lost site."
    } else {
        "The demo failed: see the checks marked FAILED."
    };
    [Paragraph::blank(), Paragraph::plain(text)]
}

fn check(passed: bool, text: String) -> Paragraph {
    Paragraph::labelled(if passed { "  ok      " } else { "  FAILED  " }, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::{MAX_WIDTH, assert_fits, render};
    use crate::verdict::SiteDigest;

    fn replaced() -> LossChecks {
        LossChecks {
            lost: "d",
            heir: "a",
            replacement: "b",
            written: 9,
            survived: 9,
            handed_over: true,
            health_problem: None,
        }
    }

    fn after(loss: LossChecks) -> Checks {
        Checks { loss: Some(loss), ..passing() }
    }

    fn passing() -> Checks {
        let digests = ["a", "b", "c"].map(|name| SiteDigest { name, digest: 0xab, keys: 4_200 }).into();
        Checks {
            accepted: 900,
            total: 900,
            undelivered: 0,
            sink_behind: 0,
            digests,
            difference: None,
            loss: Some(replaced()),
        }
    }

    fn measurements(figure: u64, time: Duration) -> Measurements {
        Measurements {
            seed: figure,
            fingerprint: figure,
            took: time,
            replicated: figure,
            conflicts: figure,
            median_delay: time,
            p99_delay: time,
            delay_samples: figure,
        }
    }

    #[test]
    fn passed_checks_show_the_checksum_of_each_site() {
        let expected = "
Checks
  ok      The sites accepted 900 of 900 writes.
  ok      No write is waiting to be replicated.
  ok      All three sites hold the same keys and values:
          a         4,200 keys, checksum 000000000000000000000000000000ab
          b         4,200 keys, checksum 000000000000000000000000000000ab
          c         4,200 keys, checksum 000000000000000000000000000000ab
  ok      9 of the last 9 writes of d survived, and are on every site.
  ok      d is retired, and its stream continues on a.
  ok      b has replaced d, and every site is ready and healthy.
";
        assert!(passing().passed());
        assert_eq!(render(&verified(&passing()), MAX_WIDTH), expected);
    }

    #[test]
    fn each_failed_check_fails_the_demo_and_is_the_only_one_marked() {
        let mut different = Checks { difference: Some("key 7".to_owned()), ..passing() };
        different.digests[2].digest += 1;
        for (checks, reason) in [
            (Checks { accepted: 899, ..passing() }, "899 of 900 writes"),
            (Checks { undelivered: 5, ..passing() }, "links are 5 writes behind"),
            (Checks { sink_behind: 1, ..passing() }, "sink is 1 change behind"),
            (different, "different data: key 7"),
            (after(LossChecks { survived: 8, ..replaced() }), "8 of the last 9 writes"),
            (after(LossChecks { handed_over: false, ..replaced() }), "a did not take over from d"),
            (after(LossChecks { health_problem: Some("b: stuck".to_owned()), ..replaced() }), "b: stuck"),
        ] {
            let text = render(&verified(&checks), MAX_WIDTH);
            let failed: Vec<&str> = text.lines().filter(|line| line.contains("FAILED")).collect();
            assert!(!checks.passed() && failed.len() == 1 && failed[0].contains(reason), "{text}");
        }
    }

    #[test]
    fn a_topic_that_differs_is_marked() {
        let topic = TopicCheck { matches: false, keys: 2, messages: 3 };
        assert_eq!(
            render(&[topic_verified(&topic, "c")], MAX_WIDTH),
            "  FAILED  The Kafka topic differs from c: 2 keys in 3 messages.\n"
        );
    }

    #[test]
    fn no_delay_is_claimed_without_samples() {
        let text = render(&measured(&measurements(0, Duration::ZERO)), MAX_WIDTH);
        assert!(text.contains("Not measured") && !text.contains("median"), "{text}");
    }

    #[test]
    fn extreme_values_fit_every_width() {
        let most = u64::MAX;
        assert_fits(&measured(&measurements(most, Duration::MAX)));
        assert_fits(&measured(&measurements(most, Duration::ZERO)));
        let digests = [0, u128::MAX].map(|digest| SiteDigest { name: "ap-south", digest, keys: most }).into();
        let difference = Some("k".repeat(1_000));
        assert_fits(&verified(&Checks {
            accepted: most,
            total: most,
            undelivered: most,
            sink_behind: most,
            digests,
            difference,
            loss: Some(LossChecks { written: most, health_problem: Some("p".repeat(1_000)), ..replaced() }),
        }));
        for passed in [true, false] {
            let topic = TopicCheck { matches: passed, keys: most, messages: most };
            assert_fits(&[topic_verified(&topic, "ap-south")]);
            assert_fits(&conclusion(passed));
        }
    }
}
