//! No test may ask a cloud for the machine's credentials.

/// The ways to write that setting, without spaces, quotes and backslashes.
const MACHINE_CREDENTIALS: [&str; 3] =
    ["credentials=machine", "credentials:machine", "CredentialSource::Machine"];

/// Finds tests and scripts that give a store the machine's identity, which makes it contact a metadata service.
pub(super) fn machine_credentials_in_tests(path: &str, text: &str) -> Vec<String> {
    let is_test = ["tests/", "scripts/", "examples/", ".ci/"].iter().any(|folder| path.starts_with(folder))
        || path.contains("/tests/")
        || path.ends_with("tests.rs");
    let start = if is_test { Some(0) } else { text.find("#[cfg(test)]\nmod tests {") };
    let Some(start) = start.filter(|_| path != "tests/tidy/src/credentials.rs") else { return Vec::new() };
    let uses_machine = |line: &str| {
        let bare = line.replace([' ', '"', '\'', '\\'], "");
        MACHINE_CREDENTIALS.iter().any(|setting| bare.contains(setting))
    };
    let lines = text.lines().zip(1..).skip(text[..start].lines().count());
    lines
        .filter(|(line, _)| line.contains("achine") && uses_machine(line))
        .map(|(_, number)| format!("{path}:{number}: tests must use dummy credentials, not the machine's"))
        .collect()
}

#[test]
fn a_test_with_the_credentials_of_the_machine_is_caught() {
    let caught = |path, text: &str| machine_credentials_in_tests(path, text).len();
    let setting = r#"let text = "credentials = \"machine\"";"#;
    assert_eq!(caught("tidewire/tests/processes/site/mod.rs", setting), 1);
    assert_eq!(caught("connectors/src/stores/tests/real.rs", "Some(CredentialSource::Machine)"), 1);
    assert_eq!(caught("connectors/src/stores/config.rs", setting), 0);
    assert_eq!(
        caught("connectors/src/stores/config.rs", &format!("#[cfg(test)]\nmod tests {{\n{setting}")),
        1
    );
}
