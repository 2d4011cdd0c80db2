//! Sources bring the changes of another system into a tree.
