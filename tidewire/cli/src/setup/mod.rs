//! The commands that set up several sites, and that work on all sites of a profile. They use only the admin API.

mod address;
pub(crate) mod all_backups;
pub(crate) mod all_sites;
pub(crate) mod all_trees;
mod doctor;
mod edges;
mod findings;
mod init;
mod invite;
mod member_files;
mod member_findings;
mod playground;
pub(crate) mod recording;
pub(crate) mod repair;
mod repair_plan;
mod sink_findings;
mod site_config;
mod site_folder;
mod survey;
mod tokens;

use std::path::Path;

use tidewire_cluster::terminal::CommandFailure;

pub use self::doctor::{DoctorArgs, doctor};
pub use self::edges::{EdgesCommand, edges};
pub use self::init::{InitArgs, init};
pub use self::invite::{InviteArgs, invite};
pub use self::playground::{PlaygroundArgs, playground};
pub(crate) use self::site_folder::create_token;
pub use self::tokens::{TokensCommand, tokens};

fn refusal(reason: &str) -> CommandFailure {
    CommandFailure::negative(format!("nothing was changed, because {reason}"))
}

/// Quotes a path for a command that the user will paste into a shell.
fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    if text.is_empty() {
        ".".to_owned()
    } else if text.chars().all(|character| character.is_alphanumeric() || "/._-:=".contains(character)) {
        text.into_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}
