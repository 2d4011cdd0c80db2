//! Tests of the declared key families, and the generator of their table in the specification.

use std::path::Path;

use super::family::{DamageRule, Scope};
use super::keys::{self, DESCRIPTIONS, FAMILIES};
use super::{BackupRule, KeyFamily, MemMeta, MetaChange, MetaStore};
use crate::disk::{RealDisk, read_whole, write_atomically};
use crate::id::{SinkName, TreeName};

/// Returns a key of `family`, with `name` for every placeholder but the tree.
fn example(family: &KeyFamily, tree: &str, name: &str) -> String {
    let parts = family.pattern.split('/').map(|part| match part {
        "{tree}" => tree,
        _ if part.starts_with('{') => name,
        _ => part,
    });
    parts.collect::<Vec<_>>().join("/")
}

#[test]
fn names_fill_the_placeholders_in_order() {
    assert_eq!(keys::LOSSES.of("t"), "losses/t");
    assert_eq!(keys::SINK_STOPPAGE.of_pair("t", "out"), "owner/t/out/stopped");
    assert_eq!(keys::SINK_STOPPAGE.of("t"), "owner/t/");
    assert_eq!(keys::TREE_DEAD_LETTER.of("t"), "dead/t//");
    assert_eq!(keys::ROLLED_BACK.of_pair("t", "{a}/b"), "rolled-back/t/{a}/b");
    assert!(keys::ROLLED_BACK.contains("rolled-back/t/{a}/b"));
}

#[test]
fn every_key_has_exactly_one_family() {
    // Trees, sinks and peers may be named like any word of a pattern.
    for name in ["t", "settings", "supports", "restored", "resend", "marks"] {
        for key in FAMILIES.iter().map(|family| example(family, name, name)) {
            assert_eq!(FAMILIES.iter().filter(|family| family.contains(&key)).count(), 1, "{key}");
        }
    }
    for key in ["", "losses", "losses/", "losses/t/more", "owner/t/out/other", "shutdowns2"] {
        assert!(KeyFamily::find(key).is_none(), "{key}");
    }
}

#[test]
fn every_pattern_fits_its_rules() {
    for family in FAMILIES {
        let names = &family.pattern[family.prefix().len()..];
        let fits = match family.removed_with {
            Scope::Tree => names.starts_with("{tree}"),
            Scope::Sink => names.starts_with("{tree}/{sink}"),
            Scope::Peer => family.pattern.starts_with("mailbox/{tree}/{peer}/"),
            Scope::Never => true,
        };
        assert!(fits, "{family:?}");
    }
    let with_tree = FAMILIES.iter().filter(|family| family.backup == BackupRule::WithTree);
    let with_tree: Vec<_> = with_tree.map(KeyFamily::prefix).collect();
    assert_eq!(
        with_tree,
        ["tree/", "partners/"],
        "a backup reads each of these at its own step of a tree's copy"
    );
}

#[tokio::test]
async fn a_removal_spares_other_trees_and_sinks() {
    let (tree, sink) = (TreeName::new("t").unwrap(), SinkName::new("out").unwrap());
    for removed_sink in [None, Some(&sink)] {
        for (tree_name, name) in [("t", "out"), ("t", "out2"), ("t2", "out"), ("out", "t")] {
            let meta = MemMeta::new();
            let puts = FAMILIES.iter().map(|family| MetaChange::put(example(family, tree_name, name), ""));
            meta.commit(puts.collect()).await.unwrap();
            meta.commit(KeyFamily::removals(&meta, &tree, removed_sink).await.unwrap()).await.unwrap();
            for family in FAMILIES {
                let is_in_scope = match removed_sink {
                    Some(_) => family.removed_with == Scope::Sink && name == "out",
                    None => matches!(family.removed_with, Scope::Tree | Scope::Sink),
                };
                let key = example(family, tree_name, name);
                assert_eq!(meta.get(&key).await.unwrap().is_none(), is_in_scope && tree_name == "t", "{key}");
            }
        }
    }
}

#[test]
fn backups_read_positions_first_and_keep_unknown_keys() {
    for prefix in ["cursor", "seeded", "destination", "expiry", "reader"] {
        assert_eq!(BackupRule::of(&format!("{prefix}/t/sink out")), BackupRule::BeforeLog);
    }
    for key in ["log/t", "log_end/t", "shutdowns", "backup/failing", "clean_stops/t"] {
        assert_eq!(BackupRule::of(key), BackupRule::Omit, "{key}");
    }
    assert_eq!(BackupRule::of("newer/t"), BackupRule::AfterLog);
}

fn table_row(family: &KeyFamily, description: &str) -> String {
    let key = family.pattern.replace("...", "").replace('{', "<").replace('}', ">");
    let scope = match family.removed_with {
        Scope::Never => String::new(),
        scope => format!("{scope:?}"),
    };
    let backup = match family.backup {
        BackupRule::BeforeLog => "Before the log",
        BackupRule::WithTree => "With the tree",
        BackupRule::AfterLog => "After the log",
        BackupRule::Omit => "Omitted",
    };
    let damage = match family.damage {
        DamageRule::Refuse => "Refused",
        DamageRule::Report => "Reported",
        DamageRule::Reset => "Reset",
        DamageRule::Opaque => "",
    };
    format!("| `{key}` | {scope} | {backup} | {damage} |{description} |\n")
}

#[test]
fn the_reference_is_current() {
    const HEAD: &str = "| Key | Removed with | Backup | Damage | Value |\n|---|---|---|---|---|\n";
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    // Only a published package lacks this file.
    if read_whole(&RealDisk, &root.join("ARCHITECTURE.md")).is_err() {
        return;
    }
    let path = root.join("docs/internals/format.md");
    let page = String::from_utf8(read_whole(&RealDisk, &path).unwrap()).unwrap();
    let (before, rest) = page.split_once(HEAD).expect("the page has the table of keys");
    let (_, after) = rest.split_once("\n\n").expect("text follows the table");
    let rows: String =
        FAMILIES.iter().zip(DESCRIPTIONS).map(|(family, text)| table_row(family, text)).collect();
    let expected = format!("{before}{HEAD}{rows}\n{after}");
    if std::env::var_os("TIDEWIRE_REGENERATE").is_some() {
        return write_atomically(&RealDisk, &path, expected.as_bytes()).unwrap();
    }
    assert!(page == expected, "docs/internals/format.md is stale; run this test with TIDEWIRE_REGENERATE=1");
}
