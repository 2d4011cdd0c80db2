//! Compares [`SmallMap`] with `BTreeMap`.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;

use super::SmallMap;

/// Runs the same expression on both maps, and requires the same result.
macro_rules! on_both {
    ($small:ident, $model:ident, |$map:ident| $action:expr) => {{
        let $map = &mut $small;
        let actual = $action;
        let $map = &mut $model;
        prop_assert_eq!(actual, $action);
    }};
}

proptest! {
    #[test]
    fn a_small_map_behaves_like_a_b_tree(
        initial in vec((0..24_u8, 0..100_u32), 0..30),
        steps in vec((0..11_u8, 0..24_u8, 0..100_u32), 0..100),
    ) {
        let mut small: SmallMap<u8, u32> = initial.iter().copied().collect();
        let mut model: BTreeMap<u8, u32> = initial.into_iter().collect();
        for (step, key, value) in steps {
            match step {
                0 | 1 => on_both!(small, model, |map| map.insert(key, value)),
                2 => on_both!(small, model, |map| map.remove(&key)),
                3 => on_both!(small, model, |map| map.get_mut(&key).map(|old| std::mem::replace(old, value))),
                4 => on_both!(small, model, |map| *map.entry(key).and_modify(|old| *old += 1).or_insert(value)),
                5 => on_both!(small, model, |map| std::mem::replace(map.entry(key).or_default(), value)),
                6 => on_both!(small, model, |map| map.retain(|other, old| *other != key && *old != value)),
                7 => on_both!(small, model, |map| map.extend([(key, value), (key / 2, 0), (key, 1)])),
                8 => on_both!(small, model, |map| map.values_mut().take(3).for_each(|old| *old += value)),
                9 => {
                    let extracted = model.extract_if(.., |other, _| other % 5 == key).collect::<Vec<_>>();
                    prop_assert_eq!(small.extract(|other| other % 5 == key), extracted);
                }
                _ => on_both!(small, model, |map| map.iter_mut().for_each(|(key, old)| *old += u32::from(*key))),
            }
            on_both!(small, model, |map| (map.len(), map.is_empty(), map.contains_key(&key), map.get(&key).copied()));
            on_both!(small, model, |map| format!("{map:?}"));
            prop_assert!(small.range(key / 2..=key).eq(model.range(key / 2..=key)));
        }
        prop_assert!(small.keys().eq(model.keys()) && small.values().eq(model.values()));
        prop_assert!(small.clone().into_values().eq(model.clone().into_values()));
        prop_assert!(small.clone().into_keys().eq(model.clone().into_keys()));
        prop_assert!(small.into_iter().eq(model));
    }
}
