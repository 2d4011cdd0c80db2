//! Translates the converters of keys, values and headers, which the connector or the worker may set.

use tidewire_cluster::internal::plaintext_host;

use super::document::Section;
use super::options::{Options, WORKER};
use super::release::Release;
use super::report::shown_name;
use super::transforms::Shape;

const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";
const STRING: &str = "org.apache.kafka.connect.storage.StringConverter";
const HEADER: &str = "org.apache.kafka.connect.storage.SimpleHeaderConverter";
const CONFLUENT: &str = "io.confluent.connect.avro.AvroConverter";
const APICURIO: &str = "io.apicurio.registry.utils.converter.AvroConverter";

/// Earlier releases do not read the defaults of PostgreSQL's columns, so a null stays a null.
pub(super) const FIRST_WITH_DEFAULTS: Release = Release(1, 6);

/// Stands for a user name that the options do not show.
const UNKNOWN_USER: &str = "USERNAME";

/// The starts of Avro options that change neither the messages nor their subjects.
const AVRO_TUNING: [&str; 12] = [
    "schemas.",
    "auto.register.schemas",
    "max.schemas.per.subject",
    "enhanced.avro.schema.support",
    "normalize.schemas",
    "scrub.invalid.names",
    "latest.",
    "basic.auth.",
    "apicurio.registry.auto-register",
    "apicurio.registry.find-latest",
    "apicurio.registry.check-period-ms",
    "apicurio.registry.retry-",
];

#[derive(Clone, PartialEq)]
pub(super) enum Format {
    Json { has_schema: bool },
    String,
    Avro { url: String, username: Option<String> },
    Refused,
}

pub(super) struct Encoding {
    pub(super) key: Format,
    pub(super) value: Format,
    /// The options that make the JSON converter write decimals as numbers.
    pub(super) numeric_decimals: Vec<String>,
}

impl Encoding {
    pub(super) fn is_avro(&self) -> bool {
        [&self.key, &self.value].iter().any(|format| matches!(format, Format::Avro { .. }))
    }

    pub(super) fn has_schemas(&self) -> bool {
        self.is_avro() || [&self.key, &self.value].contains(&&Format::Json { has_schema: true })
    }
}

struct Converter {
    option: String,
    format: Format,
    fills_defaults: bool,
    numeric_decimals: Option<String>,
}

pub(super) fn translate(options: &mut Options, shape: &Shape, sink: &mut Section) -> Encoding {
    let is_outbox = matches!(shape, Shape::Outbox(_));
    let mut unset = vec!["key.converter", "value.converter"];
    unset.retain(|name| !options.has(name) && !options.has(&format!("{WORKER}{name}")));
    if !unset.is_empty() {
        options.report.warn(format!(
            "No {} is set, so Kafka's JSON converter is assumed, which includes schemas by default. If the worker \
             sets converters, pass its file with --worker.",
            unset.join(" or ")
        ));
    }
    let [key, value] = ["key", "value"].map(|part| converter(options, part, is_outbox));
    match (&key.format, &value.format) {
        (Format::Refused, _) | (_, Format::Refused) | (Format::String, Format::String) => {}
        (Format::Json { has_schema: of_key }, Format::Json { has_schema }) => {
            sink.set("schemas_enable", *has_schema);
            if of_key != has_schema {
                sink.set("key_schemas_enable", *of_key);
            }
        }
        (Format::Json { has_schema }, Format::String) | (Format::String, Format::Json { has_schema }) => {
            sink.set("schemas_enable", *has_schema);
        }
        (Format::Avro { url, username }, other) | (other, Format::Avro { url, username })
            if *other == Format::String || key.format == value.format =>
        {
            let mut registry = Section::default();
            if url.is_empty() {
                options
                    .report
                    .step("Set the url of the sink's schema_registry to the worker's schema.registry.url.");
                registry.comment("Replace this with the worker's schema.registry.url.");
            }
            if username.is_some() && plaintext_host(url).is_some() {
                options.report.step(
                    "Change the url of the sink's schema_registry to https://, because its password would be sent \
                     unencrypted. On a trusted network, set listen.insecure_plaintext = true instead.",
                );
            }
            registry.set("url", if url.is_empty() { "http://localhost:8081" } else { url });
            if let Some(username) = username {
                if username == UNKNOWN_USER {
                    options.report.step(
                        "Replace USERNAME in the sink's schema_registry with the user for the registry.",
                    );
                }
                registry.set("username", username.as_str());
                registry.set("password_file", "registry.password");
                options
                    .report
                    .step("Put the password for the schema registry into the file registry.password.");
            }
            sink.add_table("sinks.schema_registry", &registry);
        }
        _ => options.refuse(
            &key.option,
            "Keys and values must both be JSON, or both be Avro with the same registry.",
        ),
    }
    let fills_defaults = value.fills_defaults || matches!(shape, Shape::Row(unwrap) if unwrap.fills_defaults);
    if !fills_defaults || options.release < FIRST_WITH_DEFAULTS {
        sink.set("replace_null_with_default", false);
    }

    let (option, class) = choose(options, "header.converter");
    // The two converters differ only for structures, which the headers of an outbox are not.
    if class.is_some_and(|class| !(is_class(&class, HEADER) || is_outbox && is_class(&class, STRING))) {
        options.refuse(&option, "Tidewire writes headers only as SimpleHeaderConverter does.");
    }
    options.discard(&format!("{option}."));
    let numeric_decimals = key.numeric_decimals.into_iter().chain(value.numeric_decimals).collect();
    Encoding { key: key.format, value: value.format, numeric_decimals }
}

/// Kafka Connect also accepts a class without its package, and without `Converter`.
fn is_class(given: &str, class: &str) -> bool {
    let name = class.rsplit('.').next().unwrap_or(class);
    [class, name, name.trim_end_matches("Converter")].contains(&given)
}

/// Returns the option that decides a converter, and its class. The options of the two levels are never merged.
fn choose(options: &mut Options, own: &str) -> (String, Option<String>) {
    let of_worker = format!("{WORKER}{own}");
    if options.has(own) {
        options.discard(&of_worker);
        return (own.to_owned(), options.take(own));
    }
    for name in options.names(&format!("{own}.")) {
        let name = shown_name(&name);
        options
            .report
            .warn(format!("Kafka Connect ignores {name}, because the connector does not set {own}."));
    }
    options.discard(own);
    let class = options.take(&of_worker);
    (of_worker, class)
}

fn converter(options: &mut Options, part: &str, is_outbox: bool) -> Converter {
    let (option, class) = choose(options, &format!("{part}.converter"));
    let name = |setting: &str| format!("{option}.{setting}");
    let (mut fills_defaults, mut numeric_decimals) = (true, None);
    let format = match class.as_deref().unwrap_or(JSON) {
        given if is_class(given, JSON) => {
            let has_schema = options.take_flag(&name("schemas.enable")).unwrap_or(true);
            fills_defaults = options.take_flag(&name("replace.null.with.default")).unwrap_or(true);
            let decimals = options.take_choice(&name("decimal.format"), &["BASE64", "NUMERIC"]);
            numeric_decimals = (decimals == Some("NUMERIC")).then(|| name("decimal.format"));
            options.take_raw(&name("schemas.cache.size"));
            Format::Json { has_schema }
        }
        given if is_class(given, STRING) && is_outbox => {
            options.take_choice(&name("converter.encoding"), &["UTF-8", "UTF8"]);
            options.take_raw(&name("schemas.enable"));
            Format::String
        }
        given @ (CONFLUENT | APICURIO) => {
            fills_defaults = options.take_flag(&name("ignore.default.for.nullables")) != Some(true);
            let format =
                if given == CONFLUENT { confluent(options, &option) } else { apicurio(options, &option) };
            AVRO_TUNING.iter().for_each(|start| options.discard(&name(start)));
            for other in options.names(&name("")) {
                options.forbid(&other, "Tidewire has no such option for Avro or its registry.");
            }
            format
        }
        other => {
            let class = shown_name(other);
            options.refuse(&option, format!("Tidewire sends JSON or Avro, and strings only from an outbox, so it cannot replace {class}."));
            options.discard(&name(""));
            Format::Refused
        }
    };
    Converter { option, format, fills_defaults, numeric_decimals }
}

fn confluent(options: &mut Options, converter: &str) -> Format {
    let name = |setting: &str| format!("{converter}.{setting}");
    options.report.change("Tidewire's Avro is tested against Apicurio's converter. Confluent's is untested, so try it with your consumers.");
    for strategy in ["key.subject.name.strategy", "value.subject.name.strategy"] {
        options.take_choice(&name(strategy), &["io.confluent.kafka.serializers.subject.TopicNameStrategy"]);
    }
    options.take_choice(&name("connect.meta.data"), &["true"]);
    options.take_choice(&name("use.latest.version"), &["false"]);
    // A worker often gets this option from its environment.
    let option = name("schema.registry.url");
    let (url, mut username) =
        if options.has(&option) { registry_url(options, &option) } else { (String::new(), None) };
    for option in ["basic.auth.user.info", "schema.registry.basic.auth.user.info"].map(name) {
        let Some(login) = options.take_raw(&option).filter(|login| !login.is_empty()) else { continue };
        // Without a colon, or in a placeholder, the whole value may be a secret.
        let user = login.split_once(':').map(|(user, _)| user).filter(|user| !user.contains("${"));
        username = user.map_or(Some(UNKNOWN_USER.to_owned()), |user| options.printable(&option, user));
    }
    Format::Avro { url, username }
}

fn apicurio(options: &mut Options, converter: &str) -> Format {
    let name = |setting: &str| format!("{converter}.apicurio.registry.{setting}");
    let (url, username) = registry_url(options, &name("url"));
    let (url, is_version_2) = match url.rsplit_once("/apis/registry/") {
        Some((server, "v2")) => (format!("{server}/apis/ccompat/v6"), true),
        Some((server, "v3")) => (format!("{server}/apis/ccompat/v7"), false),
        _ => {
            options.refuse(&name("url"), "must end with /apis/registry/v2 or /apis/registry/v3.");
            (url, false)
        }
    };
    // Version 3 has Confluent's format by default.
    for (setting, required) in
        [("as-confluent", "true"), ("headers.enabled", "false"), ("use-id", "contentId")]
    {
        if options.take_choice(&name(setting), &[required]).is_none() && is_version_2 {
            options.refuse(
                &name(setting),
                format!("must be {required}, because Tidewire writes only Confluent's format."),
            );
        }
    }
    let username = options.take(&format!("{converter}.apicurio.auth.username")).or(username);
    options.take_raw(&format!("{converter}.apicurio.auth.password"));
    Format::Avro { url, username }
}

/// Returns the first URL of a list without its credentials, and the user name among them.
fn registry_url(options: &mut Options, option: &str) -> (String, Option<String>) {
    let urls = options.take_required(option);
    let (scheme, rest) = urls.split_once("://").unwrap_or_default();
    // A password may contain commas and slashes, so everything up to the last `@` is dropped.
    let (login, rest) = rest.rsplit_once('@').map_or((None, rest), |(login, rest)| (Some(login), rest));
    let address = rest.split(',').next().unwrap_or(rest).trim().trim_end_matches('/');
    let username = login.and_then(|login| login.split_once(':')).map(|(user, _)| user.to_owned());
    if !matches!(scheme, "http" | "https")
        || address.is_empty()
        || address.contains(['?', '#', ' '])
        || login.is_some() != username.as_ref().is_some_and(|user| !user.contains(','))
    {
        options.refuse(option, "must be an http or https URL without a query.");
    }
    (format!("{scheme}://{address}"), username)
}
