//! Reads and validates the token files that the configuration names.

use std::collections::BTreeMap;
use std::path::Path;

use tidewire_core::error::{Error, ErrorKind};

use super::access::AccessToken;
use crate::config::{ClusterConfig, Role, TokenConfig};

/// The length limits of a token. A shorter one could be guessed, and a longer one does not fit into the headers.
const MIN_TOKEN_BYTES: usize = 16;
const MAX_TOKEN_BYTES: usize = 4_096;

/// Reads the accepted tokens: the admin token from `listen.token_file`, and those from `[[tokens]]`.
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
                let message =
                    format!("the tokens {other} and {} share a secret; give each token its own", token.name);
                return Err(Error::new(ErrorKind::Invalid, message));
            }
        }
    }
    Ok(tokens)
}

/// Reads the secrets from a file, one per line. All of them are valid, which allows rotation. The file should be
/// readable only by its owner.
fn read_secrets(key: &str, file: &Path) -> Result<Vec<String>, Error> {
    #[expect(clippy::disallowed_methods, reason = "a token file is configuration, read once at startup")]
    let text = std::fs::read_to_string(file).map_err(|error| {
        let message = format!(
            "{key}: cannot read {}: {error}; write the token to this file, or remove the setting",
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
            "{key}: {} does not contain a valid token; each line must have {MIN_TOKEN_BYTES} to {MAX_TOKEN_BYTES} \
             visible ASCII characters, such as the output of `openssl rand -hex 32`",
            file.display()
        );
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    Ok(secrets.into_iter().map(str::to_owned).collect())
}
