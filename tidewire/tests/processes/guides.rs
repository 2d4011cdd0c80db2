//! Follows the README and the guides in `docs/guides` as a reader would, in one shell.
//!
//! Every command of an `sh` block must succeed. If a `text` block follows, its lines must appear in the output in that
//! order, with `...` for any text. Such a step only reads, so it is repeated until the servers have caught up. The ports and
//! the path of the checkout are replaced, and nothing else.
#![expect(clippy::disallowed_methods, reason = "runs a real shell in a real directory")]

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;

use super::server::free_ports;
use super::{eventually, now, pause};

/// The commands of one block, and the output that the guide shows for them.
pub(super) struct Step {
    pub(super) commands: String,
    pub(super) output: Option<String>,
}

fn checkout() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace").to_owned()
}

/// Returns a guide, or one section of a page for `PAGE#HEADING`.
pub(super) fn text_of(guide: &str) -> String {
    let (file, heading) =
        guide.split_once('#').map_or((guide, None), |(file, heading)| (file, Some(heading)));
    let page = std::fs::read_to_string(checkout().join("docs/guides").join(file)).expect("the guide");
    let Some(heading) = heading else { return page };
    page.split("\n## ").find(|section| section.starts_with(heading)).expect("the section").to_owned()
}

pub(super) fn steps(guide: &str, mut page: String) -> Vec<Step> {
    // `tidewire init` gives a site three consecutive ports.
    for (first, count) in [(7400, 3), (7410, 3), (7420, 3), (7430, 3), (5433, 1), (8081, 1), (9092, 1)] {
        for (port, free) in (first..first + count).zip(free_ports(count)..) {
            page = page.replace(&format!(":{port}"), &format!(":{free}"));
            page = page.replace(&format!("--port {port}"), &format!("--port {free}"));
        }
    }
    let page = page.replace("~/tidewire", &checkout().to_string_lossy());
    let mut steps: Vec<Step> = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        let (language, text) = block.split_once('\n').expect("a block has lines");
        if language == "text" {
            steps.last_mut().expect("output follows a command").output = Some(text.to_owned());
        } else {
            assert_eq!(language, "sh", "{guide} has a block that is neither commands nor output");
            steps.push(Step { commands: text.to_owned(), output: None });
        }
    }
    steps
}

/// Whether `output` has the lines of `sample` in order. The width of the gaps between words does not matter.
pub(super) fn shows(output: &str, sample: &str) -> bool {
    let words = |line: &str| format!(" {} ", line.split_whitespace().collect::<Vec<_>>().join(" "));
    let mut lines = output.lines().map(words);
    sample.lines().map(words).all(|wanted| {
        lines.any(|line| {
            if !wanted.contains("...") {
                return line == wanted;
            }
            let mut parts = wanted.split("...").map(str::trim);
            parts.try_fold(line.as_str(), |rest, part| Some(rest.split_once(part)?.1)).is_some()
        })
    })
}

/// A shell in an empty directory. Dropping it ends everything that it started.
pub(super) struct Terminal {
    shell: Child,
    dir: TempDir,
}

impl Terminal {
    pub(super) fn open() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let work = dir.path().join("work");
        std::fs::create_dir(&work).expect("a directory");
        let binaries = Path::new(env!("CARGO_BIN_EXE_tidewire")).parent().expect("a directory");
        let path = format!("{}:{}", binaries.display(), std::env::var("PATH").expect("a PATH"));
        let mut shell = Command::new("bash");
        shell.current_dir(work).env("PATH", path).env("STEP", dir.path()).env_remove("CARGO_TARGET_DIR");
        Self { shell: shell.process_group(0).stdin(Stdio::piped()).spawn().expect("bash starts"), dir }
    }

    /// Returns whether all commands succeeded, and their output.
    pub(super) fn run(&mut self, commands: &str, seconds: u64) -> (bool, String) {
        let file = |name: &str| self.dir.path().join(name);
        let script = format!("trap 'failed=1' ERR\n{commands}\ntrap - ERR\n");
        std::fs::write(file("commands"), script).expect("written");
        std::fs::write(file("failed"), "").expect("written");
        // Background jobs of earlier commands still have that file open, and must not write into the new output.
        let _missing_at_first = std::fs::remove_file(file("output"));
        let line =
            r#"failed=0; . "$STEP/commands" </dev/null >"$STEP/output" 2>&1; echo $failed >"$STEP/failed""#;
        writeln!(self.shell.stdin.as_mut().expect("piped"), "{line}").expect("the shell reads");
        let read = |name: &str| std::fs::read_to_string(file(name)).expect("readable");
        let failed = eventually(commands, seconds, || read("failed").chars().next());
        (failed == '0', read("output"))
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _gone = kill_process_group(Pid::from_child(&self.shell), Signal::KILL);
        let _gone = self.shell.wait();
        // These servers have their own process groups, and are still running if their guide failed.
        for (script, folder) in [("kafka", "broker"), ("registry", "registry"), ("stores", "database")] {
            let folder = self.dir.path().join("work").join(folder);
            if folder.exists() {
                let mut stop = Command::new(checkout().join("scripts").join(script));
                let _gone = stop.arg("stop").arg(folder).args((script == "kafka").then_some("-9")).status();
            }
        }
    }
}

#[test]
fn a_background_job_does_not_write_into_the_output_of_later_commands() {
    let mut terminal = Terminal::open();
    terminal.run("(until [ -e go ]; do sleep 0.01; done; echo background) &", 60);
    assert_eq!(terminal.run("echo own; touch go; wait", 60), (true, "own\n".to_owned()));
}

fn follow(guide: &str, seconds: u64) {
    follow_text(guide, text_of(guide), seconds);
}

/// Runs the commands in the text of a guide, allowing each step `seconds`.
fn follow_text(guide: &str, text: String, seconds: u64) {
    let steps = steps(guide, text);
    assert!(steps.iter().any(|step| step.output.is_some()), "{guide} shows no output to compare");
    let mut terminal = Terminal::open();
    for Step { commands, output: sample } in steps {
        let deadline = now() + Duration::from_secs(seconds);
        loop {
            let (succeeded, output) = terminal.run(&commands, seconds);
            if succeeded && sample.as_ref().is_none_or(|sample| shows(&output, sample)) {
                break;
            }
            assert!(
                sample.is_some() && now() < deadline,
                "{guide}:\n{commands}printed:\n{output}\nthe guide shows:\n{}",
                sample.unwrap_or_default()
            );
            pause(200);
        }
    }
}

/// The commands above these sections build Tidewire or run these tests. The Rust code below them is a doc test of `examples`.
#[test]
#[cfg(feature = "kafka")]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_the_commands_of_the_readme_work() {
    let sections = ["Replicate between sites", "Stream into Kafka"];
    let text = sections.map(|heading| text_of(&format!("../../README.md#{heading}"))).join("\n");
    let blocks = |text: &str| text.matches("```sh").count();
    assert_eq!(blocks(&text_of("../../README.md")), 1 + blocks(&text), "another section has commands");
    follow_text("README.md", text, 200);
}

#[test]
fn the_guide_to_two_sites_works() {
    follow("two-sites.md", 60);
}

#[test]
#[ignore = "needs curl: scripts/test all"]
fn the_guide_to_three_sites_works() {
    follow("three-sites.md", 120);
}

#[test]
#[cfg(feature = "http")]
#[ignore = "needs Python: scripts/test all"]
fn the_guide_to_sinks_in_any_language_works() {
    let mut page = text_of("any-language.md");
    // The page shows the programs that `scripts/lint` checks.
    for name in ["receiver.py", "reader.py"] {
        let program = std::fs::read_to_string(checkout().join("examples/python").join(name)).expect(name);
        let block = format!("```python\n{program}```");
        assert!(page.contains(&block), "the guide differs from examples/python/{name}");
        page = page.replace(&block, &format!("```sh\ncat > {name} <<'END'\n{program}END\n```"));
    }
    follow_text("any-language.md", page, 120);
}

#[test]
fn the_guide_to_two_nodes_works() {
    follow("two-nodes.md", 60);
}

#[test]
fn the_guide_to_orders_and_stock_works() {
    follow("../data/transactions.md#Orders and stock on two sites", 60);
}

#[test]
#[ignore = "needs curl: scripts/test all"]
fn the_guide_to_losing_a_site_works() {
    follow("losing-a-site.md", 60);
}

#[test]
#[cfg(feature = "kafka")]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_the_guide_to_kafka_works() {
    follow("kafka.md", 200);
}

#[test]
#[cfg(all(feature = "kafka", feature = "postgres"))]
#[ignore = "needs Kafka and PostgreSQL: scripts/test services"]
fn needs_kafka_the_guide_to_shops_works() {
    follow("shops.md", 200);
}

#[test]
#[cfg(feature = "kafka")]
#[ignore = "starts a broker of its own: scripts/nightly guides"]
fn the_guide_to_the_outbox_works() {
    follow("outbox.md", 200);
}

#[test]
#[cfg(all(feature = "avro", feature = "postgres"))]
#[ignore = "starts PostgreSQL, Kafka and a schema registry: scripts/nightly guides"]
fn the_guide_from_postgres_to_kafka_works() {
    follow("postgres-to-kafka.md", 300);
}

#[test]
#[ignore = "builds a server from scratch: scripts/nightly guides"]
fn the_guide_to_plugins_works() {
    follow("plugin.md", 1200);
}

#[test]
fn a_guide_fails_on_a_failed_command_or_other_output() {
    let mut terminal = Terminal::open();
    assert_eq!(terminal.run("false\nword=kept\necho done", 60), (false, "done\n".to_owned()));
    assert_eq!(terminal.run("echo $word", 60), (true, "kept\n".to_owned()));
    assert!(shows("a  1\nb\t2 x\nc 3\n", "a 1\nb ... x\n"));
    assert!(!shows("a 1\nb 2\n", "b 2\na 1\n"));
    assert!(!shows("a 12\n", "a 1\n"));
}
