//! Follows the connector's chain of transforms and their predicates.

use super::leftovers::TRACES_END;
use super::options::Options;
use super::outbox::Outbox;
use super::report::shown_name;
use super::routing::Routing;
use super::unwrap::Unwrap;

const REGEX_ROUTER: &str = "org.apache.kafka.connect.transforms.RegexRouter";
const LOGICAL_ROUTERS: [&str; 2] =
    ["io.debezium.transforms.ByLogicalTableRouter", "io.debezium.transforms.ToLogicalTopicRouter"];

/// What the value of a message is after the transforms.
pub(super) enum Shape {
    Envelope,
    Row(Unwrap),
    Outbox(Outbox),
}

pub(super) fn translate(options: &mut Options, routing: &mut Routing, has_tombstones: bool) -> Shape {
    let mut shape = Shape::Envelope;
    let conditions = take_predicates(options);
    for alias in options.take_list("transforms") {
        let prefix = format!("transforms.{alias}.");
        let type_option = format!("{prefix}type");
        if !may_apply(options, &prefix, &conditions, routing) {
            options.report.warn(format!(
                "{} matches the topic of no captured table, so it is not translated.",
                shown_name(prefix.trim_end_matches('.'))
            ));
            options.discard(&prefix);
            continue;
        }
        let class = options.take_required(&type_option);
        check_predicate(options, &prefix, &conditions, routing);
        match class.as_str() {
            "io.debezium.transforms.ExtractNewRecordState"
            | "io.debezium.transforms.UnwrapFromEnvelope"
            | "io.debezium.transforms.outbox.EventRouter" => {
                if !matches!(shape, Shape::Envelope) {
                    options
                        .refuse(&type_option, "follows a transform that has already removed the envelope.");
                    options.discard(&prefix);
                } else if class.ends_with("EventRouter") {
                    shape = Shape::Outbox(Outbox::take(options, &prefix, routing));
                } else {
                    shape = Shape::Row(Unwrap::take(options, &prefix, has_tombstones));
                }
            }
            REGEX_ROUTER => route(options, &prefix, routing),
            class if LOGICAL_ROUTERS.contains(&class) => {
                let uniqueness = format!("{prefix}key.enforce.uniqueness");
                if options.take_flag(&uniqueness) != Some(false) {
                    options.refuse(&uniqueness, "adds a field to every key unless it is false.");
                }
                route(options, &format!("{prefix}topic."), routing);
                routing.schema_renames.push(type_option);
                options.discard(&prefix);
            }
            "io.debezium.transforms.tracing.ActivateTracingSpan" => {
                options.report.change(TRACES_END);
                options.discard(&prefix);
            }
            _ => {
                let class = shown_name(&class);
                options.refuse(
                    &type_option,
                    format!("Tidewire has no transform like {class}. Move it to the consumers."),
                );
                options.discard(&prefix);
            }
        }
    }
    shape
}

/// Returns false if a transform certainly leaves all tables alone, because of its predicate or its own pattern. Such a
/// router can still rename the topic of logical messages, which this function follows.
fn may_apply(
    options: &Options,
    prefix: &str,
    predicates: &[(String, String)],
    routing: &mut Routing,
) -> bool {
    let value = |name: &str| options.peek(&format!("{prefix}{name}"));
    let predicate = predicates.iter().find(|(alias, _)| alias == value("predicate"));
    if predicate.is_some_and(|(_, pattern)| !routing.may_match(pattern))
        && !value("negate").eq_ignore_ascii_case("true")
    {
        return false;
    }
    let (pattern, replacement) = match value("type") {
        REGEX_ROUTER => (value("regex"), value("replacement")),
        class if LOGICAL_ROUTERS.contains(&class) => (value("topic.regex"), value("topic.replacement")),
        _ => return true,
    };
    routing.route_messages(pattern, replacement);
    routing.may_match(pattern)
}

fn route(options: &mut Options, prefix: &str, routing: &mut Routing) {
    let (regex_option, replacement_option) = (format!("{prefix}regex"), format!("{prefix}replacement"));
    let pattern = options.take_required(&regex_option);
    match options.take_raw(&replacement_option) {
        Some(replacement) => routing.route(options, &regex_option, &pattern, &replacement),
        None => options.refuse(&replacement_option, "is required, but missing."),
    }
}

/// Returns the alias and the pattern of each predicate that tests the topic.
fn take_predicates(options: &mut Options) -> Vec<(String, String)> {
    let aliases = options.take_list("predicates").into_iter();
    let patterns = aliases.filter_map(|alias| {
        let class = options.take_raw(&format!("predicates.{alias}.type"))?;
        let pattern = options.take_raw(&format!("predicates.{alias}.pattern"))?;
        (class == "org.apache.kafka.connect.transforms.predicates.TopicNameMatches")
            .then_some((alias, pattern))
    });
    let patterns = patterns.collect();
    options.discard("predicates.");
    patterns
}

/// Accepts a predicate that holds for all tables, such as one that only skips heartbeats.
fn check_predicate(options: &mut Options, prefix: &str, patterns: &[(String, String)], routing: &Routing) {
    let option = format!("{prefix}predicate");
    let negate = options.take_flag(&format!("{prefix}negate")).unwrap_or(false);
    let Some(alias) = options.take(&option) else { return };
    if !patterns.iter().any(|(known, pattern)| *known == alias && routing.always_matches(pattern, negate)) {
        options.refuse(
            &option,
            "may apply the transform to only some messages, but a sink treats all of them alike.",
        );
    }
}
