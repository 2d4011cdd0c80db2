//! The commands that `playground` prints work, and it leaves nothing behind.

use super::{Operator, free_ports};

#[test]
fn the_playground_runs_its_own_suggestions_and_stops_its_sites() {
    let mut operator = Operator::new();
    let start = |operator: &mut Operator, options: &str| {
        operator.run(&format!(
            ": > out; tidewire playground --port {} {options} > out 2>&1 & main=$!",
            free_ports(23)
        ));
        operator.until("cat out", "Press Ctrl-C")
    };
    let stop = |operator: &mut Operator, signal: &str| {
        operator.run(&format!("kill -{signal} $main; wait $main"));
        let left = operator
            .run("for p in $(awk '/redis-cli/ { print $NF }' out); do test -e /proc/$p || echo gone; done");
        assert_eq!(left, "gone\n".repeat(3));
    };
    for command in start(&mut operator, "--dir 'my sites'").lines().filter(|line| line.starts_with("  ")) {
        operator.until(command, "");
    }
    operator.until("test \"$(tidewire get orders views --at ap-south)\" = 2", "");
    let ping = r"(exec 3<>/dev/tcp/127.0.0.1/$(awk '/^us-east/ { print $5 }' out); printf 'GET order-17\r\n' >&3; head -n 2 <&3)";
    operator.until(ping, "paid");
    operator.fails("tidewire playground --dir 'my sites'", 2, "already running");
    stop(&mut operator, "HUP");

    start(&mut operator, "--dir 'my sites'");
    operator.until("tidewire get orders order-17", "paid");
    stop(&mut operator, "TERM");

    start(&mut operator, "");
    operator.run("eval $(grep export out); test -e $TIDEWIRE_PROFILE");
    stop(&mut operator, "INT");
    operator.run("test ! -e $(dirname $TIDEWIRE_PROFILE)");
}
