//! Tests that need no server: settings, positions and damaged messages.

use proptest::prelude::*;
use tokio::io::AsyncWriteExt as _;

use crate::PostgresSourceConfig;
use crate::source::pgoutput;
use crate::source::position::{CopiedTable, Lsn, PartialTransaction, Position, fingerprint};
use crate::source::rows::table_prefix;
use crate::source::wire::ReplicationConnection;

#[test]
fn each_invalid_setting_is_named() {
    let valid = PostgresSourceConfig::new("postgres://me@localhost/shop", "Any 'name'", "slot_1");
    assert_eq!(valid.clone().validate(), Ok(valid.clone()));
    let invalid = PostgresSourceConfig {
        key_prefix: "\0".to_owned(),
        timeout: std::time::Duration::from_secs(1).into(),
        ..PostgresSourceConfig::new("postgres://me:secret@localhost/shop", "", "My-Slot")
    };
    let error = invalid.validate().unwrap_err();
    let keys: Vec<_> = error.problems().iter().map(|(key, _)| key.as_str()).collect();
    assert_eq!(keys, ["url", "publication", "slot", "key_prefix", "timeout"]);
    assert!(!error.to_string().contains("secret"), "{error}");
}

#[test]
fn the_format_of_positions_is_stable() {
    let position = Position {
        system: 1,
        lsn: Lsn(2),
        partial: Some(PartialTransaction { commit: Lsn(3), changes: 4 }),
        reread_at: Lsn(0),
        tables: vec![CopiedTable { oid: 5, origin: fingerprint([""]), key: 6, copied_at: Lsn(7) }],
    };
    let bytes = b"pg\x01\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\x01\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04\0\
                  \0\0\0\x05\x05\x0c\x5d\x1f\0\0\0\x06\x01\0\0\0\0\0\0\0\x07";
    assert_eq!(position.encode(None), bytes[..]);
    for is_consistent in [false, true] {
        let short = [b"pg\x02", &[u8::from(is_consistent)][..], &bytes[3..37]].concat();
        assert_eq!(position.encode(Some(is_consistent)), short);
        assert_eq!(Position::decode(&short), Ok(Position { tables: Vec::new(), ..position.clone() }));
    }
    assert_eq!(Position::decode(bytes), Ok(position));
    let error = Position::decode(b"the offsets of a topic").unwrap_err();
    assert!(!error.is_retryable() && error.to_string().contains("sources reset"), "{error}");
    assert_eq!(Lsn::parse("16/B374D848").unwrap().to_string(), "16/B374D848");
}

#[test]
fn the_prefixes_of_tables_are_unambiguous() {
    assert_eq!(table_prefix("", "public", "orders"), "orders/");
    assert_eq!(table_prefix("shop/", "sales", "orders"), "shop/sales.orders/");
    assert_eq!(table_prefix("", "public", "sales.orders"), "sales%2Eorders/");
    assert_eq!(table_prefix("", "a/b", "100%\né"), "a%2Fb.100%25%0Aé/");
}

#[tokio::test]
async fn an_oversized_row_keeps_only_its_short_values() {
    let (client, mut server) = tokio::io::duplex(1 << 17);
    server.write_all(&[&b"d\0\x01\0\x08"[..], &vec![b'x'; 1 << 16], b"\t17\n"].concat()).await.unwrap();
    let (_, line) = ReplicationConnection::new(Box::new(client), 1_000).reader.next().await.unwrap();
    assert_eq!(line, "\\L65536\t17\n");
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_is_noticed() {
    let (client, _server) = tokio::io::duplex(64);
    let mut reader = ReplicationConnection::new(Box::new(client), 1_000).reader;
    reader.timeout = Some(std::time::Duration::from_secs(30));
    let error = reader.next().await.unwrap_err();
    assert!(error.is_retryable() && error.to_string().contains("did not respond within 30 s"), "{error}");
}

proptest! {
    #[test]
    fn a_damaged_message_is_parsed_or_retried(
        kind in proptest::sample::select(&b"BCRIUDTM"[..]),
        rest in proptest::collection::vec(proptest::sample::select(&b"\0\0\0\x01\x02\xffKNtun"[..]), 0..40),
    ) {
        let message = [&b"w"[..], &[0; 24], &[kind], &rest].concat();
        prop_assert!(pgoutput::parse(&message).err().is_none_or(|error| error.is_retryable()));
    }
}
