//! Tests of the forms in which a connector and its worker are saved.

use crate::from_debezium::files;

#[test]
fn properties_are_read_as_java_reads_them() {
    let text = "# a\\\r\n a = 1\\\r\n   2\rb:\\u00e4\\ud83d\\ude00\\t\n! c\nd\\ e f\\\\\ng\n\\=h==\\";
    let expected = [("a", "12"), ("b", "ä😀\t"), ("d e", "f\\"), ("g", ""), ("=h", "=")];
    let expected = files::Properties::from(expected.map(|(name, value)| (name.into(), value.into())));
    assert_eq!(files::worker(text.as_bytes()), Ok(expected));
    assert_eq!(files::worker("a=ä".as_bytes()).unwrap()["a"], "ä");
    assert!(files::worker(b"a=\xe4").unwrap_err().contains("iconv -f LATIN1"));
}

#[test]
fn json_is_read_in_every_form_and_encoding() {
    let flat = r#"{"connector.class": "PostgresConnector", "a": 1, "b": true, "c": null, "d": "ä"}"#;
    let wrapped = format!(r#"{{"name": "shop", "config": {flat}, "tasks": []}}"#);
    let utf_16: Vec<u8> = format!("\u{feff}{flat}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let expected = [("a", "1"), ("b", "true"), ("d", "ä")].map(|(name, value)| (name.into(), value.into()));
    for bytes in [flat.as_bytes(), wrapped.as_bytes(), format!("\u{feff}\r\n{flat}").as_bytes(), &utf_16] {
        assert_eq!(files::connector(bytes), Ok(expected.clone().into()));
    }
}

#[test]
fn a_repeated_option_is_found() {
    let json = r#"{"name": "a", "config": {"name": "a", "b": "1", "c": "b", "d": "\"c\":", "b" : "2"}}"#;
    for text in [json, "b=1\nc=b\n#c=1\nb=2"] {
        assert_eq!(files::repeated(text.as_bytes()), ["b".to_owned()].into());
        assert_eq!(files::worker(text.as_bytes()).unwrap()["b"], "2");
    }
}

#[test]
fn a_bad_file_gets_its_cause_and_is_not_quoted() {
    for (text, cause) in [
        (r#"{"database.password": hunter2}"#, "not valid JSON: expected value at line 1"),
        (
            r#"{"connector.class": "Postgres", "database.password": ["hunter2"]}"#,
            "the value of database.password is an array",
        ),
        (r#"["hunter2"]"#, "is a JSON array"),
        ("\ndatabase.password=hunter2\\u12", "line 2 has \\u"),
        ("h\0u\0", "is not text"),
        ("hunter2", "has no connector.class"),
        ("connector.class=io.debezium.connector.mysql.MySqlConnector", "is io.debezium.connector.mysql."),
    ] {
        let error = files::connector(text.as_bytes()).unwrap_err();
        assert!(error.contains(cause) && !error.contains("hunter2"), "{error}");
    }
    assert!(files::worker(b"connector.class=PostgresConnector").unwrap_err().contains("--worker"));
}

const CONNECTOR: &str = "# The shop.
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaConnector
spec:
  class: PostgresConnector
  tasksMax: 1
  config:
    database.port: 5432
    database.user: no # Not a boolean.
    database.dbname: 007
    tombstones.on.delete: false
    table.include.list: >-
      public\\.a,
      public\\.b
";
const WORKER: &str = "kind: KafkaConnect
spec:
  bootstrapServers: kafka:9093
  tls: {trustedCertificates: [{secretName: ca}]}
  authentication: {type: scram-sha-512, username: cdc}
  config:
    key.converter.schemas.enable: false
";

/// Parses lines of `name=value` without any escapes.
fn expected(lines: &str) -> files::Properties {
    let pairs = lines.lines().map(|line| line.trim().split_once('=').unwrap());
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[test]
fn strimzis_connector_is_found_among_other_resources() {
    let options = expected(
        r"database.port=5432
          database.user=no
          database.dbname=007
          tombstones.on.delete=false
          table.include.list=public\.a, public\.b",
    );
    let other = CONNECTOR.replace("PostgresConnector", "MySqlConnector");
    let listed = format!("kind: List\nitems:\n-\n  {}", CONNECTOR.replace('\n', "\n  "));
    for text in [
        CONNECTOR.to_owned(),
        format!("\u{feff}{}", CONNECTOR.replace('\n', "\r\n")),
        format!("---\n{WORKER}---\n{other}---\n{CONNECTOR}---\n"),
        serde_saphyr::from_str::<serde_json::Value>(
            &listed.replace("007", "'007'").replace(": no", ": 'no'"),
        )
        .unwrap()
        .to_string(),
        listed,
    ] {
        assert_eq!(files::connector(text.as_bytes()), Ok(options.clone()), "{text}");
        assert_eq!(files::repeated(text.as_bytes()), [].into());
    }
}

#[test]
fn strimzis_worker_supplies_the_brokers_the_login_and_the_converters() {
    let options = expected(
        r#"bootstrap.servers=kafka:9093
           key.converter=org.apache.kafka.connect.json.JsonConverter
           key.converter.schemas.enable=false
           value.converter=org.apache.kafka.connect.json.JsonConverter
           security.protocol=SASL_SSL
           ssl.truststore.location=secret
           sasl.mechanism=scram-sha-512
           sasl.jaas.config=username="cdc""#,
    );
    assert_eq!(files::worker(WORKER.as_bytes()), Ok(options.clone()));
    assert_eq!(files::included_worker(format!("{CONNECTOR}---\n{WORKER}").as_bytes()), Ok(options));
    assert!(files::worker(CONNECTOR.as_bytes()).unwrap_err().contains("of the kind KafkaConnector"));
    for text in
        ["CONNECT_BOOTSTRAP_SERVERS=a", "export BOOTSTRAP_SERVERS=a", "environment:\n  BOOTSTRAP_SERVERS: a"]
    {
        assert!(files::worker(text.as_bytes()).unwrap_err().contains("environment variables of a worker"));
    }
}

#[test]
fn colons_alone_do_not_make_properties_yaml() {
    for text in [
        "connector.class: Postgres\na: b\\\\.c #d",
        "connector.class=Postgres\na: b\\\\.c #d",
        "connector.class: Postgres\na: 'b\\.c #d'",
        r#"[{"name": "shop", "config": {"connector.class": "Postgres", "a": "b\\.c #d"}}]"#,
        r#"{"shop": {"info": {"config": {"connector.class": "Postgres", "a": "b\\.c #d"}}}}"#,
    ] {
        assert_eq!(files::connector(text.as_bytes()), Ok(expected(r"a=b\.c #d")), "{text}");
    }
}

#[test]
fn the_properties_of_debezium_server_get_the_names_of_kafka_connect() {
    let text = "quarkus.log.level=INFO\ndebezium.sink.type=kafka
        debezium.sink.kafka.producer.bootstrap.servers=a:1\ndebezium.sink.kafka.producer.key.serializer=B
        debezium.source.connector.class=PostgresConnector\ndebezium.source.offset.storage.file.filename=c
        debezium.source.topic.prefix=test\n%prod.debezium.source.topic.prefix=shop\n%dev.debezium.source.slot.name=d
        debezium.format.value=json\ndebezium.format.schemas.enable=false\ndebezium.format.key.schemas.enable=true
        debezium.transforms=r\ndebezium.transforms.r.replacement=$${name}";
    let options = expected(
        "debezium.sink.type=kafka\nproducer.override.bootstrap.servers=a:1\ntopic.prefix=shop
         key.converter=org.apache.kafka.connect.json.JsonConverter\nkey.converter.schemas.enable=true
         value.converter=org.apache.kafka.connect.json.JsonConverter\nvalue.converter.schemas.enable=false
         transforms=r\ntransforms.r.replacement=${name}",
    );
    assert_eq!(files::connector(text.as_bytes()), Ok(options));
}

#[test]
fn any_other_form_is_named_and_not_quoted() {
    let json = r#"{"connector.class": "PostgresConnector",
        "database.password": "hunter2"}"#;
    let secret = format!("{CONNECTOR}    database.password: hunter2\n");
    for (text, cause) in [
        (format!("#!/bin/sh\ncurl -H 'Content-Type: application/json' -d '{json}'"), "a curl command"),
        (format!("HTTP/1.1 200 OK\r\n\r\n{json}"), "an HTTP response"),
        (format!("// The shop.\n{json}"), "other text around"),
        ("CREATE SOURCE CONNECTOR a WITH (\n'connector.class' = 'Postgres');".into(), "ksqlDB"),
        ("export DEBEZIUM_SOURCE_DATABASE_PASSWORD=hunter2".into(), "variables of Debezium Server"),
        (
            "services:\n  a:\n    environment:\n    - DEBEZIUM_SOURCE_A=hunter2".into(),
            "variables of Debezium Server",
        ),
        (
            "kind: ConfigMap\ndata:\n  a: |\n    debezium.source.connector.class=Postgres".into(),
            "a ConfigMap",
        ),
        (format!("{{{{- if .Values.shop }}}}\n{secret}"), "is a template"),
        (format!("{secret}    database.hostname: {{{{ .Values.host }}}}"), "is a template"),
        (format!("{secret}---\n{secret}"), "has 2 connectors"),
        (format!("{secret}    database.password: hunter2"), "line 16 column 5: a key is repeated"),
        (format!("{secret}   a: 'hunter2"), "is not valid YAML at line 16"),
        (WORKER.into(), "YAML with Kubernetes resources of the kind KafkaConnect;"),
        (r#"{"error_code": 404, "message": "hunter2"}"#.into(), "the error 404"),
        (format!("```yaml\n{secret}```"), "other text in front of the YAML"),
        ("bootstrap.servers=a".into(), "after --worker"),
        ("connector.class='Postgres'".into(), "has quotes"),
        ("\n".into(), "is empty"),
    ] {
        let error = files::connector(text.as_bytes()).unwrap_err();
        assert!(error.contains(cause) && !error.contains("hunter2"), "{cause}: {error}");
    }
}
