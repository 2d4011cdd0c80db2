//! Tests of the rules that make a copy late.

use tidewire_core::id::ClusterId;

use super::*;

fn site(name: &str) -> ClusterId {
    ClusterId::new(name).expect("a name")
}

fn time((name, hlc): (&str, u64)) -> SiteTime {
    SiteTime { hlc, origin: site(name).tag().get() }
}

fn first_record() -> HomeRecord {
    HomeRecord::first(&site("a"), Hlc::new(1))
}

fn start(at: (&str, u64), last: (&str, u64)) -> HomeStart {
    HomeStart { at: time(at), last_writes: vec![time(last)] }
}

/// Returns the list of the heir b, which has started at 20 with the writes of a up to 10.
fn of_heir() -> HomeStarts {
    let mut list = HomeStarts::default();
    list.push(first_record().inherited(&site("b"), Hlc::new(20)), start(("b", 20), ("a", 10)));
    list
}

fn is_late(ahead: &HomeStarts, behind: &HomeStarts, writes: &[(&str, u64)], reaped: u64) -> bool {
    let applied: VersionVector =
        writes.iter().map(|(name, hlc)| (site(name).tag(), Hlc::new(*hlc))).collect();
    let has_write_after = &|last: Version| applied.get(last.origin) > last.hlc;
    let (site, reaped) = (site("c").tag(), Hlc::new(reaped));
    ahead.is_late(behind, &CopyFacts { site, applied: applied.clone(), reaped, has_write_after })
}

#[test]
fn a_copy_is_late_if_it_has_a_newer_write_or_has_freed_beyond_the_start() {
    let (heir, none) = (of_heir(), HomeStarts::default());
    assert!(!is_late(&heir, &none, &[("a", 10)], 20));
    assert!(is_late(&heir, &none, &[("a", 11)], 0));
    assert!(is_late(&heir, &none, &[("a", 10)], 21));
    assert!(!is_late(&heir, &none, &[], 21), "a new site has nothing to do with the former home");
}

#[test]
fn an_upgraded_site_skips_the_start_of_a_home_that_it_has_followed() {
    assert!(!is_late(&of_heir(), &HomeStarts::default(), &[("a", 40), ("b", 30)], 25));
}

#[test]
fn a_home_that_the_heir_never_knew_loses_although_it_started_later() {
    let mut rival = HomeStarts::default();
    rival.push(first_record().moved(&site("a"), &site("d"), Hlc::new(90)), start(("d", 90), ("b", 5)));
    assert!(of_heir().outranks(&rival) && !rival.outranks(&of_heir()));
    assert!(is_late(&of_heir(), &rival, &[("d", 91)], 0) && !is_late(&of_heir(), &rival, &[("d", 89)], 0));
}

#[test]
fn a_trimmed_list_fits_a_hello_and_refuses_only_older_data() {
    let mut list = of_heir();
    for hlc in 100..400 {
        list.push(first_record(), start(("b", hlc), ("b", hlc - 1)));
    }
    let offer = list.to_offer(&Takeovers::default());
    assert!(list.starts.len() == MAX_STARTS && offer.len() < 24 * 1024);
    assert_eq!(HomeStarts::from_offer(&offer).as_ref(), Some(&list));
    assert!(is_late(&list, &of_heir(), &[("a", 10)], 0) && !is_late(&list, &HomeStarts::default(), &[], 0));
}
