//! [`PatternList`]: Debezium's lists of regular expressions, which match whole names in any case.

use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{Ast, ClassSet, ClassSetItem, RepetitionKind};

use super::files::split_unescaped;
use super::options::Options;
use super::report::sql_literal;

/// A pattern with more alternatives is treated like a wildcard.
const MAX_ALTERNATIVES: usize = 4096;
/// Java's syntax that PostgreSQL lacks or reads differently.
const ONLY_JAVA: [&str; 10] = [r"\Q", r"\p", r"\P", r"\b", r"\B", r"\z", "&&", "*+", "++", "?+"];
const LOOKAROUND: [&str; 4] = ["(?=", "(?!", "(?<=", "(?<!"];

#[derive(Clone, Copy, PartialEq)]
enum Token {
    Literal(char),
    /// A dot without a backslash, which most authors mean literally.
    AnyCharacter,
    Wildcard,
}

/// One alternative of a pattern, split at its dots. `public\.a.*` has the parts `Some("public")` and `None`.
pub(super) struct Alternative {
    pub(super) parts: Vec<Option<String>>,
    /// Whether the last separator has a backslash. After `.*`, a bare dot can also match a character of the last part.
    pub(super) has_exact_last_dot: bool,
}

#[derive(Default)]
pub(super) struct PatternList {
    patterns: Vec<String>,
}

impl PatternList {
    pub(super) fn parse(list: &str) -> Self {
        let items = split_unescaped(list, &[',']).into_iter().map(str::trim).filter(|item| !item.is_empty());
        Self { patterns: items.map(|item| item.replace(r"\,", ",").replace("(?i)", "")).collect() }
    }

    /// Takes a list, and refuses it unless PostgreSQL can evaluate it.
    pub(super) fn take(options: &mut Options, name: &str) -> Self {
        let Self { patterns } = Self::parse(&options.take(name).unwrap_or_default());
        for pattern in &patterns {
            // Both Java and PostgreSQL have lookaround, but this parser does not.
            let plain = LOOKAROUND.iter().fold(pattern.clone(), |text, start| text.replace(start, "("));
            let has_special_group = plain.replace("(?:", "(").contains("(?");
            if has_special_group
                || ONLY_JAVA.iter().any(|syntax| plain.contains(syntax))
                || Parser::new().parse(&plain).is_err()
            {
                options.refuse(
                    name,
                    format!("{pattern} is not a regular expression that PostgreSQL reads as Java does."),
                );
            }
        }
        Self { patterns }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.patterns.is_empty()
    }

    /// Returns the patterns that have a wildcard, and so can match names that do not exist yet.
    pub(super) fn with_wildcards(&self) -> Self {
        let open = self.alternatives().filter(|(_, alternative)| alternative.parts.contains(&None));
        let mut patterns: Vec<_> = open.map(|(pattern, _)| pattern.to_owned()).collect();
        patterns.dedup();
        Self { patterns }
    }

    /// Returns the patterns that make no exception through lookaround.
    pub(super) fn without_lookaround(mut self) -> Self {
        self.patterns.retain(|pattern| !LOOKAROUND.iter().any(|start| pattern.contains(start)));
        self
    }

    /// Returns an SQL condition that is true if the list matches `expression`.
    pub(super) fn sql_match(&self, expression: &str) -> String {
        format!("{expression} ~* {}", sql_literal(&format!("^({})$", self.patterns.join("|"))))
    }

    /// Returns the alternatives of all patterns, each with its pattern.
    pub(super) fn alternatives(&self) -> impl Iterator<Item = (&str, Alternative)> {
        self.patterns.iter().flat_map(|pattern| {
            let sequences = Parser::new().parse(pattern).map_or_else(|_| wildcard(), |ast| expand(&ast));
            sequences.into_iter().map(move |tokens| (pattern.as_str(), Alternative::of(&tokens)))
        })
    }
}

impl Alternative {
    fn of(tokens: &[Token]) -> Self {
        let is_dot = |token: &Token| matches!(token, Token::Literal('.') | Token::AnyCharacter);
        let literal =
            |token: &Token| if let Token::Literal(character) = token { Some(*character) } else { None };
        Self {
            parts: tokens.split(is_dot).map(|part| part.iter().map(literal).collect()).collect(),
            has_exact_last_dot: tokens.iter().rfind(|token| is_dot(token)) == Some(&Token::Literal('.')),
        }
    }
}

fn wildcard() -> Vec<Vec<Token>> {
    vec![vec![Token::Wildcard]]
}

/// Multiplies out the alternatives, so that `a(b|c)` becomes `ab` and `ac`.
fn expand(ast: &Ast) -> Vec<Vec<Token>> {
    match ast {
        Ast::Empty(_) | Ast::Assertion(_) => vec![Vec::new()],
        Ast::Literal(literal) => vec![vec![Token::Literal(literal.c)]],
        Ast::Dot(_) => vec![vec![Token::AnyCharacter]],
        Ast::Group(group) => expand(&group.ast),
        Ast::Alternation(alternation) => alternation.asts.iter().flat_map(expand).collect(),
        Ast::Repetition(repetition) if repetition.op.kind == RepetitionKind::ZeroOrOne => {
            [expand(&repetition.ast), vec![Vec::new()]].concat()
        }
        Ast::ClassBracketed(class) => match &class.kind {
            ClassSet::Item(ClassSetItem::Literal(literal)) if !class.negated => {
                vec![vec![Token::Literal(literal.c)]]
            }
            _ => wildcard(),
        },
        Ast::Concat(concat) => concat.asts.iter().map(expand).fold(vec![Vec::new()], |starts, mut ends| {
            if starts.len() * ends.len() > MAX_ALTERNATIVES {
                ends = wildcard();
            }
            starts.iter().flat_map(|start| ends.iter().map(move |end| [&start[..], end].concat())).collect()
        }),
        _ => wildcard(),
    }
}
