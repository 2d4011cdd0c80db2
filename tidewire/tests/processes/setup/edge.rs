//! Edge sites from `invite --edge`: mistakes, credentials and certificates. The guide to shops covers the usual path.

use super::super::proxies::Proxy;
use super::Operator;

/// A hub with the shops `one` and `two`, whose folders stay in `shop` as well.
pub(super) fn fleet(options: &str) -> Operator {
    let mut operator = Operator::new();
    operator.run(&format!("tidewire init shop hub=$a --tree catalogue {options}"));
    operator.run("cp -r shop/hub machines/; start hub");
    operator.until("tidewire doctor", "no problems");
    for (name, address) in [("one", "$b"), ("two", "$c")] {
        operator.run(&format!(
            "tidewire invite {name}={address} --edge --read catalogue; cp -r shop/{name} machines/"
        ));
    }
    operator
}

#[test]
fn an_invitation_of_an_edge_site_is_checked_and_can_be_repeated_and_cancelled() {
    let mut operator = fleet("--tree jobs --home jobs=hub");
    operator.fails("tidewire invite catalogue=$d --edge", 1, "the tree catalogue exists");
    operator.fails("tidewire invite three=$d --edge --read jobs", 1, "has the home hub");
    operator.fails("tidewire invite three=$d --edge --read one", 1, "the tree of an edge site");
    operator.fails("tidewire invite three=$d --edge --read other", 1, "no such tree");
    operator.fails("tidewire invite three=$d --read catalogue", 2, "--edge");
    operator.fails("tidewire invite three=$a --edge", 2, "would share a port");
    operator.fails("tidewire invite three=till.local --edge", 2, "cannot reach each other");
    operator.fails("tidewire invite one=$b --edge", 1, "invited with other trees");
    operator.fails("tidewire invite one=$b", 1, "belongs to another site");
    operator.run(
        "test ! -e shop/three; tidewire peers remove one; tidewire invite one=$b --edge --read catalogue",
    );
    operator.run("cmp shop/one/app.token machines/one/app.token");

    operator.run("tidewire invite --cancel two; test ! -e shop/two -a ! -e shop/tokens/two");
    operator.fails("grep two shop/hub/members.toml", 1, "");
    operator.run("tidewire invite two=$c --edge; rm -r machines/two; start one two");
    operator.until("tidewire status", "2 edge sites: 2 connected");
    operator.fails("tidewire invite --cancel two", 1, "peers retire two");

    // Commands for all sites neither need the shops nor tell them about each other.
    operator.run("crash one");
    for command in ["status --all", "trees create late --all", "doctor --fix"] {
        assert!(operator.run(&format!("tidewire {command}")).contains("skipped 2 edge sites"), "{command}");
    }
    assert!(operator.run("tidewire invite second=$d").contains("changed the settings of 2 edge sites"));
    operator.fails("grep -E 'two|late' shop/one/*.toml", 1, "");
    operator.run("start second; tidewire put two sale paid --at two");
    operator.until("tidewire get two sale --at second", "paid");
    operator.until("tidewire status --at second", "2 edge sites: 1 away, 1 connected");
    operator.until("tidewire doctor --fix", "no problems found on hub, second");
}

#[test]
fn nothing_in_the_folder_of_a_shop_opens_the_tree_of_another() {
    let mut operator = fleet("--redis");
    operator.run("start two; hub=https://127.0.0.1:$((${a#*:} + 1)); two=https://127.0.0.1:$((${c#*:} + 1))");
    operator.until("tidewire put two secret 4711 --at two && tidewire get two secret", "4711");

    let tokens = operator.run("ls machines/one/*.token");
    assert_eq!(tokens.lines().count(), 3, "{tokens}");
    for token in tokens.lines() {
        for url in ["$hub", "$two"] {
            let command =
                format!("tidewire get two secret --url {url} --ca machines/one/ca.crt --token-file {token}");
            let output = operator.run(&format!("{command} || echo refused"));
            assert!(output.contains("token") && output.ends_with("refused\n"), "{command}: {output}");
        }
        let session = format!("printf 'AUTH %s\\r\\nQUIT\\r\\n' $(cat {token})");
        let client = "openssl s_client -quiet -connect 127.0.0.1:$((${a#*:} + 2)) -cert machines/one/one.crt -key machines/one/one.key";
        assert!(operator.run(&format!("{session} | {client} || true")).contains("-WRONGPASS"), "{token}");
    }

    // On the replication port, the thief first asks for the other tree, and then poses as its shop with and without TLS.
    operator.run(
        r#"pose() { rm -rf machines/thief thief.log; cp -r shop/one machines/thief; sed -i "$1" machines/thief/tidewire.toml; start thief; }
           thief=(--url https://127.0.0.1:$((${b#*:} + 1)) --ca shop/one/ca.crt --token-file shop/one/admin.token)"#,
    );
    let other_tree = r#"/^id = /! s/"one"/"two"/g"#;
    let other_name = r#"s/"one"/"two"/g"#;
    let plaintext = r#"s/"one"/"two"/g; s,https://,http://,"#;
    for (edit, state) in
        [(other_tree, "refused"), (other_name, "wrong_certificate"), (plaintext, "connecting")]
    {
        operator.run(&format!("pose '{edit}'"));
        operator.until("tidewire peers list ${thief[@]}", state);
        operator.run("tidewire put two forged 1 ${thief[@]}; sleep 2");
        operator.fails("tidewire dump two - --allow-incomplete ${thief[@]} | grep secret", 1, "");
        operator.fails("tidewire get two forged", 1, "");
        operator.run("crash thief");
    }
    operator.until("tidewire put two later 1 && tidewire get two later --at two", "1");
}

#[test]
fn a_hub_that_also_accepts_plaintext_sends_nothing_to_a_caller_without_a_certificate() {
    let mut operator = fleet("");
    operator.run(r"crash hub; sed -i 's/^\[listen\]/&\ninsecure_plaintext = true/' machines/hub/tidewire.toml; start hub");
    operator.until("tidewire put one secret 4711", "");
    operator.run("sed -i s,https://,http://, machines/one/tidewire.toml; start one");
    operator.until("tidewire peers list --at one | grep receive", "requires a certificate");
    operator.fails("tidewire get one secret --at one", 3, "still catching up with hub");
    operator.fails("tidewire dump one - --allow-incomplete --at one | grep secret", 1, "");
}

#[test]
fn a_hub_that_has_lost_its_disk_asks_its_shops_which_logs_it_had() {
    let mut operator = fleet("");
    operator.run("start one two; tidewire backup early");
    operator.run("tidewire invite three=$d --edge; start three");
    operator
        .until("tidewire put three refund due --replicas 2 && tidewire put one refund due --replicas 2", "");
    let lose_disk = "crash hub; rm -r machines/hub/data; cp shop/hub/members.toml machines/hub/";
    let recover = |operator: &mut Operator| {
        operator.until("for s in one three; do tidewire peers set $s accept_forwarded=true; done", "");
        operator.until("tidewire get one refund && tidewire get three refund", "due");
        operator.until("tidewire put three later 1 --replicas 2 && tidewire doctor", "no problems");
    };

    operator.run(lose_disk);
    operator.run("tidewire restore machines/hub/backups/early --data-dir machines/hub/data; start hub");
    // On a busy machine, the shop may call too late for the one question of a restored site.
    operator.until("tidewire doctor --fix || true; tidewire trees list | grep ^three", "");
    recover(&mut operator);

    operator.run(lose_disk);
    let rejoin = "tidewire serve -c machines/hub/tidewire.toml --rejoin";
    operator
        .run("sed -i.before 's/read = false/read = true/' machines/one/tidewire.toml; crash one; start one");
    operator.run(&format!("{rejoin} >> hub.log 2>&1 &"));
    operator.until("tidewire status", "site hub");
    operator.run("mv machines/one/tidewire.toml{.before,}; crash one; start one");
    recover(&mut operator);
}

#[test]
fn a_shop_without_a_port_renews_its_certificate_and_its_links_carry_large_writes() {
    let mut operator = fleet("");
    operator.run("start one; head -c 700000 /dev/urandom | base64 > large");
    operator.until("tidewire status --at one", "replication off");
    operator.run("tidewire put catalogue large - < large");
    operator.until("tidewire get catalogue large --at one | cmp - large && echo equal", "equal");

    // The hub accepts only the new certificate, so the links work again only if the shop has read it without a signal.
    operator.run("tidewire certificates issue shop/authority one --renew --dns renewed.example");
    operator
        .run("cp shop/authority/one.crt machines/one/; tidewire peers set one certificate=renewed.example");
    operator.run("tidewire put catalogue later 1; tidewire put one sale paid --at one");
    operator.until("tidewire get catalogue later --at one && tidewire get one sale", "paid");
    operator.until("tidewire verify one --peer one", "");
}

#[test]
fn a_cancelled_invitation_leaves_a_tree_with_a_stream_or_a_sink() {
    let mut operator = fleet("");
    operator.run(
        r#"tidewire streams append deliveries '20 crates' --tree one
        printf 'name = "sales"\ntype = "http"\ntree = "two"\nurl = "http://%s/"\n' $d > sink.toml
        tidewire sinks add sink.toml"#,
    );
    for (site, reason) in [("one", "is not empty"), ("two", "has a sink")] {
        let output = operator.run(&format!("tidewire invite --cancel {site}"));
        assert!(output.contains(reason), "{output}");
    }
    assert!(operator.run("tidewire streams read deliveries --tree one").contains("20 crates"));
    assert!(operator.run("tidewire sinks list").contains("sales"));
}

#[test]
fn a_till_reads_prices_and_sells_with_one_token_but_cannot_change_a_price() {
    let mut operator = fleet("");
    operator.run(
        "start one; tidewire put catalogue coffee 3.20
        till=(--url https://127.0.0.1:$((${b#*:} + 1)) --ca shop/one/ca.crt --token-file shop/one/app.token)",
    );
    operator.until("tidewire get catalogue coffee ${till[@]}", "3.20");
    operator.until("tidewire put one sale paid ${till[@]} && tidewire get one sale", "paid");
    for command in
        ["put catalogue coffee 0", "delete catalogue coffee", "streams append sale free --tree catalogue"]
    {
        let output = operator.run(&format!("tidewire {command} ${{till[@]}} || echo refused"));
        assert!(output.contains("may only read") && output.ends_with("refused\n"), "{command}: {output}");
    }
    operator.run("crash hub");
    operator.until("tidewire peers seal hub --at one", "");
    operator.fails("tidewire put catalogue coffee 0 ${till[@]}", 1, "may only read");
    assert_eq!(operator.run("tidewire get catalogue coffee ${till[@]}"), "3.20");
}

#[test]
fn a_shop_whose_only_way_out_is_a_proxy_with_a_password_joins_and_sells() {
    let mut operator = fleet("");
    let port = operator.run("echo ${a#*:}");
    let proxy = Proxy::leading_to(port.trim().parse().expect("a port"));
    operator.run(r#"sed -i "s,https://$a,https://hub.test:443," machines/{one,two}/tidewire.toml"#);
    operator.run(&format!("https_proxy={} no_proxy=other.test start one", proxy.url));
    operator.until("tidewire put one sale paid --at one && tidewire get one sale", "paid");
    operator.until("tidewire put catalogue tea 2.80 && tidewire get catalogue tea --at one", "2.80");
    assert!(proxy.count("CONNECT hub.test:443 ") > 0);

    // The setting takes precedence over the variables. It has no password, so the proxy refuses, which is no mere absence.
    let anonymous = proxy.url.replace("me:secret@", "");
    operator.run(&format!(r#"sed -i "s,^dial = .*,&\nproxy = '{anonymous}'," machines/two/tidewire.toml"#));
    operator.run(&format!("https_proxy={} no_proxy=other.test start two", proxy.url));
    let problems = operator.until("tidewire problems --at two || true", "status 407");
    assert!(problems.contains("via the proxy 127.0.0.1"), "{problems}");
    operator.run(
        r#"sed -i 's/^proxy = .*/proxy = "environment"/' machines/two/tidewire.toml; kill -HUP ${pid[two]}"#,
    );
    operator.until("tidewire put two sale paid --at two && tidewire get two sale", "paid");
    operator.fails("grep -w secret one.log two.log", 1, "");
}

#[test]
fn a_shop_is_invited_while_one_of_two_hubs_is_down() {
    let mut operator = Operator::new();
    operator
        .run("tidewire init shop eu=$a us=$b --tree catalogue; cp -r shop/{eu,us} machines/; start eu us");
    operator.until("tidewire doctor && tidewire put catalogue tea 2.80 --replicas 2", "no problems");
    operator.run("tidewire trees create private --at us; crash us");
    operator.fails("tidewire invite private=$c --edge", 1, "the tree private exists");
    operator.fails("tidewire invite us=$c --edge", 1, "belongs to another site");
    operator.run("mv shop/us moved");
    operator.fails("tidewire invite one=$c --edge", 1, "no folder here");
    operator.run("mv moved shop/us");
    operator.fails("tidewire invite full=$c", 1, "us cannot be read");
    let output = operator.run("tidewire invite one=$c --edge --read catalogue; start one");
    assert!(output.contains("us cannot be read") && output.contains("doctor --fix"), "{output}");
    operator.until("tidewire put one first paid --at one && tidewire get one first --at eu", "paid");
    operator.until("tidewire get catalogue tea --at one", "2.80");

    operator.run("start us");
    operator.until("tidewire trees delete private --force --at us", "");
    operator.until("tidewire doctor --fix", "no problems");
    operator.run("crash eu");
    operator.until("tidewire put one second paid --at one && tidewire get one second --at us", "paid");
    operator.run("tidewire get one first --at us");
}

#[test]
fn a_shop_dials_the_addresses_that_its_invitation_names() {
    let mut operator = fleet("");
    for (url, message) in [
        ("other=https://$a", "one of hub"),
        ("http://$a", "write https://HOST:PORT"),
        ("https://hub.test", "HOST:PORT"),
    ] {
        operator.fails(&format!("tidewire invite three=$d --edge --hub-url {url}"), 2, message);
    }
    operator.run(
        "test ! -e shop/three
        tidewire invite three=$d --edge --hub-url https://$b --hub-url hub=https://localhost:${a#*:}",
    );
    operator.fails("grep https://$a shop/three/tidewire.toml", 1, "");
    operator.fails("tidewire invite three=$d --edge --hub-url https://$a", 1, "invited with other addresses");
    assert!(operator.run("tidewire invite three=$d --edge").contains(", https://localhost:"));
    operator.run("tidewire invite four=till.test --edge --hub-url https://balancer.test:443");
    let command = "tidewire invite five=balancer.test --edge --hub-url https://other.test:443";
    operator.fails(command, 2, "could pose as the hub");
    operator.run("start three");
    operator.until("tidewire put three sale paid --at three && tidewire get three sale", "paid");
}

#[test]
fn a_shop_of_a_hub_with_two_nodes_sells_through_a_failover_which_keeps_the_last_contacts() {
    let mut operator = Operator::new();
    operator.run(
        r#"tidewire init shop hub=$a --tree catalogue
        http() { echo 127.0.0.1:$((${1#*:} + 1)); }
        node() {
            cp -r shop/hub machines/$1
            sed -i "s/$a/$2/; s/$(http $a)/$(http $2)/" machines/$1/tidewire.toml
            printf '\n[stores.shared]\ntype = "dir"\npath = "%s"\n[site]\nstore = "shared"\nnode = "%s"\nurl = "https://%s"\n' \
                $PWD/store $1 $(http $2) >> machines/$1/tidewire.toml
        }
        node first $a; node second $b; tidewire site init -c machines/first/tidewire.toml; start first
        second=(--url https://$(http $b) --ca shop/hub/ca.crt --token-file shop/hub/admin.token)"#,
    );
    operator.until("tidewire put catalogue tea 2.80", "");
    operator.run("start second");
    operator.until("tidewire nodes list", "second");
    operator.run("tidewire invite one=$c --edge; tidewire invite two=$d --edge");
    operator.run("tidewire peers set two expect_every=10s; start one two");
    operator.until("tidewire status", "2 edge sites: 2 connected");
    operator.until("tidewire put two refund due --replicas 2", "");
    operator.run("crash two");
    operator.until("tidewire status", "1 overdue");
    operator.run("crash first");
    operator.until("tidewire put one sale paid --at one && tidewire get one sale ${second[@]}", "paid");
    operator.until("tidewire status ${second[@]} | grep '^two '", "ago");
}
