//! `edges set` and `edges renew` with real certificates and addresses. `scripts/fleet` adds kills and a load.

use super::edge::fleet;

const SETTLED: &str = "! tidewire edges list | grep -E 'settings|certificate|away' && tidewire doctor";

#[test]
fn a_renewal_reaches_the_shop_and_a_wrong_one_leaves_it_selling() {
    let mut operator = fleet("");
    operator.run("tidewire certificates issue shop/authority one --renew --days 2; cp shop/one/one.crt machines/one/; start one two");
    operator.until("tidewire status", "the certificates of one need renewing");
    operator.run("tidewire edges renew 'o*'");
    operator.until(SETTLED, "no problems");
    operator.run("cmp shop/authority/one.crt machines/one/one.crt");
    operator.fails("tidewire edges renew 'three*'", 1, "no edge site matches");

    operator.run("cp machines/two/two.crt before.crt; rm shop/authority/two.*");
    operator.run("tidewire certificates issue shop/authority two --dns 127.0.0.1; tidewire edges renew two");
    operator.until("tidewire status", "two says: the renewed certificate: does not match the key");
    operator.run("cmp before.crt machines/two/two.crt; crash two; start two");
    operator.until("tidewire put two sale paid --at two && tidewire get two sale", "paid");
}

#[test]
fn a_shop_follows_its_hub_to_another_address_and_survives_a_wrong_one() {
    let mut operator = fleet("");
    operator.run("start one two; tidewire edges set two --hub-url https://127.0.0.1:1");
    operator.run("tidewire edges set one --hub-url https://$d");
    operator
        .until("tidewire edges list", "! two: cannot apply a change: hub does not answer at its new address");
    operator.run("crash two; start two");
    operator.until("tidewire put two sale paid --at two && tidewire get two sale", "paid");

    operator.run(r#"crash hub; sed -i "s/^replication = .*/replication = \"$d\"/" machines/hub/tidewire.toml; start hub"#);
    operator.until("tidewire put one sale paid --at one && tidewire get one sale", "paid");
    operator.until("tidewire edges list one --json", r#""pending":[]"#);

    operator.run("tidewire edges set '*' --hub-url https://$d; tidewire invite three=127.0.0.2 --edge");
    operator.run(r#"grep "url = \"https://$d\"" shop/three/*.toml"#);
}

#[test]
fn a_command_that_would_stop_the_sales_or_the_prices_is_refused() {
    let mut operator = fleet("");
    operator.fails("tidewire trees set one home=hub --all", 1, "could no longer write its tree");
    operator.fails("tidewire trees set catalogue home=hub", 1, "cannot have a home");
    operator.fails("tidewire trees delete one --all --force", 1, "run `tidewire peers retire one` first");
}

#[test]
fn a_restored_hub_gets_the_changes_that_it_has_missed_from_the_folder() {
    let mut operator = fleet("--tree prices");
    operator.run("start one two; tidewire put prices tea 3");
    operator.until("tidewire status", "2 connected");
    operator.run("tidewire backup early; tidewire edges set '*' --read prices; tidewire trees set prices verify_every=6h --all");
    operator.until(SETTLED, "no problems");
    operator.until("tidewire trees list --json --at one", r#""verify_every":"6h""#);
    operator.run("test ! -e machines/one/data/trees/catalogue");

    operator.run("crash hub; rm -r machines/hub/data; tidewire restore machines/hub/backups/early --data-dir machines/hub/data; start hub");
    operator.until("tidewire doctor || true", "has missed a change to the settings of 2 edge sites");
    operator.until("tidewire doctor --fix", "no problems");
    operator.until("tidewire put prices tea 4 && tidewire get prices tea --at two", "4");
}
