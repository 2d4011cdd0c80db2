//! The `wal` commands: inspect and verify the log files of a stopped server, and truncate a damaged log.

use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde_json::{Value, json};
use tidewire_cluster::internal::PROVIDER_FILE;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;
use tidewire_core::cross_tree::{INTENTS_FILE, read_intents, redo_intents};
use tidewire_core::disk::{DirLock, Disk, RealDisk, read_whole};
use tidewire_core::error::Error;
use tidewire_core::id::{Offset, PartitionId, TreeName};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::check_value_files;
use tidewire_core::wal::file::{Checkup, Damage, LogFiles, SegmentReport};
use tidewire_site::node::NODE_LAYOUT;

use super::closed_pipe::IgnoreClosedPipe;
use super::file_owners::OwnerHandover;
use super::table::{Table, bytes_for_people, counted};

/// The number of directory levels to search for the data directory's lock file.
const LEVELS: usize = 4;
/// The advice for a log of which nothing is left.
const NOTHING_TO_CUT: &str = "there is nothing to cut; restore the tree's directory from a copy, or move it away and \
                              start once with `tidewire serve --rejoin`; if no peer has the tree, omit that option to \
                              continue with an empty one";

#[derive(Debug, Subcommand)]
pub enum WalCommand {
    /// Show segments, positions, origins and sizes
    Inspect(FilesArgs),
    /// Verify the checksums of the log and the value files; exit with code 1 if any is damaged or missing
    Verify(FilesArgs),
    /// Show what truncating the log at the first damage would discard; with --cut, truncate it
    Repair {
        #[command(flatten)]
        files: FilesArgs,
        /// Truncate the log. The discarded data is saved next to it, in files that end in .cut
        #[arg(long)]
        cut: bool,
    },
}

#[derive(Debug, Args)]
pub struct FilesArgs {
    /// A data directory, a tree's directory, or a tree's wal directory
    dir: PathBuf,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

/// The logs under a directory, locked so that no server can use them.
struct Logs {
    logs: Vec<LogFiles>,
    /// The directory of each log.
    dirs: Vec<PathBuf>,
    /// The trees of the batches that the next start completes.
    unfinished: Vec<TreeName>,
    /// Those of them whose directories are gone. The server does not start without them.
    missing: Vec<TreeName>,
    /// The trees that have snapshots, but neither a manifest nor segments.
    without_log: Vec<String>,
    /// The trees whose logs are not stored in files, each with its provider.
    elsewhere: Vec<(String, String)>,
    /// This is dropped before the lock, so that no server starts in between.
    _handover: OwnerHandover,
    _lock: Option<DirLock>,
}

/// The result of checking the value files of a tree.
#[derive(Default)]
struct ValueFiles {
    count: usize,
    damaged: Vec<(PathBuf, String)>,
}

impl ValueFiles {
    /// Checks the files of the tree whose log is in `log_dir`. Only `wal verify` does that.
    fn check(command: &WalCommand, log_dir: &Path) -> Self {
        let is_wanted = matches!(command, WalCommand::Verify(_)) && log_dir.ends_with("wal");
        let Some(tree) = log_dir.parent().filter(|_| is_wanted) else { return Self::default() };
        let files = check_value_files(&RealDisk, tree)
            .unwrap_or_else(|error| vec![(tree.to_owned(), Some(error.to_string()))]);
        Self {
            count: files.len(),
            damaged: files.into_iter().filter_map(|(path, damage)| Some((path, damage?))).collect(),
        }
    }

    fn add_to(&self, json: &mut Value) {
        if self.count > 0 {
            let damaged =
                self.damaged.iter().map(|(path, what)| json!({"file": path.to_string_lossy(), "what": what}));
            json["value_files"] = self.count.into();
            json["damaged_value_files"] = damaged.collect();
        }
    }

    fn print(&self, out: &mut dyn Write) -> std::io::Result<()> {
        if self.count > 0 {
            writeln!(out, "  value files: {} of {} intact", self.count - self.damaged.len(), self.count)?;
        }
        for (path, what) in &self.damaged {
            writeln!(out, "  DAMAGED: {}", on_one_line(&format!("{}: {what}", path.display())))?;
        }
        if !self.damaged.is_empty() {
            writeln!(
                out,
                "  the tree still opens; start the server, and run `tidewire verify --repair` with a peer"
            )?;
        }
        Ok(())
    }
}

pub fn run(command: &WalCommand, out: &mut dyn Write) -> Result<ExitCode, CommandFailure> {
    let (WalCommand::Inspect(files) | WalCommand::Verify(files) | WalCommand::Repair { files, .. }) = command;
    let found = Logs::below(&files.dir, !matches!(command, WalCommand::Repair { cut: true, .. }))?;
    let (mut code, out) = (ExitCode::SUCCESS, &mut IgnoreClosedPipe(out));
    for (log, dir) in found.logs.iter().zip(&found.dirs) {
        let (checkup, values) = (check(log)?, ValueFiles::check(command, dir));
        let repaired = match (command, &checkup.damage) {
            (WalCommand::Repair { cut: true, .. }, Some(damage)) => {
                Some(log.cut(damage).map_err(Error::from)?)
            }
            _ => None,
        };
        if is_log_missing(&checkup)
            || !values.damaged.is_empty()
            || (checkup.damage.is_some() && repaired.is_none())
        {
            code = ExitCode::FAILURE;
        }
        let is_unfinished = found.unfinished.contains(&log.manifest().tree);
        if files.json {
            let mut json = as_json(log, &checkup, repaired.as_deref());
            if is_unfinished {
                json["unfinished_batch_trees"] = found.unfinished.iter().map(TreeName::as_str).collect();
            }
            if !found.missing.is_empty() {
                json["missing_batch_trees"] = found.missing.iter().map(TreeName::as_str).collect();
            }
            values.add_to(&mut json);
            writeln!(out, "{json}")?;
            continue;
        }
        if matches!(command, WalCommand::Inspect(_)) {
            inspect(log, &checkup, out)?;
        }
        summary(log, &checkup, out)?;
        values.print(out)?;
        if is_unfinished {
            let trees: Vec<&str> = found.unfinished.iter().map(TreeName::as_str).collect();
            writeln!(
                out,
                "  a batch across the trees {} may be incomplete; the next start completes it from {INTENTS_FILE}, \
                 so keep that file and those trees together",
                trees.join(", ")
            )?;
        }
        if let Some(damage) = &checkup.damage {
            explain(damage, matches!(command, WalCommand::Repair { .. }), repaired.as_deref(), out)?;
        }
    }
    for (tree, provider) in found.elsewhere.iter().filter(|_| !files.json) {
        writeln!(out, "{}", not_in_files(tree, provider))?;
    }
    for tree in found.missing.iter().filter(|_| !files.json) {
        writeln!(
            out,
            "{tree}: MISSING: {INTENTS_FILE} has batches for this tree, so the server does not start without it; move \
             its directory back, or see \"An interrupted batch\" in docs/operate/runbook.md if it is lost"
        )?;
    }
    for tree in &found.without_log {
        if files.json {
            writeln!(out, "{}", json!({"tree": tree, "log_missing": true}))?;
        } else {
            writeln!(
                out,
                "{}: MISSING: it has snapshots, but no log\n  {NOTHING_TO_CUT}",
                on_one_line(tree)
            )?;
        }
    }
    Ok(if found.missing.is_empty() && found.without_log.is_empty() { code } else { ExitCode::FAILURE })
}

/// Returns whether a log has no segments. One that has been open always has at least one.
fn is_log_missing(checkup: &Checkup) -> bool {
    checkup.segments.is_empty() && checkup.damage.is_none()
}

/// Returns the trees in the data directory `dir` that have snapshots, but no log among `logs` and no log provider.
fn trees_without_log(disk: &dyn Disk, dir: &Path, logs: &[PathBuf]) -> Vec<String> {
    let trees = dir.join("trees");
    let mut names = disk.list(&trees).unwrap_or_default();
    names.retain(|name| {
        let tree = trees.join(name);
        let snapshots = disk.list(&tree.join("snapshots")).unwrap_or_default();
        snapshots.iter().any(|name| name.ends_with(".snap"))
            && !logs.contains(&tree.join("wal"))
            && !disk.exists(&tree.join(PROVIDER_FILE)).unwrap_or(false)
    });
    names
}

/// Returns the trees in `dir` whose logs a custom provider stores, each with the name of that provider.
fn logs_elsewhere(disk: &dyn Disk, dir: &Path) -> Vec<(String, String)> {
    let trees = dir.join("trees");
    let names = disk.list(&trees).unwrap_or_default();
    let provider_of = |dir: PathBuf| {
        let provider = read_whole(disk, &dir.join(PROVIDER_FILE)).ok()?;
        let tree = dir.file_name().unwrap_or(dir.as_os_str()).to_string_lossy().into_owned();
        Some((tree, String::from_utf8_lossy(provider.trim_ascii()).into_owned()))
    };
    names.iter().map(|name| trees.join(name)).chain([dir.to_owned()]).filter_map(provider_of).collect()
}

fn not_in_files(tree: &str, provider: &str) -> String {
    on_one_line(&format!("tree {tree}: not checked, because the log provider {provider} stores its log"))
}

impl Logs {
    fn below(dir: &Path, reading: bool) -> Result<Self, CommandFailure> {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk);
        let there = |path: &Path| disk.exists(path).unwrap_or(false);
        // Segments without a manifest still count as a log, so that opening it reports the missing file.
        let segments =
            |path: &Path| disk.list(path).is_ok_and(|names| names.iter().any(|name| name.ends_with(".seg")));
        let of_log = |path: &Path| (there(&path.join("MANIFEST")) || segments(path)).then(|| path.to_owned());
        let mut found: Vec<PathBuf> = of_log(dir).or_else(|| of_log(&dir.join("wal"))).into_iter().collect();
        if found.is_empty() {
            let trees = dir.join("trees");
            let names = disk.list(&trees).unwrap_or_default();
            found = names.iter().filter_map(|name| of_log(&trees.join(name).join("wal"))).collect();
        }
        let elsewhere = logs_elsewhere(disk.as_ref(), dir);
        let without_log = trees_without_log(disk.as_ref(), dir, &found);
        let is_empty = found.is_empty() && without_log.is_empty();
        if let Some((tree, provider)) = elsewhere.first().filter(|_| is_empty) {
            return Err(CommandFailure::usage(not_in_files(tree, provider)));
        }
        if is_empty {
            return Err(CommandFailure::usage(format!(
                "{}: no log found; specify a data directory, a tree's directory, or its wal directory",
                dir.display()
            )));
        }
        let lock_file = find_lock_file(disk.as_ref(), dir)?;
        let lock = lock_file.as_deref().map(|path| lock(disk.as_ref(), path, reading)).transpose()?.flatten();
        let data_dir = lock_file.as_deref().and_then(Path::parent).unwrap_or(dir);
        let version = read_whole(disk.as_ref(), &data_dir.join("VERSION")).unwrap_or_default();
        if !reading && version.trim_ascii() == NODE_LAYOUT.as_bytes() {
            return Err(CommandFailure::usage(format!(
                "{} belongs to a node, and its logs are only a copy of those in the store; if they are damaged, empty \
                 the directory and start the node, which downloads them again",
                data_dir.display()
            )));
        }
        let handover = OwnerHandover::begin(data_dir);
        // An unreadable file or a read-only disk must not keep an operator from examining a log.
        if let Err(error) = redo_intents(disk.as_ref(), data_dir) {
            let warning =
                format!("warning: logs that lack batches from {INTENTS_FILE} may seem damaged: {error}");
            CommandFailure::usage(warning).report();
        }
        let intents = read_intents(disk.as_ref(), data_dir).unwrap_or_default();
        let unfinished: Vec<TreeName> = intents.into_iter().map(|(tree, _)| tree).collect();
        let is_missing = |tree: &&TreeName| !there(&data_dir.join("trees").join(tree.as_str()));
        let missing = unfinished.iter().filter(is_missing).cloned().collect();
        let logs = found.iter().map(|path| LogFiles::open(disk.clone(), path).map_err(Error::from));
        Ok(Self {
            logs: logs.collect::<Result<_, Error>>()?,
            dirs: found,
            unfinished,
            missing,
            without_log,
            elsewhere,
            _handover: handover,
            _lock: lock,
        })
    }
}

/// Finds the lock file of the data directory that contains `dir`. A copied log has none, and needs no lock.
fn find_lock_file(disk: &dyn Disk, dir: &Path) -> Result<Option<PathBuf>, CommandFailure> {
    let absolute = std::path::absolute(dir)?;
    // `dir` may be a link into the data directory, or a link inside it that leads to another disk.
    let resolved = absolute.canonicalize().unwrap_or_else(|_| absolute.clone());
    let above = [&absolute, &resolved].into_iter().flat_map(|dir| dir.ancestors().take(LEVELS));
    Ok(above.map(|dir| dir.join("LOCK")).find(|path| disk.exists(path).unwrap_or(false)))
}

/// Locks the data directory so that no server can start. No lock is needed for reading from a read-only file system,
/// where no server can run.
fn lock(disk: &dyn Disk, path: &Path, reading: bool) -> Result<Option<DirLock>, CommandFailure> {
    match disk.lock(path) {
        Ok(lock) => Ok(Some(lock)),
        Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => Err(CommandFailure::usage(format!(
            "{} is held by a running server; stop it first",
            path.display()
        ))),
        Err(error) if reading && error.kind() == std::io::ErrorKind::ReadOnlyFilesystem => Ok(None),
        Err(error) => Err(CommandFailure::usage(format!("{}: cannot be locked: {error}", path.display()))),
    }
}

fn check(log: &LogFiles) -> Result<Checkup, CommandFailure> {
    let bar = ProgressBar::new(0);
    let shape = "{msg} {bar:32} {percent:>3}%  {binary_bytes}/{binary_total_bytes}  {binary_bytes_per_sec}";
    bar.set_style(ProgressStyle::with_template(shape).expect("the template is a constant"));
    bar.set_message(log.manifest().tree.to_string());
    if !std::io::stderr().is_terminal() {
        bar.set_draw_target(ProgressDrawTarget::hidden());
    }
    let checked = log.check(&mut |done, total| {
        bar.set_length(total);
        bar.set_position(done);
    });
    bar.finish_and_clear();
    Ok(checked.map_err(Error::from)?)
}

fn inspect(log: &LogFiles, checkup: &Checkup, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let manifest = log.manifest();
    writeln!(
        out,
        "tree {}  cluster {}  incarnation {:016x}  {} partitions  merge {}",
        manifest.tree,
        manifest.cluster,
        manifest.incarnation.get(),
        manifest.partitions,
        manifest.merge
    )?;
    let mut table = Table::new(["SEGMENT", "FIRST", "NEXT", "GROUPS", "RECORDS", "BYTES", "FILE", "ORIGINS"]);
    for segment in &checkup.segments {
        let name = segment.file.file_name().map(|name| name.to_string_lossy().into_owned());
        table.row([
            name.unwrap_or_default(),
            segment.first_lsn.to_string(),
            segment.next_lsn.to_string(),
            segment.groups.to_string(),
            segment.records.to_string(),
            bytes_for_people(segment.bytes),
            bytes_for_people(segment.file_bytes),
            origins(segment),
        ]);
    }
    write!(out, "{table}")?;
    write!(out, "{}", ranges(checkup))?;
    Ok(())
}

/// The offsets that the log holds of each origin's partitions, over all segments.
fn ranges(checkup: &Checkup) -> Table {
    let mut held: SmallMap<(&str, PartitionId), (Offset, Offset, u64)> = SmallMap::new();
    for range in checkup.segments.iter().flat_map(|segment| &segment.ranges) {
        let place = held.entry((&range.origin, range.partition)).or_insert((range.first, range.end, 0));
        *place = (place.0.min(range.first), place.1.max(range.end), place.2 + 1);
    }
    let mut table = Table::new(["ORIGIN", "PARTITION", "OFFSETS", "SEGMENTS"]);
    for ((origin, partition), (first, end, segments)) in held {
        table.row([
            origin.to_owned(),
            partition.to_string(),
            format!("{first}..{end}"),
            segments.to_string(),
        ]);
    }
    table
}

/// Lists each origin with the number of its partitions in the segment.
fn origins(segment: &SegmentReport) -> String {
    let mut counts: Vec<(&str, usize)> = Vec::new();
    for range in &segment.ranges {
        match counts.iter_mut().find(|(name, _)| *name == range.origin) {
            Some((_, count)) => *count += 1,
            None => counts.push((&range.origin, 1)),
        }
    }
    let counts: Vec<String> = counts.iter().map(|(name, count)| format!("{name} ({count})")).collect();
    counts.join(", ")
}

fn summary(log: &LogFiles, checkup: &Checkup, out: &mut dyn Write) -> Result<(), CommandFailure> {
    if is_log_missing(checkup) {
        writeln!(out, "{}: MISSING: the log has no segments\n  {NOTHING_TO_CUT}", log.manifest().tree)?;
        writeln!(out, "  if a crash has interrupted the creation of this tree, the next start completes it")?;
        return Ok(());
    }
    let verdict = if checkup.damage.is_some() { "DAMAGED" } else { "ok" };
    let trimmed = log.trimmed_to().map_or_else(String::new, |lsn| format!(", trimmed to {lsn}"));
    let tail = match checkup.tail_bytes {
        0 => String::new(),
        bytes => {
            format!(", {} after the last group will be discarded at the next start", bytes_for_people(bytes))
        }
    };
    writeln!(
        out,
        "{}: {verdict}: {}, {}, {}, {}{trimmed}{tail}",
        log.manifest().tree,
        counted(checkup.segments.len() as u64, "segment"),
        counted(checkup.groups(), "group"),
        counted(checkup.records(), "record"),
        bytes_for_people(checkup.bytes()),
    )?;
    Ok(())
}

fn explain(
    damage: &Damage,
    repairing: bool,
    cut: Option<&[PathBuf]>,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let lost = damage.lost;
    writeln!(out, "  {} is damaged at byte {}: {}", shown(&damage.file), damage.at, damage.what)?;
    writeln!(
        out,
        "  the log is readable up to position {}; intact after the damage: {} with {} ({})",
        damage.end,
        counted(lost.groups, "group"),
        counted(lost.records, "record"),
        bytes_for_people(lost.bytes)
    )?;
    match cut {
        Some(aside) => {
            writeln!(out, "  truncated the log there; the discarded data is saved in:")?;
            for path in aside {
                writeln!(out, "    {}", shown(path))?;
            }
            writeln!(
                out,
                "  acknowledged writes were removed from this log: peers that have them will report log_went_back; \
                 if the tree has a newer snapshot, the server reports that when it starts"
            )?;
        }
        None if repairing => writeln!(
            out,
            "  restore the tree's directory from a copy if you have one; \
             otherwise use --cut to discard everything from the damage onward"
        )?,
        None => writeln!(out, "  restore the tree's directory from a copy, or see `tidewire wal repair`")?,
    }
    Ok(())
}

/// The name of a file on one line.
fn shown(file: &Path) -> String {
    on_one_line(&file.display().to_string())
}

fn as_json(log: &LogFiles, checkup: &Checkup, cut: Option<&[PathBuf]>) -> Value {
    let manifest = log.manifest();
    let segments = checkup.segments.iter().map(|segment| {
        let ranges = segment.ranges.iter().map(|range| {
            json!({
                "origin": range.origin,
                "partition": range.partition.get(),
                "first": range.first.to_string(),
                "end": range.end.to_string(),
            })
        });
        json!({
            "file": segment.file.display().to_string(),
            "first": segment.first_lsn.to_string(),
            "next": segment.next_lsn.to_string(),
            "groups": segment.groups,
            "records": segment.records,
            "bytes": segment.bytes,
            "file_bytes": segment.file_bytes,
            "complete": segment.complete,
            "recycled": segment.recycled,
            "last_hlc": segment.last_hlc.to_string(),
            "ranges": ranges.collect::<Vec<_>>(),
        })
    });
    let damage = checkup.damage.as_ref().map(|damage| {
        json!({
            "file": damage.file.display().to_string(),
            "at": damage.at,
            "what": damage.what,
            "end": damage.end.to_string(),
            "behind": {"groups": damage.lost.groups, "records": damage.lost.records, "bytes": damage.lost.bytes},
        })
    });
    json!({
        "tree": manifest.tree.as_str(),
        "cluster": manifest.cluster.as_str(),
        "incarnation": format!("{:016x}", manifest.incarnation.get()),
        "partitions": manifest.partitions,
        "trimmed_to": log.trimmed_to().map(|lsn| lsn.to_string()),
        "records": checkup.records(),
        "tail_bytes": checkup.tail_bytes,
        "segments": segments.collect::<Vec<_>>(),
        "damage": damage,
        "log_missing": is_log_missing(checkup),
        "cut": cut.map(|paths| paths.iter().map(|path| path.display().to_string()).collect::<Vec<_>>()),
    })
}
