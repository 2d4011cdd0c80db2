//! The simulation and the dashboard recognize a health problem by its kind and subject, never by its wording.

use super::source::Source;

const SIMULATION: [&str; 2] = ["tests/src/", "tests/tests/"];
/// What the simulation may do with the health reasons: check that there are none. Spaces do not count.
const CHECKS_FOR_NONE: [&str; 2] = [".is_empty()", ",[\"\";0]"];
/// The fields of a status that hold the text of a problem, and the methods that search in text.
const TEXT_FIELDS: [&str; 5] = ["reason", "reasons", "problem", "description", "advice"];
const SEARCHES: [&str; 6] = [".includes(", ".startsWith(", ".endsWith(", ".match(", ".search(", ".indexOf("];

/// The start of `text` without white space, because the formatter may break a line anywhere.
fn compact(text: &str) -> String {
    text.chars().filter(|c| !c.is_whitespace()).take(20).collect()
}

/// The simulation does not read the text of health or readiness reasons.
pub(super) fn reasons_in_the_simulation(source: &Source) -> Vec<String> {
    if !SIMULATION.iter().any(|folder| source.path.starts_with(folder)) {
        return Vec::new();
    }
    let is_followed_by = |at: usize, word: &str, endings: &[&str]| {
        let rest = compact(&source.text[at + word.len()..]);
        endings.iter().any(|ending| rest.starts_with(ending))
    };
    let fields = source.words("reasons").filter(|at| source.code[..*at].ends_with('.'));
    fields
        .filter(|at| !is_followed_by(*at, "reasons", &CHECKS_FOR_NONE))
        .map(|at| source.finding(at, "select the problem by its kind, with `ProblemQueries`"))
        .collect()
}

/// The dashboard does not search in the text of a problem. This goes by the names of fields and variables.
pub(super) fn searches_in_the_dashboard(path: &str, text: &str) -> Vec<String> {
    if !path.contains("/ui/page/") || !path.ends_with(".js") {
        return Vec::new();
    }
    let searches_text = |line: &str| {
        let line = line.replace("?.", ".").replace("Reason", "reason");
        TEXT_FIELDS
            .iter()
            .any(|field| SEARCHES.iter().any(|search| line.contains(&format!("{field}{search}"))))
    };
    let found = text.lines().zip(1..).filter(|(line, _)| searches_text(line));
    found.map(|(_, number)| format!("{path}:{number}: select the problem by its kind and subject")).collect()
}

#[test]
fn a_simulation_that_reads_health_reasons_is_caught() {
    let caught = |path, text| reasons_in_the_simulation(&Source::new(path, text)).len();
    for text in ["health.reasons.join(x)", "let all = health\n.reasons;", "site.readiness(true).reasons[0]"] {
        assert_eq!(caught("tests/tests/x.rs", text), 1, "{text}");
        assert_eq!(caught("tidewire/tests/x.rs", text), 0, "{text}");
    }
    for text in
        ["assert_eq!(health.reasons, [\"\"; 0])", "health.reasons.is_empty()", "site.readiness(true).ready"]
    {
        assert_eq!(caught("tests/src/x.rs", text), 0, "{text}");
    }
}

#[test]
fn a_dashboard_that_searches_in_a_reason_is_caught() {
    let caught = |text| searches_in_the_dashboard("http/ui/page/x.js", text).len();
    assert_eq!(caught("healthReason.includes(name)\nproblem.description?.startsWith('sink')"), 2);
    assert_eq!(caught("kinds.includes(problem.kind)"), 0);
}
