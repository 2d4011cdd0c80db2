//! [`choose_start`]: decides whether a link starts with pages or with a seed. Does no I/O.
//!
//! | The peer's position in this site's writes | Condition | Result |
//! |---|---|---|
//! | In the log | A seed is wanted, and this site has all the peer's keys | [`LinkStart::Seed`] |
//! | In the log | Otherwise | [`LinkStart::Pages`] |
//! | Trimmed | The peer accepts a seed, and this site has all its keys | [`LinkStart::Seed`] |
//! | Trimmed | The peer accepts a seed, but this site lacks some of its keys | [`LinkStart::CannotSeed`] |
//! | Trimmed | The peer accepts no seed, and another site is seeding it | [`LinkStart::AwaitOtherSeed`] |
//! | Trimmed | Otherwise | [`ShipError::FellOff`] |
//! | Not in this log's history | Always, because a seed would hide the conflict; the caller first looks for a read-only copy to replace | [`ShipError::LogWentBack`] |
//!
//! A seed is wanted if the peer requests one, or if it accepts one that would free its memory. A link that could start
//! with pages still starts with a seed if one [replaces the trimmed writes](seed_replaces_trimmed) of a forwarded origin.

use tidewire_core::feed::Cursor;
use tidewire_core::id::{ClusterId, OriginTag};
use tidewire_core::tree::{Located, LogView};

use crate::error::ShipError;
use crate::handshake::PeerWelcome;
use crate::seed::SeedTerms;

/// What the choice depends on, in addition to the peer's position.
#[derive(Clone, Copy, Debug)]
pub(super) struct StartConditions {
    /// Whether the peer wants a seed even if the log has all the records that it needs.
    pub(super) requests_seed: bool,
    /// Whether the peer accepts a seed in place of this site's writes. A request implies this.
    pub(super) accepts_seed: bool,
    /// Whether the peer's memory is full, and a seed would free some of it.
    pub(super) seed_frees_memory: bool,
    /// Whether this site has complete data for all keys that the peer holds.
    pub(super) has_all_keys: bool,
    /// Whether another site is seeding the peer.
    pub(super) is_being_seeded: bool,
}

/// How a link continues after the Welcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkStart {
    /// Send pages from this position.
    Pages(Cursor),
    /// Send a seed, and then connect again.
    Seed,
    /// Wait until the peer has imported another site's seed.
    AwaitOtherSeed,
    /// Close the link, because the peer needs a seed that this site cannot provide.
    CannotSeed,
}

/// Applies the table above.
///
/// # Errors
/// Fails if the local log went back, or if it lacks records that the peer needs and no seed can replace them.
pub(super) fn choose_start(
    peer: &ClusterId,
    position: &Located,
    conditions: StartConditions,
) -> Result<LinkStart, ShipError> {
    let StartConditions { requests_seed, accepts_seed, seed_frees_memory, has_all_keys, is_being_seeded } =
        conditions;
    let wants_seed = requests_seed || accepts_seed && seed_frees_memory;
    match *position {
        Located::At(_) if wants_seed && has_all_keys => Ok(LinkStart::Seed),
        Located::At(cursor) => Ok(LinkStart::Pages(cursor)),
        Located::FellOff { .. } if accepts_seed && has_all_keys => Ok(LinkStart::Seed),
        Located::FellOff { .. } if accepts_seed => Ok(LinkStart::CannotSeed),
        Located::FellOff { .. } if is_being_seeded => Ok(LinkStart::AwaitOtherSeed),
        Located::FellOff { lowest } => Err(ShipError::FellOff { peer: peer.clone(), lowest }),
        Located::WentBack { partition, held, here } => {
            Err(ShipError::LogWentBack { peer: peer.clone(), partition, held, here })
        }
    }
}

/// Returns whether the peer needs writes of `origin` that were trimmed here, and accepts a seed in their place.
pub(super) fn seed_replaces_trimmed(origin: OriginTag, position: &Located, terms: &SeedTerms) -> bool {
    matches!(position, Located::FellOff { .. }) && terms.cover(origin)
}

/// Returns whether a seed is to replace the peer's read-only copy, which has writes that this site has given up. If so,
/// reports that.
pub(super) async fn plan_replacement(
    log: &dyn LogView,
    (peer, welcomed): (&ClusterId, &PeerWelcome),
    position: &Located,
) -> Result<bool, ShipError> {
    let is_outdated = matches!(position, Located::WentBack { held, .. } if log.has_given_up(held.hlc));
    let accepts_seed = welcomed.snapshot.as_ref().is_some_and(|terms| terms.cover(log.identity().origin()));
    let is_due = is_outdated && welcomed.is_replaceable && accepts_seed;
    if is_due {
        log.note_replaced_copy(peer).await?;
    }
    Ok(is_due)
}

/// Returns whether the peer should learn why the link cannot start, because that does not end by itself.
pub(super) fn is_stuck(log: &dyn LogView, why: &ShipError) -> bool {
    match why {
        ShipError::LogWentBack { held, .. } => log.has_given_up(held.hlc),
        _ => matches!(why, ShipError::FellOff { .. }),
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::causal::Watermark;
    use tidewire_core::id::{Hlc, Incarnation, Lsn, Offset, PartitionId};

    use super::LinkStart::{AwaitOtherSeed, CannotSeed, Pages, Seed};
    use super::*;

    const CURSOR: Cursor = Cursor { incarnation: Incarnation::new(1), lsn: Lsn::new(50) };
    const IN_LOG: Located = Located::At(CURSOR);
    const TRIMMED: Located = Located::FellOff { lowest: Lsn::new(10) };

    fn went_back() -> Located {
        let mark = |next| Watermark { next: Offset::new(next), hlc: Hlc::new(next) };
        Located::WentBack { partition: PartitionId::ZERO, held: mark(9), here: mark(4) }
    }

    #[test]
    fn every_combination_of_conditions_has_one_row_and_its_result() {
        // The columns of a pattern are the fields of `StartConditions`: requests a seed, accepts one, a seed frees
        // memory, has all keys, is being seeded. A dot matches both values.
        let table = [
            (IN_LOG, "yy.y.", Ok(Seed)),
            (IN_LOG, "nyyy.", Ok(Seed)),
            (IN_LOG, "nyny.", Ok(Pages(CURSOR))),
            (IN_LOG, ".y.n.", Ok(Pages(CURSOR))),
            (IN_LOG, "nn...", Ok(Pages(CURSOR))),
            (TRIMMED, ".y.y.", Ok(Seed)),
            (TRIMMED, ".y.n.", Ok(CannotSeed)),
            (TRIMMED, "nn..y", Ok(AwaitOtherSeed)),
            (TRIMMED, "nn..n", Err("fell off")),
            (went_back(), ".....", Err("went back")),
        ];
        let peer = ClusterId::new("b").unwrap();
        for (position, bits) in
            [IN_LOG, TRIMMED, went_back()].iter().flat_map(|p| (0..32).map(move |b| (p, b)))
        {
            let values: [bool; 5] = std::array::from_fn(|column| bits & (1 << column) != 0);
            let [requests_seed, accepts_seed, seed_frees_memory, has_all_keys, is_being_seeded] = values;
            if requests_seed && !accepts_seed {
                continue;
            }
            let conditions = StartConditions {
                requests_seed,
                accepts_seed,
                seed_frees_memory,
                has_all_keys,
                is_being_seeded,
            };
            let fits = |pattern: &str| {
                pattern.chars().zip(values).all(|(cell, value)| cell == '.' || (cell == 'y') == value)
            };
            let rows = table.iter().filter(|(row, pattern, _)| row == position && fits(pattern));
            let expected: Vec<_> = rows.map(|(.., result)| *result).collect();
            let chosen = choose_start(&peer, position, conditions).map_err(|error| match error {
                ShipError::FellOff { .. } => "fell off",
                ShipError::LogWentBack { .. } => "went back",
                other => panic!("{other}"),
            });
            assert_eq!(expected, [chosen], "{position:?} with {conditions:?}");
        }
    }

    #[test]
    fn a_forwarded_origin_needs_a_seed_only_if_it_is_trimmed_and_the_peer_accepts_one() {
        let (listed, other) = (OriginTag::new(3), OriginTag::new(4));
        for (origin, position, now, expected) in [
            (listed, TRIMMED, false, true),
            (other, TRIMMED, false, false),
            (other, TRIMMED, true, true),
            (listed, IN_LOG, true, false),
            (listed, went_back(), true, false),
        ] {
            let terms = SeedTerms { now, origins: vec![listed], ..SeedTerms::default() };
            assert_eq!(seed_replaces_trimmed(origin, &position, &terms), expected, "{origin}, {position:?}");
        }
    }
}
