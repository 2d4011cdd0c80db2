//! Invalid settings and missing credentials are reported before any request is sent.

use super::scripted_server::ScriptedServer;
use super::{open_error, parse};
use crate::stores::StoreType;

#[test]
fn each_invalid_setting_is_named_without_repeating_a_secret() {
    let s3 = "type = 's3'\nurl = 's3://bucket'\n";
    let postgres = "type = 'postgres'\nurl = 'postgres://user@127.0.0.1/db";
    for (text, problem) in [
        (s3.to_owned(), "credentials: is required"),
        (s3.to_owned(), "region: is required"),
        (format!("{s3}credentials = 'file'"), "credentials_file: is required"),
        (format!("{s3}endpoint = 'http://user:hidden@127.0.0.1'"), "endpoint: must be an http or https URL"),
        (format!("{s3}proxy = 'http://user:hidden@127.0.0.1'"), "proxy: must be \"environment\""),
        (format!("{s3}region = 'eu/west'"), "region: must be a name"),
        (format!("{s3}table = 'objects'"), "table: does not apply to a store of type s3"),
        (format!("{s3}timeout = '0s'"), "must be from 1s to 10m"),
        ("type = 's3'\nurl = 's3://key:hidden@bucket'".to_owned(), "url: must be s3://BUCKET"),
        ("type = 'azure'\nurl = 'azure://container'".to_owned(), "url: must be azure://ACCOUNT/CONTAINER"),
        ("type = 'gcs'\nurl = 'gs://bucket/../other'".to_owned(), "url: must be gs://BUCKET"),
        ("type = 'dir'".to_owned(), "path: is required"),
        ("type = 'postgres'\nurl = 'postgres://user:hidden@127.0.0.1/db'".to_owned(), "password_file"),
        ("type = 'postgres'\nurl = 'postgres://127.0.0.1'".to_owned(), "url: must have the form"),
        (format!("{postgres}?sslmode=allow'"), "url: has an unsupported sslmode"),
        (format!("{postgres}?sslmode=verify-ca'"), "url: has sslmode=verify-ca, which would accept any"),
        (format!("{postgres}?sslmode=prefer&sslrootcert=system'"), "url: has sslrootcert=system"),
        (format!("{postgres}?sslmode=prefer&sslnegotiation=direct'"), "url: has sslnegotiation=direct"),
        (format!("{postgres}?sslcert=a'"), "url: must have both sslcert and sslkey"),
        (format!("{postgres}?sslrootcert=a'\nca_file = 'b'"), "url: has an sslrootcert that differs"),
        (format!("{postgres}'\ntable = 'my table'"), "table: must be TABLE or SCHEMA.TABLE"),
    ] {
        let message = parse(&text).validate().unwrap_err().to_string();
        assert!(message.contains(problem) && !message.contains("hidden"), "{text}: {message}");
    }
}

#[tokio::test]
async fn missing_credentials_are_an_error_and_never_a_reason_to_look_elsewhere() {
    let server = ScriptedServer::start().await;
    for (kind, contents, problem) in [
        (StoreType::S3, "", "does not set AWS_ACCESS_KEY_ID"),
        (StoreType::S3, "AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=", "does not set AWS_SECRET_ACCESS_KEY"),
        (StoreType::S3, "[a]\naws_access_key_id = a\n[b]\naws_access_key_id = b", "more than once"),
        (StoreType::S3, "AWS_ACCESS_KEY_ID=a\u{7}b", "not printable"),
        (StoreType::Azure, "", "exactly one of"),
        (StoreType::Azure, "AZURE_STORAGE_KEY=!", "not base64"),
        (StoreType::Gcs, "{}", "not the JSON key of a service account"),
    ] {
        let config = server.config(kind);
        server.write_credentials(contents);
        let message = open_error(&config);
        assert!(message.contains(problem), "{message}");
    }
    assert_eq!(server.requests(), [""; 0]);
}
