//! The examples of commit c106233, unchanged.

mod custom_sink;
mod custom_transport;
mod embed;
mod kafka;
mod merged_values;
mod orders_and_stock;
mod replicate;
mod resume_after_crash;
mod sqlite;

#[test]
fn the_released_custom_sink_example_still_runs() {
    custom_sink::main().expect("custom_sink");
}

#[test]
fn the_released_custom_transport_example_still_runs() {
    custom_transport::main().expect("custom_transport");
}

#[test]
fn the_released_embed_example_still_runs() {
    embed::main().expect("embed");
}

#[test]
fn the_released_kafka_example_still_runs() {
    kafka::main().expect("kafka");
}

#[test]
fn the_released_merged_values_example_still_runs() {
    merged_values::main().expect("merged_values");
}

#[test]
fn the_released_orders_and_stock_example_still_runs() {
    orders_and_stock::main().expect("orders_and_stock");
}

#[test]
fn the_released_replicate_example_still_runs() {
    replicate::main().expect("replicate");
}

#[test]
fn the_released_resume_after_crash_example_still_runs() {
    resume_after_crash::main().expect("resume_after_crash");
}

#[test]
fn the_released_sqlite_example_still_runs() {
    sqlite::main().expect("sqlite");
}
