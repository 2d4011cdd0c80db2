//! The rule about prose: comments, texts and pages speak plain English and the field's own words, so that a reader who
//! knows databases needs no glossary of the house.

use super::source::Source;

/// Words that only insiders understand, each with what to write instead. A phrase matches word by word, also across the
/// lines of a comment. Code in backticks or a block is exempt, as are braces in a text and texts of one word: settings,
/// metrics and commands keep their names.
const DIALECT: &[(&[&str], &str)] = &[
    (&["whoever", "whomever"], "name the subject: the caller, the reader, the peer"),
    (&["what waits", "what comes", "what arrives"], "name the subject: the pages, the records, the writes"),
    (&["on order"], "\"with fault injection\""),
    (
        &[
            "ends in order",
            "end in order",
            "ended in order",
            "stops in order",
            "stop in order",
            "stopped in order",
        ],
        "\"cleanly\"",
    ),
    (&["closes in order", "close in order", "closed in order"], "\"cleanly\""),
    (&["the dead are", "the dead were", "the dead leave", "the dead may", "the dead go"], "\"tombstones\""),
    (&["keeps the dead", "keep the dead", "forget the dead", "miss the dead"], "\"tombstones\""),
    (
        &["told of", "is told", "are told", "was told", "were told", "be told", "been told"],
        "\"reported\", \"notified\"",
    ),
    (&["news"], "\"signal\", \"change\", \"notification\""),
    (&["a letter", "the letter", "the letters", "its letters"], "\"dead letter\""),
    (&["duty"], "\"slot\", \"task\""),
    (&["fate", "fates"], "\"outcome\""),
    (&["latch", "latched", "latches"], "\"failure\": in databases a latch is a short lock"),
    (&["canaries", "a canary", "the canary"], "\"latency probe\""),
    (&["sieve", "sieves"], "\"filter\""),
    (&["wave", "waves"], "\"batch of pages\""),
    (&["stranger", "strangers"], "\"unknown client\", \"pending connection\""),
    (&["underway"], "\"in flight\""),
];
/// Words after which `told` is plain English: told to stop, told apart.
const PLAIN_AFTER_TOLD: &[&str] = &["to", "apart"];

/// A word, where it stands, and whether nothing but space and comment marks lies between it and the one before.
struct Word {
    at: usize,
    text: String,
    follows: bool,
}

pub(super) fn dialect(source: &Source) -> Vec<String> {
    let comments = findings(&source.path, &without_code_blocks(&source.comments));
    comments.into_iter().chain(findings(&source.path, &source.texts)).collect()
}

pub(super) fn dialect_of_page(path: &str, page: &str) -> Vec<String> {
    findings(path, &without_code_blocks(page))
}

fn findings(path: &str, prose: &str) -> Vec<String> {
    let words = words_of(prose);
    let mut findings = Vec::new();
    for at in 0..words.len() {
        for (phrases, plain) in DIALECT {
            for phrase in phrases.iter().filter(|phrase| says(&words[at..], phrase)) {
                let line = 1 + prose[..words[at].at].matches('\n').count();
                findings.push(format!("{path}:{line}: {phrase:?} is house dialect; better: {plain}"));
            }
        }
    }
    findings
}

fn says(words: &[Word], phrase: &str) -> bool {
    let mut length = 0;
    for (at, wanted) in phrase.split(' ').enumerate() {
        if words.get(at).is_none_or(|word| word.text != wanted || (at > 0 && !word.follows)) {
            return false;
        }
        length = at + 1;
    }
    let next = words.get(length).filter(|word| word.follows);
    !(phrase.ends_with("told") && next.is_some_and(|next| PLAIN_AFTER_TOLD.contains(&next.text.as_str())))
}

fn words_of(prose: &str) -> Vec<Word> {
    let mut words: Vec<Word> = Vec::new();
    let (mut in_code, mut follows) = (false, false);
    for (at, c) in prose.char_indices() {
        match c {
            '`' => (in_code, follows) = (!in_code, false),
            '{' | '}' => (in_code, follows) = (c == '{', false),
            '\n' => in_code = false,
            _ if in_code => {}
            _ if c.is_alphanumeric() || matches!(c, '_' | '-') => {
                match words.last_mut().filter(|word| word.at + word.text.len() == at) {
                    Some(word) => word.text.push(c.to_ascii_lowercase()),
                    None => words.push(Word { at, text: c.to_ascii_lowercase().into(), follows }),
                }
                follows = true;
            }
            _ => follows &= c.is_whitespace() || matches!(c, '/' | '!' | '*'),
        }
    }
    let is_name =
        |word: &Word| prose[..word.at].ends_with('"') && prose[word.at + word.text.len()..].starts_with('"');
    words.retain(|word| !is_name(word));
    words
}

/// The prose with the inside of its code blocks blank, and the same lines. In a comment a block begins behind the marks.
fn without_code_blocks(prose: &str) -> String {
    let mut in_block = false;
    let lines = prose.lines().map(|line| {
        let fence = line.trim_start_matches([' ', '/', '!', '*']).starts_with("```");
        in_block ^= fence;
        if in_block || fence { "" } else { line }
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn caught(text: &str) -> usize {
        dialect(&Source::new("core/src/x.rs", text)).len()
    }

    #[test]
    fn dialect_in_comments_and_texts_is_caught() {
        for bad in [
            "//! For whoever reads the log.",
            "/// Drops what\n    /// waits of an origin.",
            "fn f() {} // the link ends in order",
            "let text = \"the dead are kept\";",
            "panic!(r#\"nobody was told\"#)",
            "/* Its Fate is written. */",
        ] {
            assert_eq!(caught(bad), 1, "{bad}");
        }
    }

    #[test]
    fn plain_english_and_code_are_not_dialect() {
        for good in [
            "let (fate, news) = (whoever, latch);",
            "// The setting `canary`, the metric `tidewire_news_total`.",
            "/// ```\n/// let letters = news; // for whoever\n/// ```\n/// The log.",
            "let text = (\"stranger\", \"hangs {wave}\");",
            "/// The records, in order. The dead letters are kept.",
            "// The sender ends. In order of partition, the next one starts.",
            "// The server is told to stop; the two cannot be told apart.",
        ] {
            assert_eq!(caught(good), 0, "{good}");
        }
    }

    #[test]
    fn a_page_is_read_without_its_code_blocks() {
        let page = "Who\n```sh\nwhoever\n```\nasks, `news`.\nNews: none.";
        assert_eq!(
            dialect_of_page("docs/x.md", page),
            ["docs/x.md:6: \"news\" is house dialect; better: \"signal\", \"change\", \"notification\""]
        );
    }
}
