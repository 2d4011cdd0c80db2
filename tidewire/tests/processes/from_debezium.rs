//! `config from-debezium` prints what its guide shows, a configuration that `config check` accepts, and SQL that works.
#![expect(clippy::disallowed_methods, reason = "sets up files for a real process")]

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::postgres_sink::Schema;

const GUIDE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/guides/from-debezium.md");
const TRANSLATE: &str = "config from-debezium connector.json --release 2.7 --worker connect.properties";
const CONNECTOR: &str = "connector.class=io.debezium.connector.postgresql.PostgresConnector
    database.hostname=127.0.0.1\ndatabase.user=cdc\ndatabase.password=hunter2\ndatabase.dbname=shop
    topic.prefix=Shop\nplugin.name=pgoutput\n";

struct Folder(TempDir);

impl Folder {
    fn new(connector: &str, worker: &str) -> Self {
        let folder = Self(TempDir::new().expect("a folder"));
        folder.write("connector.json", connector);
        folder.write("connect.properties", worker);
        folder
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).expect("it is written");
    }

    /// Returns the exit code, standard output and standard error.
    fn run(&self, arguments: &str) -> (Option<i32>, String, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
        let output = command.args(arguments.split(' ')).current_dir(self.0.path()).output().expect("it runs");
        let [out, error] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("text"));
        assert!(!out.contains("hunter2") && !error.contains("hunter2"), "{out}{error}");
        (output.status.code(), out, error)
    }
}

#[test]
fn the_guide_from_debezium_shows_what_the_command_prints() {
    let guide = fs::read_to_string(GUIDE).expect("the guide");
    let blocks = |language: &str| -> Vec<_> {
        guide.split("```").filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
    };
    assert!(guide.contains(TRANSLATE));
    let (connector, reports) = (blocks("json")[0], blocks("text"));
    let folder = Folder::new(connector, blocks("properties")[0]);
    let (code, configuration, report) = folder.run(TRANSLATE);
    assert_eq!((code, configuration.as_str()), (Some(0), blocks("toml")[0]));
    assert!(reports[0].split("        ...\n").all(|part| report.contains(part)), "{report}");

    folder.write("connector.json", &connector.replace('{', r#"{"provide.transaction.metadata": "true","#));
    assert_eq!(folder.run(TRANSLATE), (Some(1), String::new(), reports[1].to_owned()));
}

#[test]
fn the_check_accepts_every_kind_of_translated_connector() {
    let unwrap = "transforms=t\ntransforms.t.type=io.debezium.transforms.ExtractNewRecordState
        transforms.t.delete.tombstone.handling.mode=tombstone\ntransforms.t.add.fields=op,ts_ms,source.lsn:at,txId\n";
    let outbox = "transforms=t\ntransforms.t.type=io.debezium.transforms.outbox.EventRouter
        transforms.t.table.fields.additional.placement=a:header:b\nkey.converter=StringConverter\n";
    let router = "transforms=t\ntransforms.t.type=org.apache.kafka.connect.transforms.RegexRouter
        transforms.t.regex=.*[.](.*)[.](.*)\ntransforms.t.replacement=";
    let avro = ["key", "value"].map(|part| {
        format!(
            "{part}.converter=io.confluent.connect.avro.AvroConverter
             {part}.converter.schema.registry.url=http://me:hunter2@127.0.0.1:8081\n"
        )
    });
    let avro = avro.concat();
    let others = "decimal.handling.mode=double\ntime.precision.mode=connect\ntombstones.on.delete=false
        skipped.operations=none\ncolumn.exclude.list=a.b.c\ncolumn.mask.with.3.chars=a.b.d\nvalue.converter=Json
        value.converter.schemas.enable=false\nvalue.converter.replace.null.with.default=false
        topic.creation.default.partitions=3\ntopic.creation.default.retention.ms=5\n";
    let login = "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config=M required username=a password=hunter2;";
    for (options, worker) in [
        (String::new(), if cfg!(feature = "kafka-full") { login } else { "" }),
        (others.to_owned(), "producer.max.request.size=5000000\nproducer.compression.type=zstd"),
        ([unwrap, others].concat(), ""),
        ("column.include.list=public.a.(id|b),s.c.id".to_owned(), ""),
        (unwrap.to_owned(), &avro),
        ([outbox, others, "transforms.t.table.expand.json.payload=true"].concat(), ""),
        ([outbox, "value.converter=StringConverter"].concat(), ""),
        (outbox.to_owned(), &avro),
        ([router, "$1_$2"].concat(), ""),
        ([router, "all"].concat(), ""),
    ] {
        let folder = Folder::new(&format!("{CONNECTOR}{options}"), worker);
        let (code, configuration, report) = folder.run(TRANSLATE);
        assert_eq!(code, Some(0), "{options}: {report}");
        folder.write("tidewire.toml", &configuration);
        for secret in ["postgres.password", "registry.password", "kafka.password"] {
            folder.write(secret, "hunter2");
        }
        let (code, out, error) = folder.run("config check tidewire.toml");
        assert_eq!(code, Some(0), "{configuration}{out}{error}");
    }
}

#[test]
fn bad_input_for_the_translation_names_the_file_and_the_cause() {
    let folder = Folder::new(r#"{"database.password": "hunter2",}"#, CONNECTOR);
    for (arguments, message) in [
        ("connector.json --release 2.7", "connector.json: is not valid JSON: trailing comma at line 1"),
        ("missing.json --release 2.7", "missing.json: cannot be read"),
        ("connect.properties --release 2.7 --worker .", ".: cannot be read"),
        ("connect.properties --release 2.9", "from 0.9 to 3.7"),
        ("connect.properties", "--release"),
    ] {
        let (code, out, error) = folder.run(&format!("config from-debezium {arguments}"));
        assert!(code == Some(2) && out.is_empty() && error.contains(message), "{arguments}: {error}");
    }
}

/// Returns the SQL of each step for a connector with these further options.
fn statements(options: &str) -> Vec<String> {
    let (code, _, report) = Folder::new(&format!("{CONNECTOR}{options}"), "").run(TRANSLATE);
    assert_eq!(code, Some(0), "{report}");
    let sql: Vec<_> = report.lines().map(|line| line.strip_prefix("      ").unwrap_or_default()).collect();
    sql.split(|line| line.is_empty())
        .filter(|lines| !lines.is_empty())
        .map(|lines| lines.join("\n"))
        .collect()
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_the_printed_sql_selects_the_tables_and_columns_of_the_connector() {
    let schema = Schema::new(
        r#"CREATE TABLE a (id int PRIMARY KEY, pin text, hidden text, t0 time(0), t3 time(3)[], t6 time, t4 time(4));
           CREATE TABLE "B'$sql$" (id int PRIMARY KEY, "PIN" text, pin text);
           CREATE TABLE c (id int PRIMARY KEY, pin text);
           CREATE TABLE unpublished (id int PRIMARY KEY);
           CREATE TABLE excluded (id int PRIMARY KEY)"#,
    );
    let name = schema.run("SELECT current_schema()").concat();
    schema.run(&format!(
        r#"CREATE PUBLICATION {name} FOR TABLE a (id, pin, t0, t3, t6, t4) WHERE (id > 1), "B'$sql$", c, excluded"#
    ));
    let options = format!(
        r"publication.name={name}
          slot.name={name}
          schema.include.list={name}
          table.exclude.list=.*\\.EXCLUDED,'$sql$
          column.exclude.list={name}.a.pin,{name}.b'[$]sql[$].pin
          time.precision.mode=adaptive_time_microseconds
        "
    );
    let published = format!(
        "SELECT tablename, 'hidden' = ANY (attnames), rowfilter FROM pg_publication_tables
         WHERE pubname = 'tidewire_{name}' ORDER BY lower(tablename)"
    );
    let columns = |sql: &str| {
        let mut rows: Vec<_> =
            schema.run(sql).iter().map(|row| row.replace(&format!("{name}|"), "")).collect();
        rows.sort();
        rows
    };

    let [create, position, times, hidden] = statements(&options).try_into().expect("four statements");
    schema.run(&create);
    assert_eq!(schema.run(&published), ["a|f|(id > 1)", "B'$sql$|f|NULL", "c|f|NULL"]);
    assert_eq!(schema.run(&position).len(), 0, "there is no such slot");
    assert_eq!(columns(&times), ["a|t0", "a|t3"]);
    assert_eq!(columns(&hidden), ["B'$sql$|PIN", "B'$sql$|pin"]);

    // Without a publication of Debezium's, the lists alone decide.
    for other in ["plugin.name=wal2json", "publication.name=missing"] {
        schema.run(&format!("DROP PUBLICATION tidewire_{name}"));
        schema.run(&statements(&format!("{options}{other}"))[0]);
        assert_eq!(schema.run(&published), ["a|t|NULL", "B'$sql$|f|NULL", "c|f|NULL", "unpublished|f|NULL"]);
    }
    schema.run(&format!("DROP PUBLICATION {name}, tidewire_{name}"));
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_the_printed_publication_gets_only_new_tables_that_debezium_would_capture() {
    let schema = Schema::new(
        "CREATE TABLE orders (id int PRIMARY KEY);
         CREATE TABLE visits (id int PRIMARY KEY) PARTITION BY RANGE (id);
         CREATE TABLE visits_old PARTITION OF visits FOR VALUES FROM (0) TO (100)",
    );
    let name = schema.run("SELECT current_schema()").concat();
    let (whole, all) = ("TABLES IN SCHEMA ~", "later orders visits_new visits_old");
    // Each case has Debezium's publication, the connector's options, and the tables that end up published.
    for (publication, options, expected) in [
        (whole, "schema.include.list=~", all),
        (whole, r"table.include.list=~\\..*", all),
        (whole, "table.include.list=other.a,~.(.+)", all),
        (whole, "schema.include.list=~\ntable.exclude.list=other.a", all),
        (whole, "schema.include.list=~\nplugin.name=wal2json", all),
        (whole, r"table.include.list=~\\.visits_.*", "visits_new visits_old"),
        (whole, r"table.include.list=~\\.(?!later).*", "orders visits_new visits_old"),
        (whole, "schema.include.list=~\ntable.exclude.list=~.later", "orders visits_new visits_old"),
        (whole, "table.include.list=~.ord.*,~.visits_old", "orders visits_old"),
        ("TABLE orders, visits", "schema.include.list=~", "orders visits_new visits_old"),
        ("TABLE orders, visits_old", "schema.include.list=~", "orders visits_old"),
        ("TABLE orders, visits_old", "publication.autocreate.mode=filtered\nschema.include.list=~", all),
        (
            "TABLE visits_old",
            "publication.autocreate.mode=filtered\nschema.include.list=~",
            "visits_new visits_old",
        ),
        (
            "TABLE orders WHERE (id > 1)",
            "publication.autocreate.mode=filtered\nschema.include.list=~",
            "orders",
        ),
        (
            "TABLES IN SCHEMA ~ WITH (publish_via_partition_root)",
            "schema.include.list=~",
            "later orders visits",
        ),
    ] {
        let options = format!("publication.name=~\nslot.name=~\n{options}").replace('~', &name);
        schema.run(&format!("CREATE PUBLICATION {name} FOR {}", publication.replace('~', &name)));
        schema.run("BEGIN");
        schema.run(&statements(&options)[0]);
        schema.run(
            "CREATE TABLE later (id int PRIMARY KEY);
             CREATE TABLE visits_new PARTITION OF visits FOR VALUES FROM (100) TO (200)",
        );
        let published = schema.run(&format!(
            "SELECT tablename FROM pg_publication_tables WHERE pubname = 'tidewire_{name}' ORDER BY 1"
        ));
        assert_eq!(published.join(" "), expected, "{publication}: {options}");
        schema.run(&format!("ROLLBACK; DROP PUBLICATION {name}"));
    }
}
