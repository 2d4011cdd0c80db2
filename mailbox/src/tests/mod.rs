//! Tests with real trees.
