//! Webhooks: consumers whose home calls a URL when they have pending items.
//!
//! This module decides when to call, and whether an address is allowed. The HTTP server supplies the [`WebhookSender`],
//! which signs and sends the requests.

mod addresses;
mod service;
mod worker;

pub use addresses::{WebhookAllowList, WebhookUrl};
pub use service::{WebhookReply, WebhookSender, WebhookService, WebhookWake};
pub(super) use worker::WebhookTask;
