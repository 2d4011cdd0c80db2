//! [`SinkFiles`]: checks that no two sinks write the same file, and that none overwrites the stored data.

use std::fs::metadata;
use std::path::Path;

use tidewire_core::cross_tree::INTENTS_FILE;
use tidewire_core::small_map::SmallMap;

use super::file_identity::{FileIdentity, inside};

/// The entries of the data directory that belong to Tidewire. Other files are allowed next to them.
const OWN: [&str; 6] = ["VERSION", "LOCK", "RESERVE", INTENTS_FILE, "meta.redb", "trees"];

/// The files that sinks have claimed, each with the name of its sink.
pub(super) struct SinkFiles<'a> {
    data_dir: &'a Path,
    taken: SmallMap<FileIdentity, &'a str>,
    /// The sinks on standard output, which share it.
    on_stdout: Vec<&'a str>,
}

impl<'a> SinkFiles<'a> {
    pub(super) fn new(data_dir: &'a Path) -> Self {
        Self { data_dir, taken: SmallMap::new(), on_stdout: Vec::new() }
    }

    /// Claims a file for a sink, and returns an error message on a conflict. `-` is standard output.
    pub(super) fn take(&mut self, sink: &'a str, path: &Path) -> Option<String> {
        self.take_beside(sink, path, Path::new("/dev/stdout"))
    }

    fn take_beside(&mut self, sink: &'a str, path: &Path, stdout: &Path) -> Option<String> {
        let is_stdout = path.as_os_str() == "-";
        // Standard output can conflict with another sink only if it is a regular file, not a terminal or a pipe.
        let stdout =
            metadata(stdout).is_ok_and(|out| out.is_file()).then(|| FileIdentity::of(stdout)).flatten();
        if is_stdout {
            self.on_stdout.push(sink);
            let other = self.taken.get(&stdout?)?;
            return Some(format!(
                "standard output is redirected to the file of sink {other:?}; give each sink a file of its own"
            ));
        }
        let shown = path.display();
        let place = FileIdentity::of(path);
        if let Some(name) = inside(path, self.data_dir)
            && OWN.iter().any(|own| name == *own || name == format!("{own}.tmp").as_str())
        {
            return Some(format!(
                "{shown} is reserved for the data directory (cluster.data_dir); choose another path"
            ));
        }
        let place = place?;
        if stdout.is_some_and(|stdout| stdout == place)
            && let Some(other) = self.on_stdout.first()
        {
            return Some(format!(
                "standard output is redirected to {shown}, and sink {other:?} writes there; give each sink a file of \
                 its own"
            ));
        }
        let other = self.taken.insert(place, sink)?;
        Some(format!("sink {other:?} writes this file, too: {shown}; give each sink a file of its own"))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn no_sink_writes_what_the_data_directory_has_of_its_own() {
        let dir = tempfile::tempdir().expect("a directory");
        let (data, link) = (dir.path().join("data"), dir.path().join("link"));
        symlink("data/trees", &link).expect("linked");
        for there in [false, true] {
            if there {
                for made in ["", "trees", "trees/orders"] {
                    std::fs::create_dir(data.join(made)).expect("made");
                }
                tempfile::NamedTempFile::new_in(&data)
                    .expect("a file")
                    .persist(data.join("VERSION"))
                    .expect("kept");
            }
            let problem = |path: &Path| SinkFiles::new(&data).take("out", path);
            for own in
                ["VERSION", "LOCK", "INTENTS", "x/../meta.redb", "VERSION.tmp", "trees/orders/wal/MANIFEST"]
            {
                let message = problem(&data.join(own)).expect(own);
                assert!(
                    message.contains("is reserved for the data directory") && message.contains(own),
                    "{message}"
                );
            }
            assert!(problem(&link.join("orders/SEED")).is_some(), "through a link");
            for other in ["out.jsonl", "spool/out.jsonl", "../VERSION", "spool/VERSION"] {
                assert_eq!(problem(&data.join(other)), None, "{other}");
            }
        }
    }

    #[test]
    fn a_file_that_standard_output_leads_to_has_its_sinks_alone() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = tempfile::NamedTempFile::new_in(dir.path()).expect("a file");
        let stdout = dir.path().join("stdout");
        symlink(file.path(), &stdout).expect("linked");
        let problems = |paths: [&Path; 3]| {
            let mut files = SinkFiles::new(Path::new("data"));
            let taken = ["a", "b", "c"].into_iter().zip(paths);
            taken
                .filter_map(|(sink, path)| files.take_beside(sink, path, &stdout))
                .collect::<Vec<_>>()
                .join("; ")
        };
        let (dash, other) = (Path::new("-"), dir.path().join("other"));
        for paths in [[dash, dash, file.path()], [file.path(), &other, dash], [&other, dash, &stdout]] {
            let message = problems(paths);
            assert!(
                message.contains("standard output is redirected to") && message.contains("sink \""),
                "{message}"
            );
        }
        assert_eq!(problems([dash, &other, dash]), "");
    }
}
