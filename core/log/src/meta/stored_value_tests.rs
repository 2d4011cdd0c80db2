//! Tests of [`StoredValue`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;

use super::{Codec, FaultyMeta, MemMeta, MetaChange, MetaStore, StoredValue, keys};
use crate::error::ErrorKind;

const KEY: &str = keys::SHUTDOWNS.key();

#[derive(Clone, Default, PartialEq)]
struct Text(String);

impl Codec for Text {
    fn encode(&self) -> Bytes {
        self.0.clone().into()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        String::from_utf8(bytes.to_vec()).ok().map(Self)
    }
}

async fn loaded() -> (FaultyMeta, StoredValue<Text>) {
    let (meta, value) = (FaultyMeta::new(Arc::new(MemMeta::new())), StoredValue::default());
    value.load(Arc::new(meta.clone()), KEY.to_owned()).await.unwrap();
    (meta, value)
}

#[tokio::test]
async fn an_update_is_visible_only_once_it_is_stored() {
    let (meta, value) = loaded().await;
    meta.fail_next_commits(1);
    value.update(|text| text.0.push('a')).await.unwrap_err();
    assert_eq!(value.get().0, "");
    assert!(value.update(|text| text.0.push('b')).await.unwrap());
    let reloaded = StoredValue::<Text>::default();
    reloaded.load(Arc::new(meta), KEY.to_owned()).await.unwrap();
    assert_eq!(reloaded.get().0, "b");
}

#[tokio::test]
async fn concurrent_updates_build_on_each_other() {
    let (meta, value) = loaded().await;
    meta.hang();
    let push = |letter| value.update(move |text| text.0.push(letter));
    let (first, second, ()) = futures::future::join3(push('a'), push('b'), async { meta.heal() }).await;
    assert!(first.unwrap() && second.unwrap());
    assert_eq!(meta.get(KEY).await.unwrap().unwrap(), "ab");
}

#[tokio::test]
async fn an_unchanged_value_is_not_written() {
    let (meta, value) = loaded().await;
    meta.fail_all();
    assert!(!value.update(|_| {}).await.unwrap());
    value.flush(Vec::new()).await.unwrap();
}

#[tokio::test]
async fn a_flush_fails_with_its_transaction_and_is_repeated() {
    let (meta, value) = loaded().await;
    value.lock().0.push('a');
    value.flush(vec![MetaChange::expect("fence", Some("held".into()))]).await.unwrap_err();
    assert_eq!(meta.get(KEY).await.unwrap(), None);
    value.flush(Vec::new()).await.unwrap();
    assert_eq!(meta.get(KEY).await.unwrap().unwrap(), "a");
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_commit_that_took_effect_is_overwritten() {
    let (meta, value) = loaded().await;
    value.lock().0.push('a');
    meta.hang();
    timeout(Duration::from_secs(1), value.flush(Vec::new())).await.unwrap_err();
    meta.heal();
    meta.commit(vec![value.get().change(KEY)]).await.unwrap();
    value.lock().0.clear();
    value.flush(Vec::new()).await.unwrap();
    assert_eq!(meta.get(KEY).await.unwrap(), None);
}

#[tokio::test]
async fn damage_follows_the_rule_of_the_family() {
    for (key, expected) in [
        (keys::DROPPED.of("t"), Err(ErrorKind::Corrupt)),
        (keys::RECOVERED.of("t"), Ok(Some("recovered/t".to_owned()))),
        (KEY.to_owned(), Ok(None)),
    ] {
        let (meta, value) = (Arc::new(MemMeta::new()), StoredValue::<Text>::default());
        meta.commit(vec![MetaChange::put(&key, vec![0xff])]).await.unwrap();
        assert_eq!(value.load(meta.clone(), key.clone()).await.map_err(|error| error.kind()), expected);
        assert!(meta.get(&key).await.unwrap().is_some(), "the evidence stays until it is reported");
    }
}
