//! Reads and validates the token files that the configuration names.

use std::collections::BTreeMap;
use std::path::Path;

use tidewire_core::error::{Error, ErrorKind};

use super::access::AccessToken;
use crate::config::{ClusterConfig, Role, TokenConfig};

/// A token that is shorter can be guessed; a longer one does not fit the headers.
const MIN_TOKEN_BYTES: usize = 16;
const MAX_TOKEN_BYTES: usize = 4_096;

/// The tokens that requests may present: that of `listen.token_file` for everything, and `[[tokens]]`.
pub(crate) fn read_tokens(config: &ClusterConfig) -> Result<Vec<AccessToken>, Error> {
    let mut tokens = Vec::new();
    if let Some(file) = &config.listen.token_file {
        let secrets = read_secrets("listen.token_file", file)?;
        tokens.push(AccessToken {
            name: "listen.token_file".to_owned(),
            secrets,
            role: Role::Admin,
            trees: Vec::new(),
        });
    }
    for TokenConfig { name, file, role, trees } in &config.tokens {
        let secrets = read_secrets(&format!("token {name}"), file)?;
        tokens.push(AccessToken { name: name.clone(), secrets, role: *role, trees: trees.clone() });
    }
    let mut seen = BTreeMap::new();
    for token in &tokens {
        for secret in &token.secrets {
            if let Some(other) = seen.insert(secret, &token.name) {
                let message = format!(
                    "the tokens {other} and {} are the same in one line; give each its own",
                    token.name
                );
                return Err(Error::new(ErrorKind::Invalid, message));
            }
        }
    }
    Ok(tokens)
}

/// The tokens in a file that nobody else should be able to read, one a line: each is valid, for the time of a change.
fn read_secrets(key: &str, file: &Path) -> Result<Vec<String>, Error> {
    #[expect(clippy::disallowed_methods, reason = "what is read once at the start of the process is no data")]
    let text = std::fs::read_to_string(file).map_err(|error| {
        let message = format!(
            "{key}: {} cannot be read: {error}; write the token into it, or leave the key out",
            file.display()
        );
        Error::new(ErrorKind::Invalid, message)
    })?;
    let secrets: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let fits = |secret: &&str| {
        (MIN_TOKEN_BYTES..=MAX_TOKEN_BYTES).contains(&secret.len())
            && secret.bytes().all(|byte| byte.is_ascii_graphic())
    };
    if secrets.is_empty() || !secrets.iter().all(fits) {
        let message = format!(
            "{key}: {} holds no token: {MIN_TOKEN_BYTES} to {MAX_TOKEN_BYTES} visible ASCII characters on one line, for example of `openssl rand -hex 32`",
            file.display()
        );
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    Ok(secrets.into_iter().map(str::to_owned).collect())
}
