//! The index stores most counters in a compact form. Readers must not notice when a key changes its form.

use tidewire_core::tree::{Expiry, OperationError, Transaction};

use super::*;

type Write = fn(&mut Transaction<'_>, &[u8]) -> Result<(), OperationError>;

#[tokio::test(start_paused = true)]
async fn a_key_is_counted_scanned_and_watched_in_every_form() {
    let world = started(World::with_limits(1, 1, &forgetful())).await;
    let tree = world.tree(0);
    let increment: Write = |view, key| view.increment(key, 1).map(drop);
    let delete: Write = |view, key| view.delete(key).map(drop);
    let steps: [(Write, Option<&str>); 11] = [
        (increment, Some("1")),
        (increment, Some("2")),
        (|view, key| view.expire(key, Some(view.now_ms() + 3_600_000)).map(drop), Some("2")),
        (increment, Some("3")),
        (|view, key| view.put(key, b"7", Expiry::Never), Some("7")),
        (increment, Some("8")),
        (delete, None),
        (|view, key| view.increment_field(key, b"field", 1).map(drop), Some(r#"{"type":"map","count":1}"#)),
        (delete, None),
        (increment, Some("1")),
        (delete, None),
    ];
    // With the longer pause, removed entries are reaped between the steps.
    for pause in [Duration::ZERO, 30 * SECOND] {
        for key in [&b"short"[..], b"with\0zero", b"a key that is too long to be stored inline"] {
            for (step, (write, expected)) in steps.into_iter().enumerate() {
                let (before, context) = (tree.view(|view| view.position()), (pause, key, step));
                tree.transact(move |view| Ok(write(view, key)?)).await.expect("written");
                sleep(pause).await;
                assert_eq!(
                    tree.get(key).map(|found| found.value).as_deref(),
                    expected.map(str::as_bytes),
                    "{context:?}"
                );
                tree.view(|view| {
                    let mut scanned = Vec::new();
                    view.scan_keys(0, 100, &mut |found, _| scanned.push(found.to_vec()));
                    assert_eq!(scanned, Vec::from_iter(expected.map(|_| key)), "{context:?}");
                    assert_eq!(view.key_count(), u64::from(expected.is_some()), "{context:?}");
                    assert!(!view.is_unchanged(key, &before), "{context:?}");
                    assert!(view.is_unchanged(key, &view.position()), "{context:?}");
                });
            }
        }
    }
}
