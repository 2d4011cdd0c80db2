//! Reading a log: whole groups from storage or from the cache of recent groups, and records by partition or filter.

mod ahead;
pub(crate) mod filter;
pub(crate) mod group_reader;
mod log;
mod log_selector;
mod recent;
pub(crate) mod selection;

pub use filter::Filter;
pub use group_reader::GroupReader;
pub use log::Log;
pub use log_selector::LogSelector;
pub use selection::{PartitionExtent, PartitionKey, Selected, Selection};
