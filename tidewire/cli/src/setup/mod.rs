//! The commands that set up several sites, and that work on all sites of a profile. They use only the admin API.

mod address;
pub(crate) mod all_sites;
mod doctor;
mod findings;
mod init;
mod invite;
mod playground;
mod site_config;
mod site_folder;
mod survey;

use std::path::Path;

pub use self::doctor::{DoctorArgs, doctor};
pub use self::init::{InitArgs, init};
pub use self::invite::{InviteArgs, invite};
pub use self::playground::{PlaygroundArgs, playground};

/// Quotes a path for a command that the user will paste into a shell.
fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    if text.is_empty() {
        ".".to_owned()
    } else if text.chars().all(|character| character.is_alphanumeric() || "/._-".contains(character)) {
        text.into_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}
