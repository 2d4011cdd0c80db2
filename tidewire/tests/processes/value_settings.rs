//! The settings for values on disk, as an operator uses them.

use std::process::Command;

use super::eventually;
use super::server::Server;

#[test]
fn a_created_tree_keeps_its_values_on_disk_and_reports_a_low_limit_of_open_files() {
    let (mut server, mut limited) = (Server::new("a"), Command::new("sh"));
    limited.args(["-c", "ulimit -n 200 && exec \"$@\"", "sh", env!("CARGO_BIN_EXE_tidewire")]);
    limited.args(["serve", "-c"]).arg(server.config());
    server.start_with(limited);
    let (code, output) = server.tidewire(&["trees", "create", "large", "values=disc"]);
    assert!(code != Some(0) && output.contains("did you mean \"disk\""), "{output}");
    let (code, output) =
        server.tidewire(&["trees", "create", "large", "values=disk", "value_buffer_bytes=1KiB"]);
    assert_eq!(code, Some(0), "{output}");

    let (api, value) = (server.api().on("large"), "v".repeat(4_000));
    assert!((0..60).all(|key| api.wrote(&format!("key-{key}"), &value)));
    eventually("health reports the number of files", 60, || {
        let status = api.json("/v1/status")?;
        status["problems"]
            .as_array()?
            .iter()
            .any(|problem| problem["kind"] == "too_many_value_files")
            .then_some(())
    });
    let (_, output) = server.tidewire(&["status"]);
    assert!(output.contains("tree large has") && output.contains("in value files"), "{output}");
    let (code, output) = server.tidewire(&["trees", "set", "large", "value_buffer_bytes=2KiB"]);
    assert!(code == Some(0) && output.contains("value_buffer_bytes"), "{output}");

    server.kill();
    server.start();
    let api = server.api().on("large");
    assert_eq!(api.json("/v1/status").expect("a status")["values"]["large"]["setting"], "disk");
    assert!((0..60).all(|key| api.value(&format!("key-{key}")).as_ref() == Some(&value)));
}
