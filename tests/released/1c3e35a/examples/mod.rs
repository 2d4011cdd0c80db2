//! The examples that commit 1c3e35a changed, as they were. Its other examples equal those of 53daf2c.

mod custom_sink;

#[test]
fn the_released_custom_sink_example_still_runs() {
    custom_sink::main().expect("custom_sink");
}
