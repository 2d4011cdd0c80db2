//! A build must not call itself by the version of a release, or neither `doctor` nor an operator can tell them apart.

/// The major and minor number of a version such as `0.4` or `0.5.0`.
fn major_and_minor(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// Checks `version` against the recorded `commits`, whose versions are in the table of `tidewire/tests/released/README.md`.
fn findings(version: &str, commits: &[&str], table: &str) -> Vec<String> {
    let finding = |commit: &&str| {
        let cell =
            table.lines().find_map(|row| row.strip_prefix(&format!("| `{commit}` | "))?.strip_suffix(" |"));
        match cell.and_then(major_and_minor) {
            None => Some(format!("tidewire/tests/released/README.md gives no version for {commit}")),
            released if major_and_minor(version) > released => None,
            Some(_) => {
                Some(format!("raise the version in Cargo.toml: {version} is not above that of {commit}"))
            }
        }
    };
    commits.iter().filter_map(finding).collect()
}

#[test]
fn the_version_is_above_that_of_every_recorded_release() {
    let files = super::project();
    let commits: Vec<&str> = files
        .iter()
        .filter_map(|(path, _)| path.strip_prefix("tidewire/tests/released/")?.strip_suffix("/data.json"))
        .collect();
    assert!(commits.contains(&"d916295"), "the recordings were not found: {commits:?}");
    let found = findings(
        env!("CARGO_PKG_VERSION"),
        &commits,
        include_str!("../../../tidewire/tests/released/README.md"),
    );
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn a_released_version_and_a_release_without_a_version_are_caught() {
    let count =
        |version, commits: &[&str]| findings(version, commits, "| `old` | 0.3 |\n| `new` | 0.9 |\n").len();
    assert_eq!([count("0.10.0", &["old", "new"]), count("1.0.0", &["old", "new"])], [0, 0]);
    assert_eq!([count("0.9.0", &["old", "new"]), count("0.3.0", &["old", "new"])], [1, 2]);
    assert_eq!(count("0.10.0", &["unlisted"]), 1);
}
