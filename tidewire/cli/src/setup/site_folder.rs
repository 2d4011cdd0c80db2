//! The files that `init` and `invite` write next to the profile.
//!
//! The operator keeps the originals of all keys and tokens, so a site's folder can be moved to its machine.

use std::io::Write;
use std::path::{Path, PathBuf};

use tidewire_cluster::terminal::CommandFailure;
use tidewire_connectors::tls::cryptography;

use super::address::SiteAddress;
use super::shell_word;
use crate::certificates;
use crate::client::{Profile, ProfileSite};
use crate::whole_file::{self, PUBLIC, SECRET, failed};

pub(super) const PROFILE: &str = "profile.toml";
pub(super) const AUTHORITY: &str = "authority";
pub(super) const TOKENS: &str = "tokens";
pub(super) const APP_TOKEN: &str = "app.token";
pub(super) const READ_TOKEN: &str = "read.token";
pub(super) const ADMIN_TOKEN: &str = "admin.token";
const UNIT: &str = "tidewire.service";
/// A site with one of these names would overwrite another file.
pub(super) const RESERVED_NAMES: [&str; 5] = [PROFILE, AUTHORITY, TOKENS, APP_TOKEN, "ca"];

pub(super) fn config_file(profile: &Profile, site: &str) -> PathBuf {
    profile.path(site).join("tidewire.toml")
}

/// Adds a new site to the profile, once it is certain that its folder can be written.
pub(super) fn reserve(profile: &mut Profile, site: ProfileSite) -> Result<(), CommandFailure> {
    for file in
        profile.authority().iter().flat_map(|authority| [authority.join("ca.key"), profile.path(APP_TOKEN)])
    {
        whole_file::read(&file)
            .map_err(|failure| failure.with("run the command where `tidewire init` wrote its files"))?;
    }
    if profile.site(&site.name).is_err() {
        check_empty(&profile.path(&site.name))?;
        profile.sites.push(site);
    }
    profile.save()
}

/// Returns the originals of the tokens for a site's applications, each with its name in the site's folder. An edge site has
/// its own, so that a stolen machine opens no other site.
pub(super) fn application_tokens(profile: &Profile, site: &str) -> Vec<(PathBuf, &'static str)> {
    if !profile.is_edge(site) {
        return vec![(profile.path(APP_TOKEN), APP_TOKEN)];
    }
    [APP_TOKEN, READ_TOKEN].map(|file| (profile.path(TOKENS).join(site).join(file), file)).into()
}

/// Writes the folder of a site that the profile lists. The configuration comes last, so it marks a complete folder.
pub(super) fn write(profile: &Profile, site: &SiteAddress, config: &str) -> Result<(), CommandFailure> {
    let name = &site.name;
    if let Some((authority, token)) = profile.authority().zip(profile.site(name)?.token_file.as_ref()) {
        let issued = certificates::issue_for_host(&authority, name, &site.host)?;
        create_token(&profile.path(token))?;
        for (original, copy, mode) in [
            (issued.certificate, format!("{name}.crt").as_str(), PUBLIC),
            (issued.key, format!("{name}.key").as_str(), SECRET),
            (issued.ca, "ca.crt", PUBLIC),
            (profile.path(token), ADMIN_TOKEN, SECRET),
        ] {
            whole_file::write(&profile.path(name).join(copy), &whole_file::read(&original)?, mode)?;
        }
        for (original, copy) in application_tokens(profile, name) {
            create_token(&original)?;
            whole_file::write(&profile.path(name).join(copy), &whole_file::read(&original)?, SECRET)?;
        }
    }
    whole_file::write(&profile.path(name).join(UNIT), include_str!("../../tidewire.service"), PUBLIC)?;
    whole_file::write(&config_file(profile, name), config, PUBLIC)
}

/// Removes what [`write()`] has written. A folder with other files stays.
pub(super) fn remove(profile: &Profile, site: &ProfileSite) -> Result<(), CommandFailure> {
    let (name, folder) = (&site.name, profile.path(&site.name));
    let mut files = vec![config_file(profile, name), profile.path(format!("{TOKENS}/{name}.token"))];
    files.extend(["ca.crt", ADMIN_TOKEN, APP_TOKEN, READ_TOKEN, UNIT].map(|file| folder.join(file)));
    files.extend(
        application_tokens(profile, name).into_iter().filter(|_| site.edge).map(|(original, _)| original),
    );
    for directory in profile.authority().iter().chain([&folder]) {
        files.extend(["crt", "key"].map(|extension| directory.join(format!("{name}.{extension}"))));
    }
    files.iter().try_for_each(|file| whole_file::remove(file))?;
    for folder in [folder, profile.path(TOKENS).join(name)] {
        let _missing_or_not_empty = std::fs::remove_dir(folder);
    }
    Ok(())
}

/// Writes a random token, unless the file exists.
pub(crate) fn create_token(file: &Path) -> Result<(), CommandFailure> {
    if file.exists() {
        return Ok(());
    }
    whole_file::write(file, &(random_token(file)? + "\n"), SECRET)
}

pub(super) fn random_token(file: &Path) -> Result<String, CommandFailure> {
    let mut secret = [0; 32];
    cryptography()
        .secure_random
        .fill(&mut secret)
        .map_err(|_| failed(file, &"the system has no random numbers"))?;
    Ok(hex::encode(secret))
}

pub(super) fn check_empty(folder: &Path) -> Result<(), CommandFailure> {
    if folder.exists() && folder.read_dir().map_err(|error| failed(folder, &error))?.next().is_some() {
        return Err(failed(
            folder,
            &"is not empty, and its files may be in use; choose another name, or move it away",
        ));
    }
    Ok(())
}

/// Prints the commands that start a site.
pub(super) fn print_start(profile: &Profile, site: &SiteAddress, out: &mut dyn Write) -> std::io::Result<()> {
    if site.is_local() {
        return writeln!(out, "  tidewire serve -c {}", shell_word(&config_file(profile, &site.name)));
    }
    writeln!(out, "  scp -rp {} {}:", shell_word(&profile.path(&site.name)), site.url_host())?;
    writeln!(out, "  tidewire serve -c {}/tidewire.toml    # on {}", site.name, site.host)
}

/// Prints the commands that install a site's folder as a service.
pub(super) fn print_service(out: &mut dyn Write) -> std::io::Result<()> {
    writeln!(
        out,
        "\nTo run a site under systemd instead, install /usr/local/bin/tidewire on its machine, and run this in its folder:
  sudo useradd --system --home-dir /var/lib/tidewire --shell /usr/sbin/nologin tidewire
  sudo cp -r . /var/lib/tidewire
  sudo chown -R tidewire: /var/lib/tidewire
  sudo install -m 644 {UNIT} /etc/systemd/system/
  sudo systemctl enable --now tidewire
The Debian package has the binary, the user and the unit, so leave out `useradd` and `install` there."
    )
}
