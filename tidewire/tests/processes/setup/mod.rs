//! `init`, profiles, `invite`, `doctor` and `playground`, used from a shell. The guide to three sites covers the usual
//! path, and these tests cover mistakes and interruptions.

mod backups;
mod doctor;
mod edge;
mod head_office;
mod init;
mod invite;
mod playground;
mod recovery;
mod sinks;
mod tokens;
mod trees;

use super::guides::Terminal;
use super::server::free_ports;
use super::{now, pause};

/// `start` moves a site's folder out of `shop`, as if to another machine, and runs it from an unrelated directory.
const FUNCTIONS: &str = r#"
mkdir machines
declare -A pid
start() {
    for site; do
        [ -d machines/$site ] || mv shop/$site machines/
        (config=$PWD/machines/$site/tidewire.toml; cd ..; exec tidewire serve -c "$config") >> $site.log 2>&1 &
        pid[$site]=$!
    done
}
crash() { kill -9 ${pid[$1]}; wait ${pid[$1]} || true; }
export TIDEWIRE_PROFILE=shop/profile.toml
"#;

/// A shell in which `$a` to `$d` are free addresses for sites.
struct Operator(Terminal);

impl Operator {
    fn new() -> Self {
        let mut operator = Self(Terminal::open());
        let addresses = ["a", "b", "c", "d"].map(|name| format!("{name}=127.0.0.1:{}\n", free_ports(3)));
        operator.run(&(addresses.concat() + FUNCTIONS));
        operator
    }

    /// Runs commands that must all succeed.
    fn run(&mut self, commands: &str) -> String {
        let (succeeded, output) = self.0.run(commands, 120);
        assert!(succeeded, "{commands}\n{output}");
        output
    }

    fn fails(&mut self, command: &str, code: u8, message: &str) {
        let output = self.run(&format!("{command} || echo \"exit $?\""));
        assert!(
            output.contains(message) && output.ends_with(&format!("exit {code}\n")),
            "{command}\n{output}"
        );
    }

    /// Repeats commands until they succeed and print `wanted`.
    fn until(&mut self, commands: &str, wanted: &str) -> String {
        let began = now();
        loop {
            let (succeeded, output) = self.0.run(commands, 120);
            if succeeded && output.contains(wanted) {
                return output;
            }
            assert!(began.elapsed().as_secs() < 120, "{commands}\nnever printed {wanted:?}:\n{output}");
            pause(200);
        }
    }
}
