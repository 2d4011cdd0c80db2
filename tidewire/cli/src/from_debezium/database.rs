//! Translates the connection to PostgreSQL.

use std::net::Ipv6Addr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::document::Section;
use super::options::Options;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

pub(super) fn translate(options: &mut Options, source: &mut Section) {
    options
        .report
        .step("Check that the database runs PostgreSQL 15 or later, and upgrade it first if it does not.");
    // Debezium merges these into the options of the JDBC driver, where they take precedence.
    for name in [
        "user",
        "password",
        "ssl",
        "sslmode",
        "sslrootcert",
        "sslcert",
        "sslkey",
        "sslpassword",
        "sslfactory",
    ] {
        options.rename(&format!("driver.{name}"), format!("database.{name}"));
    }
    let address = address(options);
    let [user, database] = ["database.user", "database.dbname"].map(|name| {
        let value = options.take_required(name);
        if value.contains('?') {
            options.refuse(name, "has parameters of a JDBC URL. Move each to an option of its own.");
        }
        utf8_percent_encode(&value, ESCAPED).to_string()
    });
    let has_password = options.take_raw("database.password").is_some_and(|password| !password.is_empty());
    if has_password {
        options
            .report
            .step("Put the database password into the file postgres.password, next to the configuration.");
    }
    let (parameters, ca_file) = tls(options);
    let query = if parameters.is_empty() { String::new() } else { format!("?{}", parameters.join("&")) };
    source.set("url", format!("postgres://{user}@{address}/{database}{query}"));
    if has_password {
        source.set("password_file", "postgres.password");
    }
    if let Some(file) = ca_file {
        source.set("ca_file", file);
    }
}

fn address(options: &mut Options) -> String {
    let port = options.take("database.port").map_or(Ok(5432), |port| port.parse::<u16>());
    let port = port.ok().filter(|port| *port > 0).unwrap_or_else(|| {
        options.refuse("database.port", "must be a number from 1 to 65535.");
        0
    });
    let hosts = options.take_required("database.hostname");
    // Debezium pastes this option into a JDBC URL, so `a:5432,b` names two servers.
    let addresses = hosts.split(',').map(str::trim).map(|host| {
        if let Ok(address) = host.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
            return Some(format!("[{address}]:{port}"));
        }
        let (name, port) = host
            .split_once(':')
            .map_or(Some((host, port)), |(name, port)| Some((name, port.parse().ok()?)))?;
        let is_name =
            !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        is_name.then(|| format!("{name}:{port}"))
    });
    addresses.collect::<Option<Vec<_>>>().map(|addresses| addresses.join(",")).unwrap_or_else(|| {
        options.refuse("database.hostname", "must be a host name or an IP address.");
        String::new()
    })
}

/// Returns the parameters of the URL, and the file with the CA certificates.
fn tls(options: &mut Options) -> (Vec<String>, Option<String>) {
    let modes = ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"];
    let of_driver = (options.take_flag("database.ssl") == Some(true)).then_some("verify-full");
    let mode = options.take_choice("database.sslmode", &modes).or(of_driver);
    let mut parameters =
        Vec::from_iter(mode.map(|mode| format!("sslmode={}", if mode == "allow" { "prefer" } else { mode })));
    let mode = mode.unwrap_or_else(|| {
        options.report.change(
            "The connector sets no database.sslmode. Tidewire then requires TLS and verifies the server, unless that is \
             on loopback. For a private CA, set ca_file. See docs/connect/postgres-urls.md.",
        );
        "verify-full"
    });
    if mode == "disable" {
        options.discard("database.ssl");
        return (parameters, None);
    }
    let mut ca_file = options.take("database.sslrootcert");
    let has_certificate = options.has("database.sslcert") || options.has("database.sslkey");
    if options.has("database.sslfactory") {
        options.report.change(
            "Tidewire has no database.sslfactory. It trusts the source's ca_file, or else the system's CAs.",
        );
    }
    options.discard("database.ssl");
    if mode == "require" {
        options.report.change(
            "With sslmode=require, Tidewire verifies the server's certificate and host name, which Debezium does not. \
             See docs/connect/postgres-urls.md.",
        );
    }
    if mode == "verify-ca" {
        ca_file.get_or_insert_with(|| "postgres-ca.pem".to_owned());
    }
    if let Some(file) = &ca_file {
        options.report.step(format!("Copy the database's CA certificate to {file}."));
    }
    if has_certificate {
        parameters.push("sslcert=postgres-client.pem&sslkey=postgres-client.key".to_owned());
        options.report.step(
            "Save the client certificate for the database as postgres-client.pem, and its key as postgres-client.key. \
             Both must be PEM files, and the key must not be encrypted.",
        );
    }
    (parameters, ca_file)
}
