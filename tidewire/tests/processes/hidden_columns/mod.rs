//! Hidden columns of a real database, with every built-in sink and format.

mod destinations;

use serde_json::Value;

use self::destinations::Destinations;
use super::postgres_chain::database::Database;
use super::server::Server;
use super::sink_fields::{Webhook, file, file_sink};
use super::{TREE, eventually, pause};

/// Every hidden value contains this number, and no other does.
const SECRET: &str = "4111411141";
/// The secret as a `bytea` has it, in hexadecimal and in Base64.
const ENCODED_SECRETS: [&str; 2] = ["34313131343131313431", "NDExMTQxMTE0M"];
const DOCUMENT: &str = r#"'{"card":"SECRET","shown":"in a document"}'"#;

/// The name, the type and the value of each hidden column.
const COLUMNS: [(&str, &str, &str); 17] = [
    ("email", "text", "'SECRET'"),
    ("password", "text", "'SECRET'"),
    ("pin", "bigint", "SECRET"),
    ("photo", "bytea", "'SECRET'"),
    ("tags", "text[]", "'{SECRET}'"),
    ("in_json", "json", DOCUMENT),
    ("in_jsonb", "jsonb", DOCUMENT),
    ("in_string", "jsonb", "to_jsonb(DOCUMENT::text)"),
    ("in_text", "text", DOCUMENT),
    ("in_varchar", "varchar(200)", DOCUMENT),
    ("in_domain", "document", DOCUMENT),
    ("in_prose", "text", "'card SECRET'"),
    ("in_number", "bigint", "SECRET"),
    ("in_array", "jsonb[]", "ARRAY[DOCUMENT::jsonb]"),
    ("in_composite", "wallet", "ROW('SECRET')"),
    ("in_hstore", "hstore", "'card=>SECRET'"),
    ("in_xml", "xml", "'<card>SECRET</card>'"),
];

/// Creates the table `users`. The secrets are defaults, so that they could also appear in schemas.
fn create_users(origin: &Database) {
    let columns = COLUMNS.map(|(name, kind, value)| format!("{name} {kind} DEFAULT {value}")).join(", ");
    let sql = format!(
        "CREATE EXTENSION hstore; CREATE TYPE wallet AS (card text); CREATE DOMAIN document AS text;
         CREATE TABLE users (id int PRIMARY KEY, note text, kind text DEFAULT 'users', {columns});
         ALTER TABLE users REPLICA IDENTITY FULL; CREATE PUBLICATION everything FOR ALL TABLES;
         INSERT INTO users VALUES (1, 'copied'), (2, 'doomed')"
    );
    origin.run(&sql.replace("DOCUMENT", DOCUMENT).replace("SECRET", SECRET));
}

/// Returns settings that hide all of [`COLUMNS`] but `email`, and mask these columns too.
fn rules(masked: &[&str]) -> String {
    let inner = COLUMNS.iter().filter(|(name, ..)| name.starts_with("in_"));
    let inner: Vec<_> = inner.map(|(name, ..)| format!("/{name}/card")).collect();
    format!(
        "exclude_fields = ['/password']\nmask_fields = {:?}\n\
         tables.'public.users' = {{ mask_fields = {inner:?}, exclude_fields = ['/photo'] }}\n",
        [masked, &["/pin", "/tags"]].concat()
    )
}

fn source(name: &str, tree: &str, origin: &Database) -> String {
    format!(
        "[[sources]]\nname = 'db'\ntree = '{tree}'\ntype = 'postgres'\nurl = '{}'\npublication = 'everything'\n\
         slot = '{name}'\n",
        origin.url()
    )
}

/// Waits until `count` sinks have halted for a reason that contains `part`, and returns the status.
fn wait_for_halts(server: &Server, count: usize, part: &str) -> String {
    let mut last = String::new();
    eventually(&format!("the sinks halt because of {part}"), 180, || {
        pause(200);
        let status = server.api().json("/v1/status")?;
        let is_halted = |sink: &&Value| {
            sink["state"] == "halted" && sink["reason"].as_str().is_some_and(|reason| reason.contains(part))
        };
        let (halted, others): (Vec<_>, Vec<_>) = status["sinks"].as_array()?.iter().partition(is_halted);
        let others = format!(
            "{:?}",
            Vec::from_iter(others.iter().map(|sink| format!("{} {}", sink["name"], sink["reason"])))
        );
        if others != last {
            println!("not halted yet: {others}");
        }
        last = others;
        (halted.len() == count).then(|| status.to_string())
    })
}

#[test]
#[ignore = "needs stores and Kafka: scripts/test services"]
fn needs_stores_no_sink_or_format_reveals_a_hidden_column_of_any_type() {
    let (origin, mut server) = (Database::new(), Server::new("a"));
    let registry = Webhook::responding(|_| ("200 OK", r#"{"id":1}"#.to_owned()));
    create_users(&origin);
    let all = Destinations::new(&server, &origin, &registry);
    let mut shown = Vec::new();
    server.set_environment(vec![("RUST_LOG", "debug".to_owned())]);
    server.configure(&[], &all.sections(&rules(&["/emial"])));
    server.start();
    shown.push(wait_for_halts(&server, all.len(), r#"did you mean "/email"?"#));

    server.configure(&[], &all.sections(&rules(&["/email"])));
    server.reload();
    all.wait_for(&server, "copied");
    origin.run(
        "UPDATE users SET note = 'updated' WHERE id = 1; DELETE FROM users WHERE id = 2;
         INSERT INTO users VALUES (3, 'inserted')",
    );
    all.wait_for(&server, "inserted");
    // The tables in the destination keep only the newest state.
    shown.push(all.bookkeeping());

    origin.run(
        "ALTER TABLE users ADD contact text, ADD nick text; UPDATE users SET contact = email;
         ALTER TABLE users DROP email; INSERT INTO users VALUES (4, 'migrated')",
    );
    shown.push(wait_for_halts(&server, all.len(), r#"have gained column "contact""#));
    server.configure(&[], &all.sections(&rules(&["/email", "/contact"])));
    server.reload();
    shown.push(wait_for_halts(&server, all.len(), r#"have gained column "nick""#));
    all.replica.run("ALTER TABLE users DROP email");
    for name in all.names() {
        assert_eq!(server.tidewire(&["sinks", "accept", name]).0, Some(0), "{name}");
    }
    all.wait_for(&server, "migrated");

    origin.run(&format!(
        "CREATE TABLE logins (password text PRIMARY KEY); INSERT INTO logins VALUES ('{SECRET}')"
    ));
    shown.push(wait_for_halts(&server, all.len(), "part of the key"));
    shown.extend([server.log(), server.tidewire(&["problems"]).1, registry.received()]);
    for (name, output) in all.outputs(&server) {
        assert!(output.contains("in a document") && output.contains("***"), "{name}: {output}");
        shown.push(format!("{name}: {}", output.replace('\n', " ")));
    }
    shown.push(all.bookkeeping());
    for line in shown.iter().flat_map(|text| text.lines()) {
        assert!(
            !line.contains(SECRET) && !ENCODED_SECRETS.iter().any(|secret| line.contains(secret)),
            "{line}"
        );
    }
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_the_rules_of_a_table_cover_its_new_partitions_and_a_standby_knows_its_columns() {
    let (origin, mut sites) = (Database::new(), [Server::new("a"), Server::new("b")]);
    origin.run(&format!(
        "CREATE TABLE users (id int PRIMARY KEY, note text, email text DEFAULT '{SECRET}') PARTITION BY RANGE (id);
         CREATE TABLE early PARTITION OF users FOR VALUES FROM (0) TO (10); CREATE PUBLICATION everything FOR ALL TABLES;
         INSERT INTO users VALUES (1, 'copied')"
    ));
    let rules = "tables.users.mask_fields = ['/email']\n";
    let events = format!("mode = 'changes'\nsource = 'db'\nowner = 'a'\n{rules}");
    for (site, peer) in [(&sites[0], &sites[1]), (&sites[1], &sites[0])] {
        let sections = [
            source("rows", TREE, &origin) + "owner = 'b'\n",
            file_sink(site, "rows", &format!("owner = 'a'\n{rules}")),
            "[[trees]]\nname = 'events'\n".to_owned(),
            source("events", "events", &origin) + "mode = 'changes'\nowner = 'b'\n",
            file_sink(site, "events", &events).replace(&format!("tree = '{TREE}'"), "tree = 'events'"),
        ];
        site.configure(&[(peer.id(), peer.replication_port())], &sections.concat());
    }
    sites.iter_mut().for_each(Server::start);
    let [owner, standby] = &sites;
    let wait_for = |text: &str| {
        eventually(&format!("the files have {text}"), 120, || {
            ["rows", "events"].iter().all(|sink| file(owner, sink).contains(text)).then_some(())
        });
    };
    wait_for("copied");
    origin.run("CREATE TABLE late PARTITION OF users DEFAULT; INSERT INTO users VALUES (10, 'inserted')");
    wait_for("inserted");
    origin.run("ALTER TABLE users ADD contact text; UPDATE users SET contact = email");
    wait_for_halts(owner, 2, r#"have gained column "contact""#);
    for sink in ["rows", "events"] {
        assert_eq!(standby.tidewire(&["sinks", "takeover", sink]).0, Some(0));
    }
    wait_for_halts(standby, 2, r#"have gained column "contact""#);
    for (site, sink) in [(owner, "rows"), (owner, "events"), (standby, "rows"), (standby, "events")] {
        assert!(!file(site, sink).contains(SECRET), "{}", file(site, sink));
    }
}
