//! [`store_conformance`], the test suite that every implementation of [`Store`] must pass.

use bytes::Bytes;
use tidewire_core::random::Random;

use super::check::{CheckDepth, check};
use super::contract::{Store, Swapped, Tag};
use super::error::StoreErrorKind;

/// Tests the documented behavior of a store, which must be empty and have exact listings. Leaves the store empty.
///
/// # Panics
/// Panics at the first rule that the store breaks.
pub async fn store_conformance(store: &dyn Store) {
    assert!(list(store, "", "").await.is_empty(), "the store must be empty at the start");
    reads_and_writes(store).await;
    reads_of_several_objects(store).await;
    deletes_of_several_objects(store).await;
    peeks(store).await;
    conditions(store).await;
    listings(store).await;
    invalid_names(store).await;
    let report =
        check(store, CheckDepth::Full, &Random::from_seed(1)).await.expect("the check gets responses");
    assert!(report.passed(), "{report}");
    assert!(list(store, "", "").await.is_empty(), "a deleted object must not be listed");
}

async fn read(store: &dyn Store, name: &str) -> Option<(Bytes, Tag)> {
    store.get(name).await.expect("a get succeeds")
}

async fn list(store: &dyn Store, prefix: &str, after: &str) -> Vec<String> {
    store.list(prefix, after).await.expect("a listing succeeds")
}

async fn swap(store: &dyn Store, seen: Option<&Tag>, bytes: &'static str) -> Option<Tag> {
    match store.swap("swapped", seen.cloned(), bytes.into()).await.expect("a swap succeeds") {
        Swapped::Written(tag) => Some(tag),
        Swapped::Refused => None,
    }
}

async fn reads_and_writes(store: &dyn Store) {
    let name = "Folder-1/sub_2/object.bin";
    assert_eq!(read(store, name).await, None, "a missing object must read as None");
    for bytes in [(0..=255).collect::<Vec<u8>>(), b"shorter".to_vec(), Vec::new()].map(Bytes::from) {
        store.put(name, bytes.clone()).await.expect("a put succeeds");
        let read = read(store, name).await.map(|(bytes, _)| bytes);
        assert_eq!(read, Some(bytes), "a read must return the latest put");
    }
    store.delete(name).await.expect("a delete succeeds");
    assert_eq!(read(store, name).await, None, "a deleted object must read as None");
    store.delete(name).await.expect("deleting a missing object must succeed");
}

async fn reads_of_several_objects(store: &dyn Store) {
    let objects = [("c", Some("1")), ("missing", None), ("a", Some("")), ("b", Some("2")), ("c", Some("1"))];
    let names = objects.map(|(name, _)| format!("batch/{name}"));
    let expected = objects.map(|(_, bytes)| bytes.map(Bytes::from));
    for index in [0, 2, 3] {
        store.put(&names[index], expected[index].clone().unwrap_or_default()).await.expect("a put succeeds");
    }
    for first in 0..=names.len() {
        let found = store.get_many(&names[first..]).await.expect("reading several objects succeeds");
        assert!(
            expected[first..].starts_with(&found),
            "objects must be in order, with None for a missing one"
        );
        assert!(!found.is_empty() || first == names.len(), "at least the first object must be read");
    }
    store.delete_many(&names[1..]).await.expect("a delete succeeds");
}

async fn deletes_of_several_objects(store: &dyn Store) {
    for name in ["many/1", "many/10", "many/2"] {
        store.put(name, "bytes".into()).await.expect("a put succeeds");
    }
    let names = ["many/1", "many/missing", "many/2"].map(String::from);
    store.delete_many(&names).await.expect("deleting several objects must succeed if one is missing");
    assert_eq!(list(store, "many/", "").await, ["many/10"], "exactly the named objects must be deleted");
    store.delete("many/10").await.expect("a delete succeeds");
}

async fn peeks(store: &dyn Store) {
    let peeked = store.put_then_peek("peeked", "old".into(), "missing").await.expect("a put succeeds");
    assert_eq!(peeked, None, "a peek at a missing object must return None");
    let peeked = store.put_then_peek("peeked", "new".into(), "peeked").await.expect("a put succeeds");
    assert!(peeked.is_none_or(|bytes| bytes == "new"), "a peek must come after its put");
    assert!(
        read(store, "peeked").await.is_some_and(|(bytes, _)| bytes == "new"),
        "a put with a peek must be stored"
    );
    store.delete("peeked").await.expect("a delete succeeds");
}

async fn conditions(store: &dyn Store) {
    let first = swap(store, None, "first").await.expect("a swap must create a missing object");
    assert_eq!(swap(store, None, "other").await, None, "a swap for a missing object must not replace one");
    let current = read(store, "swapped").await;
    assert_eq!(current, Some(("first".into(), first.clone())), "a refused swap must change nothing");

    let second = swap(store, Some(&first), "second").await.expect("a swap must accept the current tag");
    assert_ne!(first, second, "different bytes must have different tags");
    assert_eq!(swap(store, Some(&first), "other").await, None, "a swap must refuse an outdated tag");

    store.put("swapped", "third".into()).await.expect("a put succeeds");
    assert_eq!(swap(store, Some(&second), "other").await, None, "a put must change the tag");
    let (_, third) = read(store, "swapped").await.expect("the object exists");
    assert!(swap(store, Some(&third), "fourth").await.is_some(), "a swap must accept the tag of a read");

    store.delete("swapped").await.expect("a delete succeeds");
    assert!(swap(store, None, "again").await.is_some(), "a swap must create a deleted object again");
    store.delete("swapped").await.expect("a delete succeeds");
}

async fn listings(store: &dyn Store) {
    // In byte order, which differs from that of most locales and of a walk through folders.
    let names = ["a-b", "a/10", "a/9", "a/B", "a/_", "a/c.d", "a/c/d", "ab/c"];
    for name in names.into_iter().rev() {
        store.put(name, "x".into()).await.expect("a put succeeds");
    }
    assert_eq!(list(store, "", "").await, names, "a listing must return all names in byte order");
    assert_eq!(list(store, "a/", "").await, names[1..7], "a listing must respect its prefix");
    for (after, from) in [("a/9", 3), ("a/A", 3), ("a", 1), ("a/c/", 6), ("b", 7)] {
        assert_eq!(list(store, "a/", after).await, names[from..7], "a listing must start after {after}");
    }
    assert!(list(store, "missing/", "").await.is_empty(), "a missing folder must list as empty");
    for name in names {
        store.delete(name).await.expect("a delete succeeds");
    }
}

async fn invalid_names(store: &dyn Store) {
    for name in ["", "/a", "a/", "a//b", "../a", "a b", "a?b"] {
        let result = store.put(name, "x".into()).await.map_err(|error| error.kind());
        assert_eq!(result, Err(StoreErrorKind::Invalid), "the name {name:?} must be rejected");
    }
}
