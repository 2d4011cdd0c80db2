//! Prepares a consumer, so that the examples of its calls can succeed.

use serde_json::Value;

use super::client::ask;
use super::making::{Call, Description, Operation};

/// Whether an operation is about one consumer.
pub(super) fn is_about_one(operation: &Operation) -> bool {
    operation.path.contains("{consumer}")
}

/// Creates the consumer of the examples anew with a pending item, and returns the example of `operation`. If that is a
/// worker's call, it gets a real lease.
pub(super) fn prepared_example(port: u16, description: &Description, operation: &Operation) -> Call {
    let run = |name: &str| {
        let step = description.operations.iter().find(|step| step.name == name).expect("an operation");
        let mut call = step.example(None);
        call.target = call.target.replace("mail%2Feu", "jobs%2Feu");
        ask(port, &call)
    };
    for name in ["deleteConsumer", "createStream", "appendToStream", "createConsumer"] {
        run(name);
    }
    if ["/resume", "/skip"].iter().any(|action| operation.path.ends_with(action)) {
        run("pauseConsumer");
    }
    let mut call = operation.example(None);
    let mut body: Value = serde_json::from_slice(&call.body).unwrap_or_default();
    if !body["generation"].is_null() {
        let lease: Value = serde_json::from_slice(&run("claimLease").body).expect("JSON");
        body["wake_id"] = lease["wake_id"].clone();
        body["generation"] = lease["generation"].clone();
        body["acks"][0]["offset"] = lease["next"]["offset"].clone();
        call.body = body.to_string().into_bytes();
        let token = lease["token"].as_str().unwrap_or_default();
        call.headers.push(("Authorization".to_owned(), format!("Bearer {token}")));
    }
    call
}
