//! [`find_cut`]: decides how many of the offered groups each tree can apply without splitting a batch. Does no I/O.

use tidewire_core::dead_letters::Letter;
use tidewire_core::id::{Hlc, TreeTag};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::ReadyGroup;

/// A group whose causal dependencies are applied.
#[derive(Clone, Debug)]
pub(crate) struct OfferedGroup {
    pub(crate) group: ReadyGroup,
    /// The trees that it awaits, each with the HLC that the tree must reach.
    pub(crate) partners: Vec<(TreeTag, Hlc)>,
    pub(crate) letters: Vec<Letter>,
}

/// The next groups of one origin in each tree.
pub(super) type Offers<'a> = SmallMap<TreeTag, &'a [OfferedGroup]>;

/// Returns how many groups `start` and the trees that it needs can apply together. The result is empty if the first
/// group of `start` has to wait.
///
/// Suppose that `a` offers one group with the batches 1 (with `b`) and 3 (with `c`), `b` offers the batches 1 and 2
/// (with `c`) in two groups, and `c` offers 2 and 3 in one group. Then all four groups go together, or none does.
pub(super) fn find_cut(start: TreeTag, mut offers: Offers<'_>) -> SmallMap<TreeTag, usize> {
    // Shorten each offer to the groups whose partners reach far enough. That may shorten the partners' offers in turn.
    loop {
        let is_met = |(partner, hlc): &(TreeTag, Hlc)| {
            offers.get(partner).and_then(|groups| groups.last()).is_some_and(|last| last.group.closed >= *hlc)
        };
        let unmet = offers.iter().find_map(|(tree, groups)| {
            Some((*tree, groups.iter().position(|offered| !offered.partners.iter().all(is_met))?))
        });
        let Some((tree, count)) = unmet else { break };
        offers.entry(tree).and_modify(|groups| *groups = &groups[..count]);
    }
    // Leave out the trees that `start` does not need, so that they cannot make it fail. Also leave out the groups after
    // the last part, because the coordinator would write them twice.
    let (mut cut, mut needed) = (SmallMap::<TreeTag, usize>::new(), vec![(start, Hlc::ZERO)]);
    while let Some((tree, hlc)) = needed.pop() {
        let groups = offers.get(&tree).copied().unwrap_or_default();
        let reaching = groups.iter().position(|offered| offered.group.closed >= hlc);
        let last_part = groups.iter().rposition(|offered| !offered.partners.is_empty());
        let Some(last) = reaching.max(last_part) else { continue };
        let count = cut.entry(tree).or_default();
        if *count == 0 {
            needed.extend(groups.iter().flat_map(|offered| offered.partners.iter().copied()));
        }
        *count = (*count).max(last + 1);
    }
    cut
}

#[cfg(test)]
mod tests {
    use tidewire_core::id::{Incarnation, OriginTag};

    use super::*;

    /// The closed timestamp of a group, and its partners with their HLCs.
    type Shape<'a> = (u64, &'a [(u64, u64)]);

    /// Returns the cut from tree 0 as a count for each tree. Trees are numbered by their position.
    fn cut(trees: &[&[Shape<'_>]]) -> Vec<usize> {
        let offered = |(closed, partners): &Shape<'_>| OfferedGroup {
            group: ReadyGroup {
                origin: OriginTag::new(1),
                incarnation: Incarnation::new(1),
                closed: Hlc::new(*closed),
                blocks: Vec::new(),
            },
            partners: partners.iter().map(|(tree, hlc)| (TreeTag::new(*tree), Hlc::new(*hlc))).collect(),
            letters: Vec::new(),
        };
        let groups: Vec<Vec<OfferedGroup>> =
            trees.iter().map(|tree| tree.iter().map(offered).collect()).collect();
        let tags = || (0..trees.len() as u64).map(TreeTag::new);
        let cut = find_cut(TreeTag::new(0), tags().zip(groups.iter().map(Vec::as_slice)).collect());
        tags().map(|tree| cut.get(&tree).copied().unwrap_or(0)).collect()
    }

    #[test]
    fn a_part_goes_only_with_its_partners() {
        assert_eq!(cut(&[&[(1, &[(1, 1)])]]), [0]);
        assert_eq!(cut(&[&[(1, &[(1, 1)])], &[(1, &[(0, 1)])]]), [1, 1]);
        assert_eq!(cut(&[&[(1, &[(1, 1)]), (2, &[(1, 2)])], &[(1, &[(0, 1)])]]), [1, 1]);
    }

    #[test]
    fn groups_with_several_parts_join_their_trees() {
        let first: &[Shape<'_>] = &[(3, &[(1, 1), (2, 3)])];
        let second: &[Shape<'_>] = &[(1, &[(0, 1)]), (2, &[(2, 2)])];
        let third: &[Shape<'_>] = &[(3, &[(0, 3), (1, 2)])];
        assert_eq!(cut(&[first, second, third]), [1, 2, 1]);
        assert_eq!(cut(&[first, &second[..1], third]), [0, 0, 0]);
    }

    #[test]
    fn unrelated_trees_and_trailing_plain_groups_stay_out() {
        let first: &[Shape<'_>] = &[(1, &[(1, 1)]), (2, &[]), (3, &[(1, 3)]), (4, &[])];
        // The second tree's part of batch 3 is outside its interest, so a cover takes its place.
        let second: &[Shape<'_>] = &[(1, &[(0, 1)]), (3, &[]), (5, &[])];
        assert_eq!(cut(&[first, second, &[(6, &[(3, 6)])], &[(6, &[(2, 6)])]]), [3, 2, 0, 0]);
    }
}
