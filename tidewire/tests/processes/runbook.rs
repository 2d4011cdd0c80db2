//! Sets up each incident of `docs/operate/runbook.md` on three real sites, and resolves it with the commands of that page.
//!
//! The rules are those of [`super::guides`], with two differences. A step that shows output may exit with an error, as the
//! commands that diagnose do. And the page shows real IDs, times, sizes and addresses, which stand for any text.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use base64::Engine;
use rcgen::{CertificateParams, DnType, Issuer, KeyPair, SanType};

use super::guides::{Step, Terminal, shows, steps, text_of};
use super::server::free_ports;
use super::{now, pause};

const PAGE: &str = "../operate/runbook.md";
/// The time for each step, which only detects a hang.
const SECONDS: u64 = 90;

/// Lets one directory stand for the machines of the operator and of all sites. A server runs in the background.
const MACHINES: &str = r#"
start() { "${launcher[@]}" env tidewire serve -c $1/tidewire.toml "${@:2}" >>$1.log 2>&1 & echo $! >$1.pid; }
stop() { kill -${2:-TERM} $(cat $1.pid); wait $(cat $1.pid) || true; }
tidewire() { if [ $1 = serve ]; then start ${3%/*} "${@:4}"; else command tidewire "$@"; fi; }
scp() { local target=${!#}; cp "${@:1:$#-1}" "./${target#*:}"; }
export TIDEWIRE_PROFILE=$PWD/shop/profile.toml
"#;

/// Returns the heading and the text of each section, without its subsections.
fn sections() -> Vec<(String, String)> {
    let page = format!("\n{}", text_of(PAGE));
    let section = |text: &str| {
        let (heading, body) =
            text.trim_start_matches(['#', ' ']).split_once('\n').expect("a section has lines");
        (heading.to_owned(), body.to_owned())
    };
    page.split("\n#").skip(1).map(section).collect()
}

/// Replaces the words of a sample that differ from run to run with `...`.
fn generalize(sample: &str) -> String {
    let varies = |word: &str, next: &str| {
        let is_number = word.starts_with(|first: char| first.is_ascii_digit());
        word.starts_with('/')
            || word.matches(|letter: char| letter.is_ascii_digit()).count() >= 4
            || is_number && (word.contains('.') || word.ends_with('s') || next == "MiB")
    };
    let line = |line: &str| {
        let words = line.split_whitespace().zip(line.split_whitespace().skip(1).chain([""]));
        Vec::from_iter(words.map(|(word, next)| if varies(word, next) { "..." } else { word })).join(" ")
    };
    Vec::from_iter(sample.lines().map(line)).join("\n")
}

/// The sites `eu`, `us` and `ap` of the page.
struct Sites(Terminal);

impl Sites {
    /// Gives each site its folder, and starts none.
    fn prepare() -> Self {
        let mut sites = Self(Terminal::open());
        let addresses = ["eu", "us", "ap"].map(|site| format!("{site}=127.0.0.1:{}", free_ports(3)));
        sites.run(&format!("tidewire init shop {} --tree orders", addresses.join(" ")));
        sites.run(MACHINES);
        sites.run("cp -rp shop/eu shop/us shop/ap .");
        sites
    }

    /// Starts healthy sites that have three orders.
    fn start() -> Self {
        let mut sites = Self::prepare();
        sites.run("start eu; start us; start ap");
        sites.add_orders();
        sites
    }

    fn add_orders(&mut self) {
        self.await_health();
        self.run("for order in 17 18 19; do tidewire put orders order-$order paid --replicas 3; done");
    }

    fn run(&mut self, commands: &str) -> String {
        let (succeeded, output) = self.0.run(commands, SECONDS);
        assert!(succeeded, "{commands}\nprinted:\n{output}");
        output
    }

    /// Repeats the commands until they print the lines of `sample`.
    fn await_output(&mut self, commands: &str, sample: &str) {
        let deadline = now() + Duration::from_secs(SECONDS);
        let first = self.0.run(commands, SECONDS).1;
        let mut last = first.clone();
        while !shows(&last, sample) {
            assert!(
                now() < deadline,
                "{commands}\nprinted:\n{first}\nand finally:\n{last}\nbut not:\n{sample}"
            );
            pause(200);
            last = self.0.run(commands, SECONDS).1;
        }
    }

    fn await_health(&mut self) {
        self.await_output("tidewire status --all", "eu ok ... 2 of 2\nus ok ... 2 of 2\nap ok ... 2 of 2");
    }

    fn follow(&mut self, heading: &str) {
        let (_, text) = sections().into_iter().find(|(found, _)| found == heading).expect("the section");
        let steps = steps(heading, text);
        assert!(steps.iter().any(|step| step.output.is_some()), "{heading:?} shows no output to compare");
        for Step { commands, output } in steps {
            match output {
                Some(sample) => self.await_output(&commands, &generalize(&sample)),
                None => drop(self.run(&commands)),
            }
        }
    }

    /// Checks that `ap` has all orders, and that its writes reach both peers.
    fn check_that_ap_works(&mut self) {
        self.await_output("tidewire scan orders --at ap", "order-17 paid\norder-18 paid\norder-19 paid");
        self.await_output("tidewire put orders order-19 paid --at ap --replicas 3", "...@ap");
    }
}

#[test]
fn every_command_of_the_runbook_is_tested() {
    for (heading, _) in sections().iter().filter(|(_, text)| text.contains("```sh")) {
        let call = format!("sites.follow({heading:?})");
        assert!(include_str!("runbook.rs").contains(&call), "no test follows {heading:?}");
    }
    assert_eq!(
        generalize("0ac5731b6d  order-17 for 3s\n2 of 2, 16 MiB"),
        "... order-17 for ...\n2 of 2, ... MiB"
    );
}

#[test]
fn the_runbook_frees_a_full_disk() {
    const MOUNT: &str = r#"launcher=(unshare --map-root-user --mount
        sh -c 'mount -t tmpfs -o size=24m tidewire eu/data && exec "$@"' sh)"#;
    let mut sites = Sites::prepare();
    let (mounts, reason) =
        sites.0.run(&format!("mkdir eu/data; {MOUNT}; \"${{launcher[@]}}\" true"), SECONDS);
    if !mounts {
        println!("skipped: no small file system can be mounted here: {reason}");
        return;
    }
    sites.run("start eu; launcher=(); start us; start ap");
    sites.add_orders();
    sites.run(
        r#"stop ap
        head -c 600000 /dev/urandom > large
        for _ in {1..100}; do tidewire put orders scan - < large || break; done"#,
    );
    sites.follow("A disk is full");
    sites.run("tidewire put orders scan - < large");
}

#[test]
fn the_runbook_rejoins_and_restores_a_lost_site() {
    let mut sites = Sites::start();
    sites.follow("Runbook");
    sites.run("stop ap KILL; rm -r ap");
    sites.follow("A site is lost");
    sites.follow("Rejoining a site");
    sites.check_that_ap_works();

    sites.run("tidewire backup daily --at ap; mkdir backups; mv ap/backups backups/ap");
    sites.run("tidewire put orders order-20 later --at ap --replicas 3; stop ap KILL; rm -r ap");
    sites.follow("Restoring a site");
    sites.check_that_ap_works();
    assert_eq!(sites.run("tidewire get orders order-20 --at ap").trim(), "later");
}

#[test]
fn the_runbook_retires_and_readmits_a_site() {
    let mut sites = Sites::start();
    sites.run("stop ap KILL; tidewire put orders order-20 later --replicas 2");
    sites.follow("A write is missing");
    sites.follow("Retiring a site");
    sites.run("start ap");
    sites.await_output("tidewire problems --at ap", "... retirement.own ...");
    sites.follow("Readmitting a site");
    sites.check_that_ap_works();
    sites.await_output("tidewire get orders order-20 --at ap", "later");
}

/// Answers one request of a sink. The destination wants the token `current`, and refuses the value `garbled`.
fn answer(mut socket: &TcpStream) -> std::io::Result<()> {
    let (mut reader, mut head, mut body) = (BufReader::new(socket), String::new(), String::new());
    while reader.read_line(&mut head)? > 2 {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    reader.take(length.unwrap_or(0)).read_to_string(&mut body)?;
    let status = match (head.contains("Bearer current"), body.contains("garbled")) {
        (false, _) => "401 Unauthorized",
        (true, true) => "400 Bad Request",
        (true, false) => "200 OK",
    };
    write!(socket, "HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
}

#[test]
#[cfg_attr(not(feature = "http"), ignore = "needs the HTTP sink")]
#[expect(clippy::disallowed_methods, reason = "the destination is a real server")]
fn the_runbook_resumes_a_halted_sink() {
    let destination = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = destination.local_addr().expect("bound");
    std::thread::spawn(move || destination.incoming().flatten().for_each(|socket| drop(answer(&socket))));
    let mut sites = Sites::prepare();
    sites.run(&format!(
        r#"grep -q secrets_dir eu/tidewire.toml || sed -i '/^data_dir/a secrets_dir = "secrets"' eu/tidewire.toml
        mkdir -p eu/secrets; echo 'Authorization: Bearer revoked' > eu/secrets/billing.headers
        TOKEN=current
        printf '%s\n' 'name = "to-billing"' 'type = "http"' 'tree = "orders"' 'url = "http://{address}/"' \
            'headers_file = "billing.headers"' > sink.toml
        start eu; start us; start ap"#
    ));
    sites.add_orders();
    sites.run("tidewire sinks add sink.toml");
    sites.follow("A sink has halted");
    sites.run("tidewire put orders order-18 garbled");
    sites.follow("Skipping a record");
    sites.await_health();
}

/// Returns a certificate for `us` that the sites' CA has signed, and that expired long ago.
fn expired_certificate(sites: &mut Sites) -> String {
    let mut read = |file: &str| sites.run(&format!("cat shop/authority/{file}"));
    let encoded: String = read("ca.crt").lines().filter(|line| !line.starts_with('-')).collect();
    let der = base64::engine::general_purpose::STANDARD.decode(encoded).expect("a certificate");
    let text = String::from_utf8_lossy(&der);
    let name =
        &text[text.find("Tidewire authority ").expect("its name")..][.."Tidewire authority 12345678".len()];
    let mut authority = CertificateParams::default();
    authority.distinguished_name.push(DnType::CommonName, name);
    let [signer, key] = ["ca.key", "us.key"].map(|file| KeyPair::from_pem(&read(file)).expect("a key"));

    let mut expired = CertificateParams::new(["127.0.0.1".to_owned()]).expect("an address");
    expired.subject_alt_names.push(SanType::URI("tidewire://cluster/us".try_into().expect("a URI")));
    expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
    expired.signed_by(&key, &Issuer::new(authority, signer)).expect("signed").pem()
}

#[test]
fn the_runbook_renews_an_expired_certificate() {
    let mut sites = Sites::start();
    let expired = expired_certificate(&mut sites);
    sites.run(&format!(
        "stop us; echo '{expired}' | tee us/us.crt shop/us/us.crt shop/authority/us.crt; start us"
    ));
    sites.run("tidewire put orders order-20 later");
    sites.follow("A certificate has expired");
    sites.await_output("tidewire get orders order-20 --at us", "later");
}

#[test]
fn the_runbook_undoes_a_mistaken_delete() {
    let mut sites = Sites::start();
    sites.run("tidewire backup daily; tidewire delete-range orders order- order.");
    sites.await_output("tidewire get orders order-17 --at us", "... no such key ...");
    sites.follow("Data was deleted by mistake");
    sites.check_that_ap_works();
}

#[test]
fn the_runbook_finds_a_dead_letter_a_difference_and_a_refused_link() {
    let mut sites = Sites::start();
    sites.run(r#"stop us; printf '[limits]\nmax_record_bytes = "4KiB"\n' >> us/tidewire.toml; start us"#);
    sites.run("tidewire put orders order-18 $(printf %010000d 0)");
    sites.follow("Dead letters");
    sites.run(
        "tidewire dead-letters drop orders eu/7/1 --at us; stop us; cp shop/us/tidewire.toml us; start us",
    );
    sites.follow("Sites have different data");
    assert_eq!(sites.run("tidewire get orders order-18 --at us").trim(), "0".repeat(10_000));

    sites.run("tidewire trees create invoices --all; tidewire trees delete invoices --at us --force");
    sites.follow("A link is refused");
}

#[test]
fn the_runbook_recovers_an_old_copy() {
    let mut sites = Sites::start();
    sites.run("stop ap; cp -rp ap/data copy; start ap");
    sites.await_output("tidewire put orders order-20 later --at ap --replicas 3", "...@ap");
    sites.run("stop ap; rm -r ap/data; mv copy ap/data; start ap");
    sites.follow("A restored copy");
    sites.check_that_ap_works();
    assert_eq!(sites.run("tidewire get orders order-20 --at ap").trim(), "later");
}

#[test]
fn the_runbook_replaces_a_damaged_tree() {
    let mut sites = Sites::start();
    sites.run("tidewire trees create invoices --all; stop ap; rm ap/data/trees/orders/wal/*.seg; start ap");
    sites.follow("A damaged tree");
    sites.run("stop ap; mv ap/data/trees/orders damaged; start ap --rejoin");
    sites.check_that_ap_works();
}
