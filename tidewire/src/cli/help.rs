//! The top-level help, which lists the commands in groups. Clap itself has only one list of subcommands.

use clap::Command;

/// The headings, each with its commands. A test checks that every command is here once.
pub(super) const GROUPS: &[(&str, &[&str])] = &[
    ("Get started", &["playground", "demo", "init", "invite", "serve", "config", "certificates"]),
    ("Keys", &["put", "get", "scan", "delete", "delete-range", "delete-where", "expire", "persist"]),
    ("Counters and collections", &["increment", "elements", "fields", "scores", "lists"]),
    ("Transactions", &["batch", "sagas"]),
    ("Changes and streams", &["watch", "readers", "streams", "consume", "consumers"]),
    ("Import and export", &["load", "dump", "import", "sinks", "sources"]),
    ("Inspect", &["status", "problems", "doctor", "trace", "verify"]),
    ("Manage sites", &["trees", "peers", "edges", "site", "nodes", "stores", "tokens"]),
    ("Back up and repair", &["backup", "restore", "dead-letters", "wal", "gc"]),
    ("Tools", &["bench", "generate"]),
];

/// Replaces the list of commands in the help of `line`.
pub(super) fn with_groups(line: Command) -> Command {
    let (header, literal) = (*line.get_styles().get_header(), *line.get_styles().get_literal());
    let width = line.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS {
        template += &format!("\n{header}{heading}:{header:#}\n");
        for command in names.iter().filter_map(|name| line.find_subcommand(name)) {
            let (name, about) = (command.get_name(), command.get_about().cloned().unwrap_or_default());
            template += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}\n\n");
    line.help_template(template + "Run `tidewire help COMMAND` for the options of a command.{after-help}")
}
