//! Tests of the translation, without files. `tidewire/tests/processes/from_debezium.rs` runs the command and its SQL.

use toml::{Table, Value};

use super::{files, translation};

const BASE: &str = "connector.class=io.debezium.connector.postgresql.PostgresConnector
    database.hostname=db\ndatabase.user=cdc\ndatabase.password=hunter2\ndatabase.dbname=shop
    topic.prefix=shop\nplugin.name=pgoutput\n";
const UNWRAP: &str = "transforms=t\ntransforms.t.type=io.debezium.transforms.ExtractNewRecordState\n";
const OUTBOX: &str = "transforms=t\ntransforms.t.type=io.debezium.transforms.outbox.EventRouter\n";
const PLAIN: &str = "key.converter=JsonConverter\nkey.converter.schemas.enable=false
    value.converter=JsonConverter\nvalue.converter.schemas.enable=false\n";

struct Outcome {
    configuration: Option<Table>,
    /// The report on one line.
    report: String,
}

/// Translates the base connector with more properties. Backslashes in `options` are literal.
fn translate_with(release: &str, options: &str, worker: &str) -> Outcome {
    let connector = files::connector(format!("{BASE}{}", options.replace('\\', r"\\")).as_bytes()).unwrap();
    let worker = files::worker(worker.as_bytes()).unwrap();
    let (text, report) = translation::translate(release.parse().unwrap(), connector, worker);
    let report = report.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(!format!("{text:?}{report}").contains("hunter2"), "{text:?}{report}");
    Outcome { configuration: text.map(|text| text.parse().unwrap()), report }
}

fn translate(options: &str) -> Outcome {
    translate_with("2.7", options, "")
}

impl Outcome {
    fn section(&self, list: &str) -> &Value {
        &self.configuration.as_ref().unwrap_or_else(|| panic!("{}", self.report))[list][0]
    }

    #[track_caller]
    fn assert_has(&self, list: &str, settings: &str) -> &Self {
        for (key, value) in settings.parse::<Table>().unwrap() {
            assert_eq!(self.section(list).get(&key), Some(&value), "{key}");
        }
        self
    }

    #[track_caller]
    fn assert_says(&self, text: &str) -> &Self {
        assert!(self.report.contains(text), "{text}: {}", self.report);
        self
    }

    #[track_caller]
    fn assert_refuses(&self, option: &str) -> &Self {
        assert_eq!(self.configuration, None, "{option}");
        self.assert_says(&format!("- {option}: "))
    }
}

#[test]
fn a_plain_connector_keeps_its_slot_and_publication() {
    translate("")
        .assert_has("sources", "slot = 'debezium'\npublication = 'dbz_publication'\nfirst_copy = false")
        .assert_has("sinks", "topic = 'shop.{schema}.{table}'\nschemas_enable = true")
        .assert_says("JSON converter is assumed");
}

#[test]
fn a_slot_that_cannot_be_continued_is_replaced() {
    for options in ["plugin.name=", "plugin.name=wal2json_rds", "slot.drop.on.stop=true"] {
        translate(options)
            .assert_has("sources", "slot = 'tidewire_debezium'")
            .assert_says("pg_create_logical_replication_slot('tidewire_debezium', 'pgoutput')");
    }
}

#[test]
fn values_are_escaped_for_the_url_and_for_toml() {
    translate(
        "database.user=a@b:\"\ndatabase.dbname=x/y#\ndatabase.hostname=::1\ndatabase.sslrootcert=C:\\'\"",
    )
    .assert_has("sources", "url = 'postgres://a%40b%3A%22@[::1]:5432/x%2Fy%23'")
    .assert_has("sources", r#"ca_file = "C:\\'\"""#);
    translate("topic.prefix=_My.Shop").assert_has("sinks", "tree = 'my.shop'");
}

#[test]
fn the_options_of_the_driver_take_precedence() {
    translate("database.sslmode=disable\ndriver.sslmode=verify-full")
        .assert_has("sources", "url = 'postgres://cdc@db:5432/shop?sslmode=verify-full'");
}

#[test]
fn adjusted_names_of_schemas_keep_the_keys_the_same() {
    for (release, options) in [("1.9", ""), ("2.7", "schema.name.adjustment.mode=avro")] {
        translate_with(release, &format!("topic.prefix=my-shop\n{options}"), "")
            .assert_has("sinks", "topic = 'my-shop.{schema}.{table}'\ntopic_prefix = 'my_shop'")
            .assert_says("source.name is my_shop");
    }
    assert_eq!(translate("topic.prefix=my-shop").section("sinks").get("topic_prefix"), None);
}

#[test]
fn every_obstacle_is_named_at_once() {
    let obstacles = [
        ("database.hostname", "cdc:hunter2@db"),
        ("database.port", "x"),
        ("database.user", "${env:USER}"),
        ("database.dbname", "shop?password=hunter2"),
        ("slot.name", "a'b"),
        ("topic.prefix", "{table}"),
        ("table.include.list", r"\Qa\E"),
        ("schema.include.list", "("),
        ("skipped.operations", "d"),
        ("time.precision.mode", "isostring"),
        ("binary.handling.mode", "base64"),
        ("provide.transaction.metadata", "true"),
        ("message.key.columns", "a:b"),
        ("converters", "a"),
        ("snapshot.mode", "initial_only"),
        ("key.converter", "StringConverter"),
        ("header.converter", "JsonConverter"),
        ("producer.override.partitioner.class", "a.B"),
        ("topic.creation.default.partitions", "0"),
    ];
    let outcome = translate(&obstacles.map(|(name, value)| format!("{name}={value}\n")).concat());
    for (name, _) in obstacles {
        outcome.assert_refuses(name);
    }
}

#[test]
fn only_unknown_options_are_warnings() {
    let known =
        "name=a\ntasks.max=1\nerrors.log.enable=true\nproducer.override.linger.ms=5\nsnapshot.mode=NEVER\n";
    let worker = "group.id=a\nproducer.acks=all\noffset.storage.topic=a";
    assert!(!translate_with("2.7", &format!("{PLAIN}{known}"), worker).report.contains("Warnings"));
    translate_with("2.7", "tombstone.on.delete=false\nhunter2!=a\nhunter2", "grup.id=a")
        .assert_says("tombstone.on.delete is not an option")
        .assert_says("option grup.id is unknown")
        .assert_has("sinks", "mode = 'changes'");
}

#[test]
fn the_release_chooses_between_two_names_and_a_single_one_always_counts() {
    translate_with("1.9", "database.server.name=old", "").assert_has("sinks", "tree = 'old'");
    translate("database.server.name=old").assert_has("sinks", "tree = 'shop'");
    translate("column.blacklist=a.b.c")
        .assert_has("sinks", "tables.'a.b'.exclude_fields = ['/c']")
        .assert_says("column.blacklist is translated, although Debezium 2.7 ignores it");
}

#[test]
fn a_hidden_column_is_translated_exactly_or_refused() {
    translate(r"column.exclude.list=public.a.(pin|Tax_?id), .*\.x/y,^s[.]\w+[.]z$").assert_has(
        "sinks",
        "exclude_fields = ['/x~1y', '/z']\ntables.'public.a'.exclude_fields = ['/Tax_id', '/Taxid', '/pin']
         on_new_column = 'send'",
    );
    translate("column.exclude.list=.*.pin,public.*.tan")
        .assert_has("sinks", "exclude_fields = ['/pin', '/tan']")
        .assert_says("public.*.tan may also hide columns such as old_tan");
    translate("column.mask.with.3.chars=public.a.b")
        .assert_has("sinks", "tables.'public.a'.mask_fields = ['/b']");
    translate("column.include.list=public.a.(id|b),s.c/d.id\ncolumn.mask.with.3.chars=public.a.b").assert_has(
        "sinks",
        "key_prefixes = ['a/', 's.c%2Fd/']
         tables = { 'public.a' = { columns = ['b', 'id'], mask_fields = ['/b'] }, 's.c/d' = { columns = ['id'] } }",
    );
    for pattern in [r".*\.id", r"public\.a\..*"] {
        translate(&format!("column.include.list={pattern}")).assert_refuses("column.include.list");
    }
    assert_eq!(translate("").section("sinks").get("on_new_column"), None);
    for pattern in [
        ".*pin",
        r"public.\w+.p.n",
        r"public\.a\.pin.*",
        "public.a.p.n",
        "a.pin",
        r"a\.b\.(?!id)\w+",
        "a.b.[cd]",
    ] {
        translate(&format!("column.exclude.list=a.b.c,{pattern}")).assert_refuses("column.exclude.list");
    }
    for name in ["column.mask.with.12.chars", "column.truncate.to.3.chars"] {
        translate(&format!("{name}=a.b.c")).assert_refuses(name);
    }
    translate("column.mask.hash.v2.SHA-256.with.salt.hunter2=a.b.c")
        .assert_refuses("column.mask.hash.v2.SHA-256.with.salt.***");
}

#[test]
fn deletes_follow_the_release_the_transform_and_the_tombstones() {
    let rewrite = "transforms.t.delete.handling.mode=rewrite\n";
    let keep = "transforms.t.drop.tombstones=false\n";
    let both = "transforms.t.delete.tombstone.handling.mode=rewrite-with-tombstone\n";
    let none = "tombstones.on.delete=false\n";
    for (release, options, deletes) in [
        ("2.7", vec![], "drop"),
        ("3.1", vec![], "drop"),
        ("3.2", vec![], "tombstone"),
        ("2.7", vec![keep], "tombstone"),
        ("2.7", vec![keep, none], "drop"),
        ("2.7", vec![rewrite], "rewrite"),
        ("2.7", vec![rewrite, keep], "rewrite_with_tombstone"),
        ("2.7", vec![rewrite, keep, none], "rewrite"),
        ("3.7", vec![rewrite, keep, none], "tombstone"),
        ("2.4", vec![both], "drop"),
        ("2.5", vec![both], "rewrite_with_tombstone"),
        ("3.7", vec![both, none], "rewrite"),
        ("0.9", vec!["transforms.t.drop.deletes=false"], "tombstone"),
    ] {
        let outcome = translate_with(release, &format!("{UNWRAP}{}", options.concat()), "");
        assert_eq!(
            outcome.section("sinks")["unwrap"]["deletes"].as_str(),
            Some(deletes),
            "{release} {options:?}"
        );
        assert_eq!(outcome.section("sinks").get("tombstones"), None);
    }
}

#[test]
fn a_delete_is_a_json_null_only_where_debezium_writes_one() {
    let has_json_null = |release, option: &str| {
        let outcome = translate_with(release, &format!("{UNWRAP}transforms.t.{option}"), "");
        outcome.section("sinks")["unwrap"].get("json_null").is_some()
    };
    assert!(has_json_null("3.7", "add.fields=op"));
    assert!(has_json_null("2.7", "delete.tombstone.handling.mode=tombstone"));
    assert!(has_json_null("2.7", "delete.handling.mode=none"));
    assert!(!has_json_null("2.7", "drop.tombstones=false"));
    assert!(!has_json_null("3.7", "delete.tombstone.handling.mode=delete-to-tombstone"));
}

#[test]
fn added_fields_are_checked() {
    let with = |options: &str| translate(&format!("{UNWRAP}transforms.t.add.fields={options}"));
    with("op, source.lsn:at")
        .assert_has("sinks", "unwrap = { deletes = 'drop', add_fields = ['op', 'source.lsn:at'] }");
    with("transaction.id").assert_refuses("transforms.t.add.fields");
    with("op,lsn:op").assert_refuses("transforms.t.add.fields");
    with("op\ntransforms.t.add.fields.prefix=").assert_refuses("transforms.t.add.fields.prefix");
}

#[test]
fn a_router_becomes_a_template_only_if_all_tables_agree() {
    let two = "public.orders,public.lines";
    for (tables, regex, replacement, topic) in [
        ("", r"([^.]+)\.([^.]+)\.([^.]+)", "$3", Some("{table}")),
        ("", r"(.*)\.(.*)\.(?<t>.*)", "$2_${t}", Some("{schema}_{table}")),
        ("", ".*", "all", Some("all")),
        ("", r"shop\.public\.(.*)", "x.$1", Some("x.{table}")),
        (r"app\..*", r"shop\.app\.(.*)", "x.$1", Some("x.{table}")),
        (two, r"shop.public.(orders|lines)", "orders.$1.orders", Some("orders.{table}.orders")),
        ("public.Orders", "shop.public.orders", "x", None),
        ("", r"(.*)\.(.*)\.(tbl_)*(.*)", "$4", None),
        (two, "shop.public.orders", "orders", None),
        ("", "shop.public.orders", "orders", None),
        ("", r"(.*?)(_old)?", "$1", None),
        ("", r"(.*)\.([a-z]*)[^.]*", "$2", None),
        ("", "(.*)", "$2", None),
        ("", "(.*)", "a $1", None),
        // Kafka replaces the first match, and keeps the rest of the topic.
        ("public.order,public.order_item", r"shop\.public\.(order|order_item)", "$1.v1", None),
        ("public.order,public.order_item", r"shop\.public\.(order_item|order)", "$1.v1", Some("{table}.v1")),
        ("public.order,public.order_item", r"shop\.public\.(order|order_item)$", "$1.v1", Some("{table}.v1")),
        ("", r"shop\.public\.(.*?)", "$1.v1", Some(".v1{table}")),
        ("", r"shop\.public\.(.+?)", "$1.v1", None),
        ("", r"(s)(h)(o)(p)(\.)(.*)(\.)()()(.*)", "$10_$11", Some("{table}_s1")),
    ] {
        let outcome = translate(&format!(
            "table.include.list={tables}\ntransforms=r\ntransforms.r.regex={regex}
             transforms.r.type=org.apache.kafka.connect.transforms.RegexRouter\ntransforms.r.replacement={replacement}"
        ));
        match topic {
            Some(topic) => outcome.assert_has("sinks", &format!("topic = '{topic}'")),
            None => outcome.assert_refuses("transforms.r.regex"),
        };
    }
}

#[test]
fn routers_that_multiply_a_name_are_refused_early() {
    let names = Vec::from_iter((0..20).map(|number| format!("r{number}")));
    let router = |name: &String| {
        format!(
            "transforms.{name}.type=org.apache.kafka.connect.transforms.RegexRouter\n\
             transforms.{name}.regex=(.*)\ntransforms.{name}.replacement={}\n",
            "$1".repeat(100)
        )
    };
    translate(&format!("transforms={}\n{}", names.join(","), String::from_iter(names.iter().map(router))))
        .assert_refuses("transforms.r0.regex");
}

#[test]
fn the_logical_router_fits_only_without_schemas_and_its_key_field() {
    let router = "transforms=r\ntransforms.r.type=io.debezium.transforms.ByLogicalTableRouter
        transforms.r.topic.regex=.*\ntransforms.r.topic.replacement=all\n";
    let same_key = "transforms.r.key.enforce.uniqueness=false\n";
    translate(&[router, same_key, PLAIN].concat())
        .assert_has("sinks", "topic = 'all'\ntopic_prefix = 'shop'");
    translate(&[router, PLAIN].concat()).assert_refuses("transforms.r.key.enforce.uniqueness");
    translate(&[router, same_key].concat()).assert_refuses("transforms.r.type");
}

#[test]
fn an_outbox_gets_its_columns_headers_and_converters() {
    let options = "key.converter=StringConverter\ntombstones.on.delete=false\nskipped.operations=u,d
        transforms.t.route.by.field=kind\ntransforms.t.route.topic.replacement=${routedByValue}.events
        transforms.t.table.expand.json.payload=true\ntransforms.t.table.fields.additional.placement=a:header:b,c:header\n";
    translate(&[OUTBOX, options].concat()).assert_has(
        "sinks",
        "topic = '{route}.events'\ntopic_prefix = 'shop'\n[outbox]\nroute_by = 'kind'\nkey = 'aggregateid'
         payload = 'payload'\nid = 'id'\nheaders = ['a:b', 'c']\nexpand_json = true\nstring_key = true",
    );
    for (name, value) in [
        ("transforms.t.table.fields.additional.placement", "a:envelope"),
        ("transforms.t.route.topic.regex", "(?<routedByValue>.*)Event"),
        ("transforms.t.table.field.event.timestamp", "at"),
    ] {
        translate(&format!("{OUTBOX}{name}={value}")).assert_refuses(name);
    }
}

#[test]
fn a_predicate_must_hold_for_every_table() {
    let with = |tables: &str, pattern: &str, negate: bool| {
        translate(&format!(
            "{OUTBOX}table.include.list={tables}\ntransforms.t.predicate=p\ntransforms.t.negate={negate}\npredicates=p
             predicates.p.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches\npredicates.p.pattern={pattern}"
        ))
    };
    with("public.outbox", ".*outbox", false).assert_has("sinks", "topic = 'outbox.event.{route}'");
    with("", "__debezium-heartbeat.*", true).assert_has("sinks", "topic = 'outbox.event.{route}'");
    with("public.outbox,public.orders", ".*outbox", false).assert_refuses("transforms.t.predicate");
    with("", "__debezium-heartbeat.*|shop.public.audit", true).assert_refuses("transforms.t.predicate");
    with("", ".*orders", true).assert_refuses("transforms.t.predicate");
}

#[test]
fn the_converters_of_the_connector_and_the_worker_are_not_merged() {
    translate_with("2.7", "key.converter=JsonConverter\nvalue.converter.schemas.enable=true", PLAIN)
        .assert_has("sinks", "schemas_enable = false\nkey_schemas_enable = true")
        .assert_says("Kafka Connect ignores value.converter.schemas.enable");
}

#[test]
fn avro_needs_one_registry_and_confluents_format() {
    let both = |options: &str| {
        ["key", "value"].map(|part| options.replace('~', &format!("{part}.converter"))).concat()
    };
    let confluent =
        "~=io.confluent.connect.avro.AvroConverter\n~.schema.registry.url=https://me:hunter2@a/,https://b\n";
    translate(&both(
        "~=io.confluent.connect.avro.AvroConverter\n~.schema.registry.url=http://a,http://b
        ~.basic.auth.user.info=me:hunter2\n",
    ))
    .assert_has(
        "sinks",
        "schema_registry = { url = 'http://a', username = 'me', password_file = 'registry.password' }",
    )
    .assert_says("Confluent's is untested");
    translate(&both(confluent)).assert_has(
        "sinks",
        "schema_registry = { url = 'https://a', username = 'me', password_file = 'registry.password' }",
    );
    translate(&confluent.replace('~', "value.converter")).assert_refuses("key.converter");

    translate(&both("~=io.confluent.connect.avro.AvroConverter\n")).assert_says("Set the url of the sink's");

    translate(&both(&format!("{confluent}~.basic.auth.user.info=${{file:/s:hunter2}}\n")))
        .assert_says("Replace USERNAME");

    let apicurio = "~=io.apicurio.registry.utils.converter.AvroConverter\n~.apicurio.registry.url=http://a/apis/registry/v2\n";
    let mode = "~.apicurio.registry.as-confluent=true\n~.apicurio.registry.use-id=contentId
        ~.apicurio.registry.headers.enabled=false\n";
    translate(&both(&[apicurio, mode].concat()))
        .assert_has("sinks", "schema_registry.url = 'http://a/apis/ccompat/v6'");
    translate(&both(apicurio)).assert_refuses("value.converter.apicurio.registry.as-confluent");
}

#[test]
fn the_login_for_kafka_is_translated_without_its_secret() {
    let worker = "bootstrap.servers=SASL_SSL://a:1, b:2\nsecurity.protocol=SASL_SSL\nproducer.sasl.mechanism=PLAIN
        sasl.jaas.config=Module required username=\"worker\";\nssl.truststore.location=a.jks\nssl.truststore.password=hunter2";
    let jaas = r#"producer.override.sasl.jaas.config=Module required password="a\" username=hunter2" username='me';"#;
    translate_with("2.7", jaas, worker).assert_has(
        "sinks",
        "brokers = 'a:1,b:2'\n[security]\nprotocol = 'sasl_ssl'\nca_file = 'kafka-ca.pem'\nmechanism = 'PLAIN'
         username = 'me'\npassword_file = 'kafka.password'",
    );
    let oauth = "producer.override.sasl.mechanism=OAUTHBEARER\nproducer.override.sasl.oauthbearer.token.endpoint.url=https://a
        producer.override.sasl.jaas.config=Module required clientId=\"me\" clientSecret=\"hunter2\";";
    translate_with("2.7", oauth, worker).assert_has(
        "sinks",
        "oauth = { token_url = 'https://a', client_id = 'me', client_secret_file = 'kafka.secret' }",
    );
    translate_with("2.7", "producer.override.sasl.jaas.config=${file:a:b}", worker)
        .assert_says("Replace USERNAME");
    translate_with("2.7", "", "security.protocol=SASL_SSL").assert_refuses("sasl.mechanism");
}

#[test]
fn encodings_and_new_topics_get_their_settings() {
    translate(
        "decimal.handling.mode=String\ntime.precision.mode=connect\ntombstones.on.delete=false\nskipped.operations=none
         value.converter=JsonConverter\nvalue.converter.replace.null.with.default=false
         topic.creation.default.partitions=3\ntopic.creation.default.replication.factor=-1
         topic.creation.default.retention.ms=5\nproducer.override.compression.type=lz4",
    )
    .assert_has(
        "sinks",
        "decimals = 'string'\ntimes = 'connect'\ntombstones = false\nsend_truncates = true\npartitions = 3
         replace_null_with_default = false\ntopic_config = { 'retention.ms' = '5' }\ncompression = 'lz4'",
    );
}

#[test]
fn options_without_an_effect_do_not_block_the_connector() {
    let router = "transforms=t\ntransforms.t.type=org.apache.kafka.connect.transforms.RegexRouter
        transforms.t.replacement=x\ntransforms.t.regex=";
    let filter =
        "transforms=t\ntransforms.t.type=org.apache.kafka.connect.transforms.Filter\ntransforms.t.predicate=p
        predicates=p\npredicates.p.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches
        predicates.p.pattern=__debezium-heartbeat.*\n";
    let listed = "table.include.list=public.orders\n";
    for options in [
        [router, r"(__debezium-heartbeat|other)\..*"].concat(),
        [listed, router, ".*audit"].concat(),
        filter.to_owned(),
        [listed, "message.key.columns=public.audit:a,b;\ncolumn.truncate.to.3.chars=public.audit.a"].concat(),
        [PLAIN, "include.schema.comments=true\ntransaction.metadata.factory=a.B"].concat(),
        "plugin.name=wal2json\nmessage.prefix.include.list=a\npublication.name=${env:A}".to_owned(),
        "database.sslmode=disable\ndatabase.sslrootcert=${env:A}".to_owned(),
    ] {
        translate(&options).assert_has("sinks", "topic = 'shop.{schema}.{table}'");
    }
    translate_with("1.9", "topic.delimiter=_", "").assert_has("sinks", "topic = 'shop.{schema}.{table}'");

    translate(&[router, ".*audit"].concat()).assert_refuses("transforms.t.regex");
    translate(&[filter, "transforms.t.negate=true"].concat()).assert_refuses("transforms.t.type");
    for (name, value) in [
        ("message.key.columns", "public.audit:a;public.ORDERS:b"),
        ("message.key.columns", ".*:a"),
        ("column.truncate.to.3.chars", "public.audit.a,public.orders.a"),
        ("include.schema.comments", "true"),
        ("message.prefix.include.list", "a"),
    ] {
        translate(&format!("{listed}{name}={value}")).assert_refuses(name);
    }
}

#[test]
fn the_report_names_the_release_of_postgres_and_the_topic_of_logical_messages() {
    translate("").assert_says("PostgreSQL 15 or later").assert_says("topic shop.message. The sink halts");
    let router = "transforms=t\ntransforms.t.type=org.apache.kafka.connect.transforms.RegexRouter\n";
    translate(&format!("{router}transforms.t.regex=shop(.*)\ntransforms.t.replacement=eu$1"))
        .assert_says("topic eu.message. The sink halts");
    translate(&format!("{router}transforms.t.regex=(.*)\ntransforms.t.replacement=$1.v1"))
        .assert_says("topic shop.message.v1. The sink cannot find them");
    for (release, options) in
        [("1.7", ""), ("2.7", "plugin.name=wal2json"), ("2.7", "message.prefix.exclude.list=.*")]
    {
        assert!(!translate_with(release, options, "").report.contains("Logical messages"), "{options}");
    }
}

#[test]
fn nulls_stay_nulls_before_debezium_read_the_defaults() {
    let rewrite = format!("{UNWRAP}transforms.t.delete.handling.mode=rewrite");
    for options in ["", PLAIN, &rewrite] {
        translate_with("1.5", options, "").assert_has("sinks", "replace_null_with_default = false");
        assert_eq!(
            translate_with("1.6", options, "").section("sinks").get("replace_null_with_default"),
            None
        );
    }
}

#[test]
fn tracing_ends_with_a_note_and_blocks_nothing() {
    for options in [
        &format!("{OUTBOX}transforms.t.tracing.span.context.field=a"),
        "transforms=t\ntransforms.t.type=io.debezium.transforms.tracing.ActivateTracingSpan",
        "producer.override.interceptor.classes=io.debezium.tracing.DebeziumTracingProducerInterceptor",
    ] {
        translate(options).assert_has("sinks", "format = 'debezium'").assert_says("no trace headers");
    }
}

#[test]
fn debezium_server_fits_only_with_a_kafka_sink() {
    let server = "debezium.source.connector.class=PostgresConnector\ndebezium.source.database.hostname=db
        debezium.source.database.user=cdc\ndebezium.source.database.dbname=shop\ndebezium.source.topic.prefix=shop\n";
    translate(&format!(
        "{server}debezium.sink.type=kafka\ndebezium.sink.kafka.producer.bootstrap.servers=a:1"
    ))
    .assert_has("sinks", "brokers = 'a:1'\nformat = 'debezium'");
    translate(&format!("{server}debezium.sink.type=http")).assert_refuses("debezium.sink.type");
    translate(&format!("{server}debezium.format.value=cloudevents")).assert_refuses("value.converter");
}

#[test]
fn a_connector_without_lists_keeps_capturing_new_tables() {
    translate("plugin.name=wal2json").assert_says("CREATE PUBLICATION tidewire_debezium FOR ALL TABLES;");
    translate("publication.autocreate.mode=filtered").assert_says("FOR TABLES IN SCHEMA");
    assert!(!translate("table.include.list=public.(a|b)").report.contains("IN SCHEMA"));
}
