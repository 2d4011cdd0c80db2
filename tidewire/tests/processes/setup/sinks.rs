//! Sinks that were added, changed or removed by command, after their site has lost its disk.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use parking_lot::Mutex;

use super::super::{now, pause};
use super::Operator;
use super::recovery::FUNCTIONS;

/// `add NAME` adds a sink that posts to `$hook/NAME`. `unrecorded` runs a command without the operator's folder.
const SINK_FUNCTIONS: &str = r#"
add() {
    printf 'name = "%s"\ntree = "t"\ntype = "http"\nurl = "%s"\nheaders_file = "key"\n' $1 $hook/$1 > sink.toml
    ${2:-tidewire} sinks add sink.toml
}
unrecorded() {
    TIDEWIRE_PROFILE= tidewire "$@" --url https://127.0.0.1:$((${a#*:} + 1)) --ca shop/a/ca.crt --token-file shop/a/admin.token
}
tidewire init shop a=$a b=$b --tree t
mkdir shop/a/secrets; echo 'Authorization: Bearer hidden-words' > shop/a/secrets/key
sed -i '/^data_dir/a secrets_dir = "secrets"' shop/a/tidewire.toml
copy a b; start a b
"#;

/// Two sites, and a receiver that keeps the first line and the body of each request.
struct Deployment {
    operator: Operator,
    requests: Arc<Mutex<Vec<String>>>,
}

fn receive(mut socket: &TcpStream, requests: &Mutex<Vec<String>>) -> Option<()> {
    let mut reader = BufReader::new(socket);
    let head: Vec<String> =
        (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length =
        head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok())?;
    let mut body = String::new();
    reader.take(length).read_to_string(&mut body).ok()?;
    requests.lock().push(format!("{} {body}", head[0]));
    socket.write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n").ok()
}

impl Deployment {
    fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let (mut operator, requests) = (Operator::new(), Arc::new(Mutex::default()));
        let (address, received) = (listener.local_addr().expect("bound"), Arc::clone(&requests));
        #[expect(clippy::disallowed_methods, reason = "receives from real processes")]
        std::thread::spawn(move || {
            listener.incoming().flatten().for_each(|socket| _ = receive(&socket, &received))
        });
        operator.run(&format!("hook=http://{address}\n{FUNCTIONS}{SINK_FUNCTIONS}"));
        operator.share("t", "a", "b");
        Self { operator, requests }
    }

    fn has_received(&self, path: &str, key: &str) -> bool {
        self.requests.lock().iter().any(|text| text.contains(&format!(" /{path} ")) && text.contains(key))
    }

    /// Writes a key, and waits until it has arrived at each path.
    fn delivers(&mut self, key: &str, paths: &[&str]) {
        self.operator.until(&format!("tidewire put t {key} 1 --at a --replicas 2"), "");
        let began = now();
        while !paths.iter().all(|path| self.has_received(path, key)) {
            assert!(began.elapsed().as_secs() < 120, "{key}: {}", self.operator.run("tidewire sinks list"));
            pause(100);
        }
    }
}

#[test]
fn with_current_files_a_recovery_has_exactly_the_current_sinks() {
    let mut sites = Deployment::new();
    sites.operator.run("add changed; add removed");
    sites.delivers("first-key", &["changed", "removed"]);
    sites.operator.run(
        "tidewire backup daily; tidewire sinks remove removed; tidewire sinks change changed key_prefixes=eu-; add added",
    );
    sites.operator.fails("grep -r hidden-words shop/*/*.toml", 1, "");
    assert_eq!(sites.operator.run("find shop/a/members.toml ! -perm 600"), "");
    for recovery in ["restore", "rejoin"] {
        sites.operator.run(&format!("copy a; {recovery} a"));
        sites.delivers(&format!("us-{recovery}"), &["added"]);
        sites.delivers(&format!("eu-{recovery}"), &["added", "changed"]);
        assert!(!sites.has_received("removed", recovery) && !sites.has_received("changed", "us-"));
        sites.operator.assert_nothing_to_fix();
        assert!(!sites.operator.run("tidewire sinks list").contains("removed"));
    }
}

#[test]
fn with_outdated_files_doctor_names_each_difference() {
    let mut sites = Deployment::new();
    sites.operator.run(
        "add changed; add removed; copy a; tidewire sinks change changed batch=7; tidewire backup daily",
    );
    // The file is older than the backup, so it must not undo the change.
    sites.operator.run("restore a");
    sites.operator.assert_nothing_to_fix();
    sites.operator.run("tidewire sinks remove removed; tidewire sinks change changed batch=9; add added");
    for recovery in ["restore a", "rejoin a"] {
        sites.operator.run(recovery);
        let output = sites.operator.until("! tidewire doctor --fix", "a lacks the sink added");
        assert!(output.contains("a has the sink removed, which was removed"), "{output}");
        assert!(output.contains("a has the sink changed with older values of batch"), "{output}");
        assert!(!output.contains("http://"), "{output}");
        sites.operator.run("obey; tidewire sinks change changed batch=9");
        sites.operator.assert_nothing_to_fix();
        sites.delivers(&recovery.replace(' ', "-"), &["added", "changed"]);
    }
}

#[test]
fn doctor_notices_commands_that_ran_without_the_folder() {
    let mut sites = Deployment::new();
    let operator = &mut sites.operator;
    assert!(operator.run("add late unrecorded 2>&1").contains("doctor --fix"));
    operator.until("tidewire doctor", "a would lose the sink late");
    operator.run("tidewire doctor --fix; copy a; rejoin a");
    sites.delivers("later-key", &["late"]);

    let operator = &mut sites.operator;
    operator.run("unrecorded sinks change late batch=7");
    operator.fails("tidewire doctor --fix", 1, "other values of batch");
    operator.run("unrecorded sinks remove late");
    operator.fails("tidewire doctor --fix", 1, "a lacks the sink late");
    operator.fails("tidewire sinks remove late", 1, "members.toml was updated");
    operator.assert_nothing_to_fix();

    operator.run("add orphan; crash a");
    operator.until("tidewire peers retire a --at b", "retired a");
    operator.until("tidewire doctor", "the sink orphan has ended with the retired site a");
}

#[test]
fn the_rejoin_of_one_tree_leaves_the_sinks_of_the_others_alone() {
    let mut sites = Deployment::new();
    sites.operator.run("tidewire trees create u --all");
    sites.operator.share("u", "a", "b");
    sites.operator.run("add removed; copy a; tidewire sinks remove removed; crash a");
    sites.operator.run(
        "rm -r machines/a/data/trees/u; tidewire serve -c machines/a/tidewire.toml --rejoin >> a.log 2>&1 & pid[a]=$!",
    );
    sites.delivers("later-key", &[]);
    assert!(!sites.operator.run("tidewire sinks list").contains("removed"));
}

#[test]
fn a_first_start_that_fails_does_not_forget_the_sinks() {
    let mut sites = Deployment::new();
    sites.operator.run("add kept; crash a; rm -r machines/a; copy a");
    let address = sites.operator.run("echo $a");
    let occupied = TcpListener::bind(address.trim()).expect("the site has stopped");
    sites.operator.run("if tidewire serve -c machines/a/tidewire.toml; then false; fi");
    drop(occupied);
    sites.operator.run("start a");
    sites.operator.until("tidewire sinks list", "kept");
}
