//! Tests the HTTP sink against receivers on the loopback interface, with scripted responses.

mod contract;
mod marks;
mod open_responses;
mod receiver;
mod secure;
mod trouble;
