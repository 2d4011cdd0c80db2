//! [`Routing`]: finds the template for `topic` that gives the same topics as the connector's routers.
//!
//! It runs the routers on samples, which are the names of the listed tables, or invented names where a list has a
//! wildcard. A template is accepted if it gives the same topic for every sample.

use regex::bytes::{Captures, Regex, RegexBuilder};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::literal::Extractor;

use super::converters::Encoding;
use super::document::Section;
use super::options::Options;
use super::release::Release;
use super::tables::TableFilter;

/// Invented names of different forms. The first of each list is easy to find in a topic's name.
const ANY_SCHEMA: [&str; 3] = ["qzschema", "public", "S_2"];
const ANY_NAME: [&str; 4] = ["qzname", "t", "Order_Items_2024", "9"];

/// The longest name that a router may give. Kafka allows 249 characters, but a later router may shorten it again.
const MAX_ROUTED_BYTES: usize = 1_000;

/// A table, or the routing value of an outbox, with its topic after the routers so far.
struct Sample {
    schema: String,
    name: String,
    topic: String,
}

pub(super) struct Routing {
    pub(super) prefix: String,
    /// The topic of logical messages, after the routers so far.
    pub(super) message_topic: String,
    samples: Vec<Sample>,
    /// Whether some samples have invented names.
    is_open: bool,
    is_outbox: bool,
    /// The option of the last router.
    router: Option<String>,
    /// The option of a router that replaces only the start of a topic.
    partial_match: Option<String>,
    /// The options that also rename the schemas in the messages.
    pub(super) schema_renames: Vec<String>,
}

impl Routing {
    pub(super) fn take(options: &mut Options, tables: &TableFilter) -> Self {
        let option = options.current_name("topic.prefix", "database.server.name", Release(2, 0));
        let mut prefix = options.take_required(option);
        if options.release < Release(2, 0) {
            options.ignore_in_release("topic.delimiter");
            options.ignore_in_release("topic.naming.strategy");
        }
        let mut delimiter = options.take("topic.delimiter").unwrap_or_else(|| ".".to_owned());
        for (option, text) in [(option, &mut prefix), ("topic.delimiter", &mut delimiter)] {
            if !is_topic_text(text) {
                // Every sample would have a copy of it.
                text.truncate(text.floor_char_boundary(MAX_ROUTED_BYTES));
                options.refuse(
                    option,
                    "may contain only letters, digits, dots, hyphens and underscores, up to 200 of them.",
                );
            }
        }
        let candidates = tables.candidates();
        let mut samples = Vec::new();
        for (schema, name) in &candidates {
            for schema in schema.as_deref().map_or(ANY_SCHEMA.to_vec(), |schema| vec![schema]) {
                for name in name.as_deref().map_or(ANY_NAME.to_vec(), |name| vec![name]) {
                    let [schema, name] =
                        [schema, name].map(|text| text.replace(|c| !is_topic_character(c), "_"));
                    samples.push(Sample { topic: [&*prefix, &schema, &name].join(&delimiter), schema, name });
                }
            }
        }
        let is_open = candidates.iter().any(|(schema, name)| schema.is_none() || name.is_none());
        let router = (delimiter != ".").then(|| "topic.delimiter".to_owned());
        Self {
            message_topic: format!("{prefix}.message"),
            partial_match: None,
            prefix,
            samples,
            is_open,
            is_outbox: false,
            schema_renames: router.iter().cloned().collect(),
            router,
        }
    }

    /// Makes the routing value of an outbox the topic.
    pub(super) fn start_outbox(&mut self) {
        let sample =
            |name: &str| Sample { schema: String::new(), name: name.to_owned(), topic: name.to_owned() };
        (self.samples, self.is_open, self.is_outbox) = (ANY_NAME.map(sample).into(), true, true);
    }

    /// Applies a router to the topic of logical messages.
    pub(super) fn route_messages(&mut self, pattern: &str, replacement: &str) {
        let topic = Router::new(pattern).and_then(|router| router.apply(&self.message_topic, replacement));
        if let Some(topic) = topic.filter(|topic| is_topic_text(topic)) {
            self.message_topic = topic;
        }
    }

    /// Returns false only if `pattern` certainly matches the topic of no captured table.
    pub(super) fn may_match(&self, pattern: &str) -> bool {
        // The lists of tables ignore case, so a real name may be spelled differently from its sample.
        let regex =
            compile(&format!("(?i){pattern}")).filter(|_| !pattern.is_empty() && !pattern.contains("{{"));
        let Some(regex) = regex else { return true };
        if !self.is_open {
            return self.samples.iter().any(|sample| regex.is_match(sample.topic.as_bytes()));
        }
        // Only the text before an invented name is known. `audit\..*` cannot match after `shop.`, but `sh.*` can.
        let parsed = ParserBuilder::new().unicode(false).utf8(false).build().parse(pattern);
        let Ok(starts) = parsed.map(|parsed| Extractor::new().extract(&parsed)) else { return true };
        let Some(starts) = starts.literals() else { return true };
        self.samples.iter().any(|Sample { topic, .. }| {
            let end = [ANY_SCHEMA[0], ANY_NAME[0]].iter().filter_map(|name| topic.find(name)).min();
            let known = &topic.as_bytes()[..end.unwrap_or(topic.len())];
            starts
                .iter()
                .any(|start| start.as_bytes().iter().zip(known).all(|(a, b)| a.eq_ignore_ascii_case(b)))
        })
    }

    /// Returns whether `pattern` matches the topic of every sample, or of none if `negate` is set.
    pub(super) fn always_matches(&self, pattern: &str, negate: bool) -> bool {
        // Invented names cannot show that a pattern matches no table, so only one for heartbeats is trusted.
        let is_decided = !self.is_open || !has_choices(pattern) && (!negate || pattern.contains("heartbeat"));
        is_decided
            && compile(pattern).is_some_and(|regex| {
                self.samples.iter().all(|sample| regex.is_match(sample.topic.as_bytes()) != negate)
            })
    }

    /// Applies a router, whose pattern is from `option`.
    pub(super) fn route(&mut self, options: &mut Options, option: &str, pattern: &str, replacement: &str) {
        self.router = Some(option.to_owned());
        let Some(router) = Router::new(pattern) else {
            return options.refuse(option, "is not a regular expression that Tidewire can read.");
        };
        let matches = |sample: &Sample| router.whole.is_match(sample.topic.as_bytes());
        let has_any_schema = self.samples.iter().any(|sample| sample.schema == ANY_SCHEMA[0]);
        if has_any_schema && self.samples.iter().all(|sample| matches(sample) == (sample.schema == "public"))
        {
            self.samples.retain(|sample| sample.schema == "public");
            options.report.step(format!(
                "Check that all published tables are in the schema public. {option} renames only their topics, and \
                 Tidewire renames all."
            ));
        }
        if self.is_open && (has_choices(pattern) || !self.samples.iter().all(matches)) {
            let advice =
                if self.is_outbox { "" } else { " If it does, name each table in table.include.list." };
            return options.refuse(
                option,
                format!("may not treat all topics alike, but Tidewire has one template for them.{advice}"),
            );
        }
        // The lists of tables ignore case, so the real name of a table may match although its sample does not.
        if !self.samples.iter().any(matches) {
            return options.refuse(option, "matches no topic of the listed tables. Correct the case of their names, or remove the router.");
        }
        for sample in &mut self.samples {
            let Some(topic) = router.apply(&sample.topic, replacement) else {
                return options.refuse(option, "lacks a group that its replacement refers to.");
            };
            if topic.len() > MAX_ROUTED_BYTES {
                return options.refuse(
                    option,
                    format!("gives a topic over the limit of {MAX_ROUTED_BYTES} characters."),
                );
            }
            if router.leaves_a_rest(&sample.topic) {
                self.partial_match = Some(option.to_owned());
            }
            sample.topic = topic;
        }
    }

    /// Returns the template without routers, from which the sink can derive the prefix.
    pub(super) fn usual_template(&self) -> String {
        format!("{}.{{schema}}.{{table}}", self.prefix)
    }

    /// Sets `topic`, and returns it.
    pub(super) fn translate(&self, options: &mut Options, sink: &mut Section) -> String {
        const PARTIAL: &str = "can match only the start of a topic, as a|ab does in ab. Kafka then replaces that start and \
            keeps the rest, and no single template gives such topics.";
        const UNEVEN: &str =
            "gives topics that are invalid, or that no single template such as app.{schema}.{table} gives.";
        let usual = self.usual_template();
        let template = self.router.as_ref().map_or(usual.clone(), |last| {
            self.template(&usual).unwrap_or_else(|| {
                let (option, reason) =
                    self.partial_match.as_ref().map_or((last, UNEVEN), |option| (option, PARTIAL));
                options.refuse(option, reason);
                String::new()
            })
        });
        sink.set("topic", template.as_str());
        template
    }

    fn template(&self, usual: &str) -> Option<String> {
        let placeholder = if self.is_outbox { "{route}" } else { "{table}" };
        let first = self.samples.first().filter(|first| is_topic_text(&first.topic))?;
        // A name can also occur in the fixed text, as in `orders.orders`, so each of its places is tried.
        let variants = |text: &str, name: &str, placeholder: &str| -> Vec<String> {
            let places = text.rmatch_indices(name).filter(|_| !name.is_empty()).map(|(start, _)| start);
            let replaced =
                places.map(|start| [&text[..start], placeholder, &text[start + name.len()..]].concat());
            replaced.chain([text.to_owned()]).collect()
        };
        let with_name = variants(&first.topic, &first.name, placeholder);
        let derived = with_name.iter().flat_map(|text| variants(text, &first.schema, "{schema}"));
        (!self.is_outbox).then(|| usual.to_owned()).into_iter().chain(derived).find(|template| {
            self.samples.iter().all(|Sample { schema, name, topic }| {
                let filled = template.replace("{schema}", schema).replace(placeholder, name);
                filled == *topic && is_topic_text(topic) && !matches!(topic.as_str(), "" | "." | "..")
            })
        })
    }

    pub(super) fn check_encoding(&self, options: &mut Options, encoding: &Encoding) {
        for option in self.schema_renames.iter().filter(|_| encoding.has_schemas() && !self.is_outbox) {
            options.refuse(
                option,
                "also renames the schemas in the messages, so it fits only JSON without schemas.",
            );
        }
    }
}

fn is_topic_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "._-".contains(character)
}

/// Kafka allows 249 characters. The rest is left for the names of tables.
fn is_topic_text(text: &str) -> bool {
    text.len() <= 200 && text.chars().all(is_topic_character)
}

/// Whether a pattern may treat some names specially, which invented names would not reveal.
fn has_choices(pattern: &str) -> bool {
    let plain =
        ["(?<", "(?:", "*?", "+?"].iter().fold(pattern.to_owned(), |text, syntax| text.replace(syntax, ""));
    plain.contains(['|', '?', '{']) || pattern.contains(")*")
}

/// The pattern of a router, which Kafka uses twice: to test the whole topic, and then to search for the text to replace.
struct Router {
    whole: Regex,
    search: Regex,
}

impl Router {
    fn new(pattern: &str) -> Option<Self> {
        Some(Self {
            whole: compile(pattern)?,
            search: RegexBuilder::new(pattern).unicode(false).build().ok()?,
        })
    }

    /// Returns the first match in a topic that the pattern matches whole. It starts at 0, but may end early: `a|ab`
    /// matches all of `ab`, but finds only `a` in it.
    fn first_match<'t>(&self, topic: &'t str) -> Option<Captures<'t>> {
        self.search.captures(topic.as_bytes()).filter(|_| self.whole.is_match(topic.as_bytes()))
    }

    fn leaves_a_rest(&self, topic: &str) -> bool {
        self.first_match(topic).is_some_and(|captures| captures[0].len() < topic.len())
    }

    /// Returns the new topic as Java's `replaceFirst` does, or `None` if the replacement is invalid.
    fn apply(&self, topic: &str, replacement: &str) -> Option<String> {
        let Some(captures) = self.first_match(topic) else { return Some(topic.to_owned()) };
        Some(substitute(replacement, &captures)? + topic.get(captures[0].len()..)?)
    }
}

/// Like Kafka's routers, the result matches only whole names, and its classes only ASCII.
fn compile(pattern: &str) -> Option<Regex> {
    RegexBuilder::new(&format!("^(?:{pattern})$")).unicode(false).build().ok()
}

/// Fills in a replacement as Java does, where `$1_x` is the first group and `_x`. Stops once the result is too long.
fn substitute(replacement: &str, captures: &Captures<'_>) -> Option<String> {
    let (mut topic, mut characters) = (String::new(), replacement.chars().peekable());
    while let Some(character) = characters.next().filter(|_| topic.len() <= MAX_ROUTED_BYTES) {
        match character {
            '\\' => topic.push(characters.next()?),
            '$' => {
                let group = match characters.next()? {
                    '{' => Some(
                        captures.name(&characters.by_ref().take_while(|c| *c != '}').collect::<String>())?,
                    ),
                    digit => {
                        let append = |number: usize, digit: &char| {
                            Some(number * 10 + digit.to_digit(10)? as usize).filter(|n| *n < captures.len())
                        };
                        // A further digit belongs to the number only if there is such a group.
                        let mut number = append(0, &digit)?;
                        while let Some(longer) = characters.peek().and_then(|digit| append(number, digit)) {
                            number = longer;
                            characters.next();
                        }
                        captures.get(number)
                    }
                };
                topic += str::from_utf8(group.map_or(&[], |group| group.as_bytes())).ok()?;
            }
            _ => topic.push(character),
        }
    }
    Some(topic)
}
