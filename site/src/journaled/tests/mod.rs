//! Tests of the journaled storage.
