//! The examples of commit 18bb932, unchanged. The other four are identical to those of d916295.

mod custom_sink;
mod custom_transport;

#[test]
fn a_released_program_with_its_own_sink_still_runs() {
    custom_sink::main().expect("custom_sink");
}

#[test]
fn a_released_program_with_its_own_transport_still_runs() {
    custom_transport::main().expect("custom_transport");
}
