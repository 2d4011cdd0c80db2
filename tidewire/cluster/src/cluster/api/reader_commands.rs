//! Admin commands that list and remove named change readers.

use tidewire_core::error::{Error, ErrorKind};

use crate::admin::readers::ReaderList;
use crate::cluster::Cluster;

impl Cluster {
    /// Returns every named reader with the amount of log retained for it.
    pub(crate) fn reader_list(&self) -> ReaderList {
        let readers: Vec<_> =
            self.trees().iter().flat_map(|tree| self.0.retention.reader_statuses(tree)).collect();
        ReaderList { readers }
    }

    /// Returns `tree`, or else the only tree that has a reader called `name`.
    pub(crate) fn tree_or_that_of_reader(&self, tree: Option<String>, name: &str) -> Result<String, Error> {
        if let Some(tree) = tree {
            return Ok(tree);
        }
        let named = self.readers().into_iter().filter(|(_, reader)| reader.name.as_str() == name);
        let trees: Vec<String> = named.map(|(tree, _)| tree).collect();
        match trees.as_slice() {
            [tree] => Ok(tree.clone()),
            [] => Err(Error::new(ErrorKind::NotFound, format!("there is no reader {name}"))),
            trees => {
                let said = format!("trees {} each have a reader {name}; specify the tree", trees.join(", "));
                Err(Error::new(ErrorKind::Conflict, said))
            }
        }
    }
}
