//! The profile `dist` inherits from `release`, and must not inherit the crates that `release` leaves unoptimized.

/// The crates for which a profile of `manifest` sets the optimization level to `level`.
fn crates_at<'a>(manifest: &'a str, profile: &str, level: u8) -> Vec<&'a str> {
    let (heading, setting) = (format!("[profile.{profile}.package]"), format!(".opt-level = {level}"));
    let section = manifest
        .lines()
        .skip_while(|line| *line != heading)
        .skip(1)
        .take_while(|line| !line.starts_with('['));
    section.filter_map(|line| line.strip_suffix(&setting)).collect()
}

#[test]
fn dist_optimizes_every_crate_that_release_does_not() {
    let manifest = include_str!("../../../Cargo.toml");
    let unoptimized = crates_at(manifest, "release", 0);
    assert!(unoptimized.contains(&"tidewire-cluster"), "the list was not found: {unoptimized:?}");
    assert_eq!(crates_at(manifest, "dist", 3), unoptimized);
}
