//! `Typed::update` with types that know only part of a value, and with many callers at once.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidewire::ErrorKind;
use tidewire::prelude::*;

struct Shop {
    _sites: TestSites,
    tree: Tree,
}

impl Shop {
    async fn open() -> Self {
        let sites = TestSites::open(&["eu"], &["shop"]).await.expect("the site opens");
        Self { tree: sites["eu"].tree("shop").await.expect("the tree exists"), _sites: sites }
    }

    /// Returns the stored text after the update, or the message of its refusal. Texts use `'` in place of `"`.
    async fn update<T: Serialize + DeserializeOwned>(
        &self,
        stored: &str,
        change: impl FnMut(&mut T),
    ) -> String {
        let stored = stored.replace('\'', "\"");
        self.tree.put("k", stored.clone()).await.expect("the put succeeds");
        let result = self.tree.typed::<T>("").update("k", change).await;
        let after = self.tree.fetch("k").await.expect("the read succeeds").expect("the key exists").value;
        let Err(error) = result else { return String::from_utf8_lossy(&after).replace('"', "'") };
        assert_eq!((error.kind(), after), (ErrorKind::Conflict, stored.into()), "{error}");
        error.to_string()
    }
}

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Line {
    sku: String,
    n: u32,
}

fn line(sku: &str, n: u32) -> Line {
    Line { sku: sku.into(), n }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Order {
    #[serde(skip_serializing_if = "Option::is_none", alias = "remark")]
    note: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none", alias = "present")]
    gift: Option<Line>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    lines: Vec<Line>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    stock: BTreeMap<String, Line>,
}

const LINES: &str = "[{'sku':'a','n':1,'x':1},{'sku':'b','n':2,'x':2},{'sku':'c','n':3}]";

#[tokio::test(start_paused = true)]
async fn unknown_fields_keep_their_text_at_any_depth() {
    let shop = Shop::open().await;
    let exact = "'x':[123456789012345678901234567890,0.10000000000000000000001,1e999,-0,'\\ud800']";
    let order = |n| {
        let line = format!("{{'sku':'a','n':{n},{exact}}}");
        format!("{{'gift':{line},'lines':[{line}],'stock':{{'a':{line}}},{exact}}}")
    };
    let count = |order: &mut Order| {
        order
            .gift
            .iter_mut()
            .chain(&mut order.lines)
            .chain(order.stock.values_mut())
            .for_each(|line| line.n += 1);
    };
    assert_eq!(shop.update(&order(1), count).await, order(2));

    let deep = format!("{}{}", "[".repeat(50_000), "]".repeat(50_000));
    let spaced = format!(" [ {{ 'x' : {deep}, '\\u006e' : 1, 'sku':'a' }} ] ");
    let after = shop.update(&spaced, |all: &mut [Line; 1]| all[0].n = 2);
    assert!(after.await == format!("[{{'sku':'a','n':2,'x':{deep}}}]"));
    let after =
        shop.update("{'big':123456789012345678901234567890,'n':1}", |all: &mut Value| all["n"] = json!(2));
    assert_eq!(after.await, "{'big':123456789012345678901234567890,'n':2}");
}

#[tokio::test(start_paused = true)]
async fn removed_values_stay_removed_and_moved_values_keep_their_fields() {
    let shop = Shop::open().await;
    let stored = "{'note':'hi','gift':{'sku':'g','n':1,'x':1},'stock':{'a':{'sku':'a','n':1,'x':2}},'x':3}";
    assert_eq!(shop.update(stored, |order| *order = Order::default()).await, "{'x':3}");
    let shuffle = |order: &mut Order| {
        order.lines.extend(order.gift.take());
        order.stock = order.stock.values().map(|line| ("b".to_owned(), line.clone())).collect();
    };
    assert_eq!(
        shop.update(stored, shuffle).await,
        "{'note':'hi','lines':[{'sku':'g','n':1,'x':1}],'stock':{'b':{'sku':'a','n':1,'x':2}},'x':3}"
    );
    let edit = |order: &mut Order| order.lines.extend(order.gift.take().map(|gift| Line { n: 2, ..gift }));
    assert!(shop.update(stored, edit).await.contains("both moved and changed"));
    let replace = |n| move |order: &mut Order| order.stock = [("b".to_owned(), line("b", n))].into();
    assert!(shop.update(stored, replace(2)).await.ends_with("'stock':{'b':{'sku':'b','n':2}},'x':3}"));
    assert!(
        shop.update(stored, replace(1)).await.contains("both moved and changed"),
        "the number may be an ID"
    );
    let refill = |order: &mut Order| order.lines.extend(order.gift.replace(line("h", 1)));
    assert!(shop.update(stored, refill).await.contains("another took its place"));
    let after = shop.update("{'01':1,'02':2}", |map: &mut BTreeMap<String, u8>| _ = map.remove("01"));
    assert_eq!(after.await, "{'02':2}");
}

#[tokio::test(start_paused = true)]
async fn aliases_and_skipped_fields_are_not_unknown() {
    #[derive(Default, PartialEq, Serialize, Deserialize)]
    struct Flags {
        urgent: bool,
    }
    #[derive(Serialize, Deserialize)]
    struct Ticket {
        #[serde(default, skip_serializing_if = "is_plain")]
        flags: Flags,
    }
    fn is_plain(flags: &Flags) -> bool {
        !flags.urgent
    }

    let shop = Shop::open().await;
    let stored = "{'remark':'hi','present':{'sku':'g','n':1,'x':1},'lines':[],'x':'hi'}";
    let after = shop.update(stored, |_: &mut Order| ()).await;
    assert_eq!(after, "{'note':'hi','gift':{'sku':'g','n':1,'x':1},'x':'hi'}");
    assert_eq!(shop.update(stored, |order| *order = Order::default()).await, "{'x':'hi'}");
    let after = shop.update("{'note':null,'x':null}", |order: &mut Order| order.note = Some("hi".into()));
    assert_eq!(after.await, "{'note':'hi','x':null}");

    let stored = "{'flags':{'urgent':false,'x':1}}";
    assert_eq!(shop.update(stored, |_: &mut Ticket| ()).await, stored);
    let after = shop.update(stored, |ticket: &mut Ticket| ticket.flags.urgent = true);
    assert_eq!(after.await, "{'flags':{'urgent':true,'x':1}}");
}

#[tokio::test(start_paused = true)]
async fn a_default_does_not_join_a_field_that_may_be_its_new_name() {
    #[derive(Serialize, Deserialize)]
    struct Older {
        n: u8,
        remark: Option<String>,
    }
    #[derive(Serialize, Deserialize)]
    struct Stamped {
        #[serde(default = "next_serial")]
        serial: u32,
    }
    fn next_serial() -> u32 {
        static SERIAL: AtomicU32 = AtomicU32::new(0);
        SERIAL.fetch_add(1, Relaxed)
    }

    let shop = Shop::open().await;
    assert_eq!(shop.update("{'n':1,'note':'hi'}", |old: &mut Older| old.n = 2).await, "{'n':2,'note':'hi'}");
    assert_eq!(shop.update("{'n':1}", |old: &mut Older| old.n = 2).await, "{'n':2,'remark':null}");
    assert_eq!(shop.update("{'x':1}", |_: &mut Stamped| ()).await, "{'serial':0,'x':1}");
}

#[tokio::test(start_paused = true)]
async fn unknown_fields_follow_their_item() {
    type Change = fn(&mut Vec<Line>);
    let shop = Shop::open().await;
    let cases: [(Change, &str); 7] = [
        (|all| all.reverse(), "c3 b2x2 a1x1"),
        (|all| _ = all.remove(0), "b2x2 c3"),
        (|all| all.insert(0, line("d", 1)), "d1 a1x1 b2x2 c3"),
        (|all| all.iter_mut().for_each(|line| line.n += 1), "a2x1 b3x2 c4"),
        (|all| all[1].sku = "e".into(), "a1x1 e2x2 c3"),
        (|all| (all[0].n, _) = (7, all.remove(1)), "a7x1 c3"),
        (|all| (all[1].n, ()) = (7, all.push(line("d", 4))), "a1x1 b7x2 c3 d4"),
    ];
    for (change, expected) in cases {
        let after =
            shop.update(LINES, change).await.replace("},{", " ").replace("'sku'", "").replace("'n'", "");
        assert_eq!(after.replace(|c| "[]{}':,".contains(c), ""), expected);
    }

    let stored = "[{'sku':'b','n':2,'x':2},{'sku':'a','n':1,'x':1}]";
    let after = shop.update(stored, |set: &mut BTreeSet<Line>| _ = set.insert(line("c", 3)));
    assert_eq!(after.await, LINES);
    let after = shop.update(LINES, |set: &mut HashSet<Line>| set.retain(|line| line.sku == "b"));
    assert_eq!(after.await, "[{'sku':'b','n':2,'x':2}]");
    let twins = "[{'sku':'a','n':1,'x':1},{'sku':'a','n':1,'x':2}]";
    let after = shop.update(twins, |all: &mut Vec<Line>| all[0].n = 2);
    assert_eq!(after.await, "[{'sku':'a','n':2,'x':1},{'sku':'a','n':1,'x':2}]");
}

#[tokio::test(start_paused = true)]
async fn an_unclear_change_of_a_list_is_refused_only_if_it_has_unknown_fields() {
    type Change = fn(&mut Vec<Line>);
    let shop = Shop::open().await;
    let twins = "[{'sku':'a','n':1,'x':1},{'sku':'a','n':1,'x':2}]";
    let renumber: Change = |all| {
        all.reverse();
        all.iter_mut().zip(1..).for_each(|(line, n)| line.n = n);
    };
    let cases: [(&str, Change); 5] = [
        (LINES, |all| all[0].sku = all.remove(0).sku),
        (LINES, renumber),
        (LINES, |all| (_, ()) = (all.remove(0), all.push(line("d", 1)))),
        (LINES, |all| all[0] = line("d", 9)),
        (twins, |all| _ = all.remove(0)),
    ];
    for (stored, change) in cases {
        let stored = format!("{{'lines':{stored}}}");
        let refusal = shop.update(&stored, |order: &mut Order| change(&mut order.lines)).await;
        assert!(refusal.contains("cannot update \"k\"") && refusal.contains("\"/lines\""), "{refusal}");
        let known = stored.replace(",'x':1", "").replace(",'x':2", "").replace(':', ": ");
        assert!(shop.update(&known, |order: &mut Order| change(&mut order.lines)).await.starts_with('{'));
    }
    let refusal = shop.update(twins, |set: &mut BTreeSet<Line>| _ = set.insert(line("b", 1))).await;
    assert!(refusal.contains("which items"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn enums_and_flattened_structs_keep_unknown_fields() {
    #[derive(Serialize, Deserialize)]
    enum Plain {
        Card { n: u8 },
        Cash { n: u8 },
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "t")]
    enum Tagged {
        Card {
            #[serde(alias = "m")]
            n: u8,
        },
        Cash,
        #[serde(other)]
        Other,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Both { n: u8, x: u8 },
        One { n: u8 },
        Text { text: String },
    }
    #[derive(Serialize, Deserialize)]
    struct Flat {
        state: String,
        #[serde(flatten)]
        order: Order,
    }

    let shop = Shop::open().await;
    let stored = "{'Card':{'n':1,'x':1}}";
    assert_eq!(shop.update(stored, |it| *it = Plain::Card { n: 2 }).await, "{'Card':{'n':2,'x':1}}");
    assert_eq!(shop.update(stored, |it| *it = Plain::Cash { n: 2 }).await, "{'Cash':{'n':2}}");
    let stored = "{'t':'Card','m':1,'x':1}";
    assert_eq!(shop.update(stored, |it| *it = Tagged::Card { n: 2 }).await, "{'t':'Card','n':2,'x':1}");
    assert!(shop.update(stored, |it| *it = Tagged::Cash).await.contains("new variant"));
    assert_eq!(shop.update("{'t':'Card','m':1}", |it| *it = Tagged::Cash).await, "{'t':'Cash'}");
    let after = shop.update("[{'t':'Coin','x':1},1]", |it: &mut (Tagged, u8)| it.1 = 2);
    assert_eq!(after.await, "[{'t':'Coin','x':1},2]");
    assert_eq!(shop.update("{'n':1,'y':1}", |it| *it = Untagged::One { n: 2 }).await, "{'n':2,'y':1}");
    let refusal = shop.update("{'text':'a','x':1}", |it| *it = Untagged::One { n: 2 }).await;
    assert!(refusal.contains("different value"), "{refusal}");
    let close = |flat: &mut Flat| (flat.state, flat.order.note) = ("closed".into(), None);
    assert_eq!(shop.update("{'state':'open','remark':'hi','x':1}", close).await, "{'state':'closed','x':1}");
}

#[tokio::test(start_paused = true)]
async fn a_long_list_is_not_decoded_once_for_each_item() {
    static DECODED: AtomicU32 = AtomicU32::new(0);
    #[derive(Serialize, Deserialize)]
    struct Counted(#[serde(deserialize_with = "count")] Vec<Order>);
    fn count<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Vec<Order>, D::Error> {
        DECODED.fetch_add(1, Relaxed);
        Vec::deserialize(from)
    }

    let list = |name| {
        let items: Vec<_> = (0..1_000).map(|n| format!("{{'{name}':'{n}','x':{n}}}")).collect();
        format!("[{}]", items.join(","))
    };
    assert!(Shop::open().await.update(&list("remark"), |_: &mut Counted| ()).await == list("note"));
    assert!(DECODED.load(Relaxed) < 300, "{DECODED:?}");
}

#[tokio::test(start_paused = true)]
async fn updates_through_separate_handles_need_one_attempt_each() -> Result<(), BoxError> {
    let sites = TestSites::open(&["eu"], &["shop"]).await?;
    sites["eu"].tree("shop").await?.put("sold/book", "0").await?;
    let attempts = AtomicU32::new(0);
    let updates = (0..100).map(async |caller| {
        let (prefix, key) = "sold/book".split_at(caller % 9);
        let sold = sites["eu"].tree("shop").await?.typed::<u32>(prefix);
        sold.update(key, |count| (*count, _) = (*count + 1, attempts.fetch_add(1, Relaxed))).await
    });
    assert!(
        try_join_all(updates).await?.into_iter().eq(1..=100),
        "updates run in the order of their arrival"
    );
    assert_eq!(attempts.load(Relaxed), 100);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn dropped_and_unpolled_updates_do_not_block_their_key() -> Result<(), BoxError> {
    let shop = Shop::open().await;
    let (sold, attempts) = (shop.tree.typed::<u32>(""), AtomicU32::new(0));
    sold.put("book", &0).await?;
    let sell = || sold.update("book", |count| (*count, _) = (*count + 1, attempts.fetch_add(1, Relaxed)));
    let mut unpolled: Vec<_> = (0..10).map(|_| Box::pin(sell())).collect();
    for update in &mut unpolled {
        assert!(futures::poll!(update).is_pending());
    }
    unpolled.truncate(5);
    let others = try_join_all((0..100).map(|_| sell()));
    tokio::time::timeout(Duration::from_secs(5), others).await??;
    assert!(join_all(unpolled).await.iter().all(Result::is_ok));
    assert_eq!(sold.get("book").await?, Some(105));
    assert!(attempts.load(Relaxed) <= 110, "{attempts:?}");
    Ok(())
}
