//! Tests the API through a real socket, with a tree on an in-memory disk.

mod access;
mod batch_errors;
mod browsers;
mod conflicts;
mod dashboard;
mod delete_where;
mod encodings;
mod harness;
mod if_newer;
mod ignored_input;
mod keys;
mod meaning;
mod merged;
mod openapi;
mod openapi_admin;
mod pages;
mod readers;
mod replicas;
mod snapshots;
mod stream;
mod stream_items;
mod subscriptions;
mod uploads;
