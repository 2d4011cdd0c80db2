//! The admin commands about named readers.

use super::Parameter;
use super::endpoint::commands;
use super::schema::responses;
use crate::status::ReaderStatus;

commands! {
    /// List the named readers
    ListReaders: Get "/v1/admin/readers", Admin {} -> ReaderList,
        "The named readers, and how much log each one retains."
    => |site| site.reader_list();

    /// Remove a named reader
    RemoveReader: Delete "/v1/admin/readers/{name}", Admin {
        name: String = Parameter::path("The name of the reader.").example("billing"),
        tree: Option<String> =
            Parameter::query("Selects the tree, if several trees have a reader with this name."),
    } -> RemovedReader, "The reader was removed, and the log retained for it was released."
    => |site| {
        let tree = site.tree_or_that_of_reader(tree, &name)?;
        let freed_bytes = site.remove_reader(&tree, &name).await?;
        RemovedReader { reader: name, tree, freed_bytes }
    };
}

responses! {
    /// The named readers of a site.
    pub struct ReaderList {
        /// Each reader, with the amount of log that is retained for it.
        pub readers: Vec<ReaderStatus>,
    }

    /// A named reader that was removed.
    #[serde(default)]
    pub struct RemovedReader {
        /// The name of the reader.
        pub reader: String,
        /// The name of its tree.
        pub tree: String,
        /// The number of bytes of log that were released.
        pub freed_bytes: u64,
    }
}
