//! [`CountedTree`]: a sorted list with insertion, removal and access by rank in logarithmic time.
//!
//! It is a B-tree whose inner nodes know the size of each child. The items are slot numbers, so only the caller can
//! compare them. Each search therefore takes a predicate that is true for the items before the wanted place.

/// A leaf is split when it reaches this many items.
const LEAF_WIDTH: usize = if cfg!(test) { 8 } else { 128 };
/// An inner node is split when it reaches this many children.
const INNER_WIDTH: usize = if cfg!(test) { 8 } else { 32 };

#[derive(Debug)]
pub(super) struct CountedTree<T> {
    len: usize,
    root: Node<T>,
}

#[derive(Debug)]
enum Node<T> {
    Leaf(Vec<T>),
    Inner(Vec<Child<T>>),
}

/// A node that is not empty, with the number of items below it and the last of them.
#[derive(Debug)]
struct Child<T> {
    len: usize,
    last: T,
    node: Node<T>,
}

impl<T> Default for CountedTree<T> {
    fn default() -> Self {
        Self { len: 0, root: Node::Leaf(Vec::new()) }
    }
}

impl<T: Copy> CountedTree<T> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns the item with this rank.
    pub(super) fn get(&self, mut rank: usize) -> Option<T> {
        let mut node = &self.root;
        loop {
            match node {
                Node::Leaf(items) => return items.get(rank).copied(),
                Node::Inner(children) => {
                    let mut children = children.iter();
                    node = loop {
                        let child = children.next()?;
                        if rank < child.len {
                            break &child.node;
                        }
                        rank -= child.len;
                    };
                }
            }
        }
    }

    /// Returns the number of items for which `before` is true.
    pub(super) fn rank(&self, before: impl Fn(T) -> bool) -> usize {
        if self.root.last().is_none_or(&before) {
            return self.len;
        }
        let (mut node, mut rank) = (&self.root, 0);
        loop {
            match node {
                Node::Leaf(items) => return rank + items.partition_point(|item| before(*item)),
                Node::Inner(children) => {
                    let at = child_for(children, &before);
                    rank += children[..at].iter().map(|child| child.len).sum::<usize>();
                    node = &children[at].node;
                }
            }
        }
    }

    /// Inserts an item after those for which `before` is true.
    pub(super) fn insert(&mut self, item: T, before: impl Fn(T) -> bool) {
        self.root.insert(item, &before);
        self.len += 1;
        if let Some(right) = self.root.split_if_full() {
            let left = std::mem::replace(&mut self.root, Node::Leaf(Vec::new()));
            self.root = Node::Inner(vec![Child::of(left), Child::of(right)]);
        }
    }

    /// Removes the first item for which `before` is false. There must be one.
    pub(super) fn remove(&mut self, before: impl Fn(T) -> bool) {
        self.root.remove(&before);
        self.len -= 1;
        while let Node::Inner(children) = &mut self.root
            && children.len() <= 1
        {
            self.root = children.pop().map_or(Node::Leaf(Vec::new()), |only| only.node);
        }
    }
}

/// Returns the child that contains the place, which is the last child if all items are before it.
fn child_for<T: Copy>(children: &[Child<T>], before: &impl Fn(T) -> bool) -> usize {
    children[..children.len() - 1].partition_point(|child| before(child.last))
}

impl<T: Copy> Child<T> {
    fn of(node: Node<T>) -> Self {
        let len = match &node {
            Node::Leaf(items) => items.len(),
            Node::Inner(children) => children.iter().map(|child| child.len).sum(),
        };
        Self { len, last: node.last().expect("a child is not empty"), node }
    }

    fn update_last(&mut self) {
        self.last = self.node.last().unwrap_or(self.last);
    }
}

impl<T: Copy> Node<T> {
    fn last(&self) -> Option<T> {
        match self {
            Self::Leaf(items) => items.last().copied(),
            Self::Inner(children) => children.last().map(|child| child.last),
        }
    }

    /// Returns the number of items or children, and the number at which the node is split.
    fn width(&self) -> (usize, usize) {
        match self {
            Self::Leaf(items) => (items.len(), LEAF_WIDTH),
            Self::Inner(children) => (children.len(), INNER_WIDTH),
        }
    }

    fn split_if_full(&mut self) -> Option<Self> {
        let (width, full) = self.width();
        (width >= full).then(|| match self {
            Self::Leaf(items) => {
                let right = items.split_off(width / 2);
                // Items often arrive in order, so the left half may never grow again.
                items.shrink_to_fit();
                Self::Leaf(right)
            }
            Self::Inner(children) => Self::Inner(children.split_off(width / 2)),
        })
    }

    fn insert(&mut self, item: T, before: &impl Fn(T) -> bool) {
        match self {
            Self::Leaf(items) => {
                if items.len() == items.capacity() {
                    // Most collections are small, and doubling would leave a quarter of their memory unused.
                    items.reserve_exact((items.len() / 2).max(4));
                }
                items.insert(items.partition_point(|item| before(*item)), item);
            }
            Self::Inner(children) => {
                let at = child_for(children, before);
                let child = &mut children[at];
                child.node.insert(item, before);
                let right = child.node.split_if_full().map(Child::of);
                child.len = child.len + 1 - right.as_ref().map_or(0, |right| right.len);
                child.update_last();
                if let Some(right) = right {
                    children.insert(at + 1, right);
                }
            }
        }
    }

    fn remove(&mut self, before: &impl Fn(T) -> bool) {
        match self {
            Self::Leaf(items) => _ = items.remove(items.partition_point(|item| before(*item))),
            Self::Inner(children) => {
                let at = child_for(children, before);
                let child = &mut children[at];
                child.node.remove(before);
                child.len -= 1;
                child.update_last();
                if child.len == 0 {
                    children.remove(at);
                } else if children.len() > 1 {
                    merge_if_sparse(children, at.max(1) - 1);
                }
            }
        }
    }
}

/// Merges the child at `left` with the next one if together they fill at most half a node.
fn merge_if_sparse<T: Copy>(children: &mut Vec<Child<T>>, left: usize) {
    let (width, full) = children[left].node.width();
    if width + children[left + 1].node.width().0 > full / 2 {
        return;
    }
    let right = children.remove(left + 1);
    let left = &mut children[left];
    (left.len, left.last) = (left.len + right.len, right.last);
    match (&mut left.node, right.node) {
        (Node::Leaf(items), Node::Leaf(more)) => items.extend(more),
        (Node::Inner(nodes), Node::Inner(more)) => nodes.extend(more),
        _ => unreachable!("all leaves have the same depth"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    fn ranks_match_a_sorted_list_while_the_tree_grows_and_shrinks() {
        let (random, mut tree, mut model) = (Random::from_seed(1), CountedTree::default(), Vec::<u64>::new());
        for step in 0..12_000 {
            let grows = model.is_empty() || random.chance(if step < 5_000 { 0.8 } else { 0.25 });
            let item =
                if grows { random.below(100_000) } else { model[random.below(model.len() as u64) as usize] };
            assert_eq!(tree.rank(|other| other < item), model.partition_point(|other| *other < item));
            match model.binary_search(&item) {
                Ok(at) => {
                    model.remove(at);
                    tree.remove(|other| other < item);
                }
                Err(at) => {
                    model.insert(at, item);
                    tree.insert(item, |other| other < item);
                }
            }
            let rank = random.below(model.len() as u64 + 1) as usize;
            assert_eq!((tree.len(), tree.get(rank)), (model.len(), model.get(rank).copied()), "step {step}");
        }
    }
}
