//! Checks the files in `container/` as far as that is possible without a container runtime.
#![expect(clippy::disallowed_methods, reason = "reads files of the checkout")]

use std::path::{Path, PathBuf};

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../container").join(name)
}

#[test]
fn the_image_is_a_full_build_with_certificates_and_a_numeric_user() {
    let text = std::fs::read_to_string(file("Dockerfile")).expect("a Dockerfile");
    let (build, image) = text.rsplit_once("\nFROM ").expect("two stages");
    assert!(build.contains("--features full"));
    let install = image.lines().find(|line| line.contains("apt-get install")).expect("packages");
    assert!(install.contains("ca-certificates") && install.contains("libssl3"), "{install}");
    let user = image.lines().find_map(|line| line.strip_prefix("USER ")).expect("a user");
    assert!(user.split(':').all(|id| id.parse::<u32>().is_ok_and(|id| id > 0)), "{user}");
}

#[cfg(feature = "kafka")]
#[test]
fn the_sites_of_the_compose_file_are_valid_and_check_the_host_header() {
    for site in ["eu-west", "us-east"] {
        let config = tidewire::config::load(&file(&format!("{site}.toml"))).expect("a valid file");
        assert_eq!(config.listen.names, [site]);
    }
}
