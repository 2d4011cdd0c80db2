//! Tests `[[sources]]` with a type from a plugin.

use async_trait::async_trait;
use serde::Deserialize;
use tidewire_source::{Source, SourceContext, SourceError};

use crate::config::Types;
use crate::config::file::parse_with;
use crate::config::plugins::problem;
use crate::config::print::{example_with, render};

#[derive(Deserialize)]
struct Feed {
    url: String,
}

#[async_trait]
impl Source for Feed {
    async fn run(&self, _: &mut SourceContext) -> Result<(), SourceError> {
        Err(SourceError::halt("validation must not run a source"))
    }
}

fn types() -> Types {
    let mut types = Types::default();
    types.add_source("feed", |feed: Feed| {
        if feed.url.is_empty() {
            return Err(problem("url", "is empty"));
        }
        Ok(Box::new(feed) as Box<dyn Source>)
    });
    types
}

/// The keys of the source are on lines 6 to 9.
const VALID: &str = "[cluster]\nid = 'a'\n[[trees]]\nname = 't'\n\
                     [[sources]]\nname = 'in'\ntree = 't'\ntype = 'feed'\nurl = 'x'\n";

#[test]
fn each_mistake_in_a_source_is_reported_once_with_its_line_and_key() {
    let again = "url = 'x'\n[[sources]]\nname = 'in'\ntree = 't'\ntype = 'feed'\nurl = 'y'";
    for (right, wrong, line, key, part) in [
        ("name = 'in'", "name = 'In'", 6, "sources[0].name", "source name"),
        ("tree = 't'", "tree = 'u'", 7, "sources[0].tree", "allowed: t"),
        ("tree = 't'", "", 5, "sources[0].tree", "is missing"),
        ("type = 'feed'", "type = 'fed'", 8, "sources[0].type", "did you mean \"feed\""),
        ("url = 'x'", "url = ''", 9, "sources[0].url", "is empty"),
        ("url = 'x'", "url = 'x'\nurk = 1", 10, "sources[0].urk", "did you mean \"url\""),
        ("url = 'x'", "url = 'x'\nowner = 'EU'", 10, "sources[0].owner", "EU"),
        ("url = 'x'", "url = 'x'\nmin_replicas = 0", 10, "sources[0].min_replicas", "1 to 256"),
        ("url = 'x'", again, 11, "sources[1].name", "listed twice"),
    ] {
        let error = parse_with(&VALID.replace(right, wrong), std::iter::empty(), &types()).expect_err(wrong);
        let [problem] = error.problems() else { panic!("{wrong}: {error}") };
        assert_eq!((problem.line, problem.key.as_str()), (Some(line), key), "{error}");
        assert!(problem.message.contains(part), "{error}");
    }
}

#[test]
fn the_shown_settings_of_a_source_can_be_read_back_and_the_example_names_its_keys() {
    let (text, types) = (format!("{VALID}owner = 'b'\nmin_replicas = 3\n"), types());
    let loaded = parse_with(&text, std::iter::empty(), &types).expect("valid");
    let source = &loaded.config.sources[0];
    assert_eq!(
        (source.owner.as_deref(), source.min_replicas, source.settings.len()),
        (Some("b"), Some(3), 1)
    );
    let shown = parse_with(&render(&loaded, &types), std::iter::empty(), &types).expect("valid");
    assert_eq!(shown.config.sources, loaded.config.sources);
    let example = example_with(&types);
    let (_, section) = example.split_once("# [[sources]]").expect("the section is commented out");
    assert!(section.contains("# Keys for type = \"feed\": url"), "{section}");
}
