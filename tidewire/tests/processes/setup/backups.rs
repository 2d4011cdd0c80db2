//! `backup --all`.

use super::Operator;

#[test]
fn all_sites_are_backed_up_and_one_that_is_down_stops_no_other() {
    let mut operator = Operator::new();
    operator.run("tidewire init shop a=$a b=$b --tree t; start a b");
    operator.until("tidewire backup daily --all", "b: backed up to");
    operator.run("tidewire backup check machines/a/backups/daily; crash a");
    operator.fails("tidewire backup weekly --all", 1, "cannot back up a");
    operator.run("tidewire backup check machines/b/backups/weekly");
}
