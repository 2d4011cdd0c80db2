//! The iterators of a [`SmallMap`], all in the order of its keys.

use std::{slice, vec};

use super::SmallMap;

/// Defines an iterator that turns each entry of `$inner` into an `$item`.
macro_rules! iterator {
    ($(#[$attribute:meta])* $name:ident<$($life:lifetime,)? K, V>($inner:ty), $entry:pat => $value:expr, $item:ty) => {
        $(#[$attribute])*
        pub struct $name<$($life,)? K, V>(pub(super) $inner);

        impl<$($life,)? K, V> Iterator for $name<$($life,)? K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                let $entry = self.0.next()?;
                Some($value)
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                self.0.size_hint()
            }
        }

        impl<$($life,)? K, V> ExactSizeIterator for $name<$($life,)? K, V> {}
    };
}

iterator! {
    /// The entries of a map.
    Iter<'a, K, V>(slice::Iter<'a, (K, V)>), (key, value) => (key, value), (&'a K, &'a V)
}
iterator! {
    /// The entries of a map, with mutable values.
    IterMut<'a, K, V>(slice::IterMut<'a, (K, V)>), (key, value) => (&*key, value), (&'a K, &'a mut V)
}
iterator! {
    /// The keys of a map.
    Keys<'a, K, V>(slice::Iter<'a, (K, V)>), (key, _) => key, &'a K
}
iterator! {
    /// The values of a map.
    Values<'a, K, V>(slice::Iter<'a, (K, V)>), (_, value) => value, &'a V
}
iterator! {
    /// The mutable values of a map.
    ValuesMut<'a, K, V>(slice::IterMut<'a, (K, V)>), (_, value) => value, &'a mut V
}
iterator! {
    /// The keys of a map that has been consumed.
    IntoKeys<K, V>(vec::IntoIter<(K, V)>), (key, _) => key, K
}
iterator! {
    /// The values of a map that has been consumed.
    IntoValues<K, V>(vec::IntoIter<(K, V)>), (_, value) => value, V
}

// Deriving these would require keys and values that can be cloned.
impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K, V> Clone for Keys<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K, V> Clone for Values<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K, V> IntoIterator for SmallMap<K, V> {
    type Item = (K, V);
    type IntoIter = vec::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a, K, V> IntoIterator for &'a SmallMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SmallMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}
