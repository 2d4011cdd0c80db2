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

#[test]
fn every_configuration_keeps_its_data_in_the_volume() {
    for name in ["Dockerfile", "eu-west.toml", "us-east.toml", "nodes/tidewire.toml", "nodes/kubernetes.yaml"]
    {
        let text = std::fs::read_to_string(file(name)).expect(name);
        assert!(text.contains(r#"data_dir = "/var/lib/tidewire/data""#), "{name}");
    }
    assert!(
        tidewire::config::example().contains("\ndata_dir = \"./data\""),
        "the Dockerfile replaces this line"
    );
}

#[cfg(feature = "kafka")]
#[test]
fn the_sites_of_the_compose_file_are_valid_and_check_the_host_header() {
    for site in ["eu-west", "us-east"] {
        let config = tidewire::config::load(&file(&format!("{site}.toml"))).expect("a valid file");
        assert_eq!(config.listen.names, [site]);
    }
}

/// Runs `config check` on the settings of a node, and returns its output.
#[cfg(all(feature = "buckets", feature = "postgres"))]
fn check_node(settings: &str, node: &str, url: &str) -> String {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("tidewire.toml");
    std::fs::write(&path, settings).expect("written");
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.env_clear().env("TIDEWIRE__SITE__NODE", node).env("TIDEWIRE__SITE__URL", url);
    let output = command.args(["config", "check"]).arg(path).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[cfg(all(feature = "buckets", feature = "postgres"))]
#[test]
fn the_settings_of_two_nodes_are_valid_in_compose_and_in_kubernetes() {
    let read = |name: &str| std::fs::read_to_string(file(name)).expect(name);
    let values = |text: &str, key: &str| -> Vec<String> {
        text.lines().filter_map(|line| Some(line.trim().strip_prefix(key)?.trim().to_owned())).collect()
    };
    let compose = read("nodes/compose.yaml");
    let (nodes, urls) = (values(&compose, "TIDEWIRE__SITE__NODE:"), values(&compose, "TIDEWIRE__SITE__URL:"));
    assert_eq!((nodes.len(), urls.len()), (2, 2));
    for (node, url) in nodes.iter().zip(&urls) {
        let output = check_node(&read("nodes/tidewire.toml"), node, url);
        assert_eq!(output, "ok\n");
    }

    let manifests = read("nodes/kubernetes.yaml");
    let (_, rest) = manifests.split_once("tidewire.toml: |\n").expect("a ConfigMap");
    let (settings, _) = rest.split_once("\n---").expect("more manifests");
    let url =
        values(&manifests, "value:").into_iter().find(|value| value.starts_with("http")).expect("a URL");
    let output = check_node(settings, "tidewire-0", &url.replace("$(TIDEWIRE__SITE__NODE)", "tidewire-0"));
    // Only the files of the Secret are missing here.
    assert!(output.lines().all(|line| line == "ok" || line.contains("/etc/tidewire-secrets/")), "{output}");
}
