//! A sink that posts the changes of a tree to a webhook, following <https://www.standardwebhooks.com>.
//!
//! Each POST request carries a batch of changes. Writes that lost a conflict are left out. Delivery is at least once,
//! in log order, with one request in flight at a time.
//!
//! Internally, `Outbox` builds the requests and `Answer` classifies the responses, and neither does I/O. A request in
//! flight is owned by the run rather than by the call that awaits it, so cancelling that call loses nothing.

mod answer;
mod config;
mod connection;
mod dialer;
mod flush_tracker;
mod headers;
mod outbox;
mod run;
mod secrets;
pub(crate) mod service;
mod signing_keys;
mod sink;
#[cfg(test)]
mod tests;

pub use config::HttpConfig;
pub use sink::HttpSink;

pub use {
    headers::check_headers_file, secrets::check_secret_file, service::ServiceClient, signing_keys::SigningKey,
};
