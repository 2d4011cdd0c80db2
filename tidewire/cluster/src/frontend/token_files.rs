//! Reads and validates the token files that the configuration names.

use std::io;
use std::path::Path;

use tidewire_connectors::text_file;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::small_map::SmallMap;

use super::access::AccessToken;
use crate::config::{ClusterConfig, Role, TokenConfig};

/// The length limits of a token. A shorter one could be guessed, and a longer one does not fit into the headers.
const MIN_TOKEN_BYTES: usize = 16;
const MAX_TOKEN_BYTES: usize = 4_096;

/// Reads the accepted tokens: the admin token from `listen.token_file`, and those from `[[tokens]]`.
pub fn read_tokens(config: &ClusterConfig) -> Result<Vec<AccessToken>, Error> {
    let (tokens, problems) = reread_tokens(config, &[]);
    problems.into_iter().next().map_or(Ok(tokens), |problem| Err(Error::new(ErrorKind::Invalid, problem)))
}

/// Reads the tokens for a running server, and returns them with a message for each problem.
///
/// A problem must not keep a removed secret valid, so the result has exactly the usable secrets that are in the files.
/// The exception is a file that exists but cannot be read, whose token keeps its secrets from `current`.
pub fn reread_tokens(config: &ClusterConfig, current: &[AccessToken]) -> (Vec<AccessToken>, Vec<String>) {
    let admin = config.listen.token_file.iter().map(|file| {
        let name = "listen.token_file".to_owned();
        (name.clone(), TokenConfig { name, file: file.clone(), role: Role::Admin, trees: Vec::new() })
    });
    let others = config.tokens.iter().map(|token| (format!("token {}", token.name), token.clone()));
    let (mut tokens, mut problems) = (Vec::new(), Vec::new());
    for (key, TokenConfig { name, file, role, trees }) in admin.chain(others) {
        let secrets = read_secrets(&key, &file, &mut problems).unwrap_or_else(|| {
            current
                .iter()
                .find(|token| token.name == name)
                .map_or_else(Vec::new, |token| token.secrets.clone())
        });
        tokens.push(AccessToken { name, secrets, role, trees });
    }
    drop_shared_secrets(&mut tokens, &mut problems);
    (tokens, problems)
}

/// Reads the secrets from a file, one per line. All of them are valid, which allows rotation. Returns `None` if the
/// file exists but its contents are unknown.
fn read_secrets(key: &str, file: &Path, problems: &mut Vec<String>) -> Option<Vec<String>> {
    let bytes = match text_file::read_bytes(file) {
        Ok(bytes) => bytes,
        Err(error) => {
            problems.push(format!(
                "{key}: cannot read {}: {error}; write the token to this file, or remove the setting",
                file.display()
            ));
            return (error.kind() == io::ErrorKind::NotFound).then(Vec::new);
        }
    };
    let text = String::from_utf8_lossy(&bytes);
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let (secrets, invalid): (Vec<&str>, Vec<&str>) = lines.partition(|secret| {
        (MIN_TOKEN_BYTES..=MAX_TOKEN_BYTES).contains(&secret.len())
            && secret.bytes().all(|byte| byte.is_ascii_graphic())
    });
    if secrets.is_empty() || !invalid.is_empty() {
        problems.push(format!(
            "{key}: {} does not contain a valid token; each line must have {MIN_TOKEN_BYTES} to {MAX_TOKEN_BYTES} \
             visible ASCII characters, such as the output of `openssl rand -hex 32`",
            file.display()
        ));
    }
    Some(secrets.into_iter().map(str::to_owned).collect())
}

/// Removes each secret that several tokens have, because its role is ambiguous.
fn drop_shared_secrets(tokens: &mut [AccessToken], problems: &mut Vec<String>) {
    let (mut owners, mut shared) = (SmallMap::new(), Vec::new());
    for (index, token) in tokens.iter().enumerate() {
        for secret in &token.secrets {
            if let Some(other) = owners.insert(secret, index).filter(|other| *other != index) {
                let (other, name) = (&tokens[other].name, &token.name);
                problems
                    .push(format!("the tokens {other} and {name} share a secret; give each token its own"));
                shared.push(secret.clone());
            }
        }
    }
    for token in tokens {
        token.secrets.retain(|secret| !shared.contains(secret));
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::disk::{RealDisk, write_atomically};

    use super::*;

    const ONE: &str = "the-first-long-secret";
    const TWO: &str = "the-second-long-secret";

    #[test]
    fn a_mistake_in_a_token_file_keeps_no_removed_secret_valid() {
        let folder = tempfile::tempdir().expect("a directory");
        let file = folder.path().join("token");
        let mut config = ClusterConfig::new("a", "data");
        config.listen.token_file = Some(file.clone());
        let write = |text: &str| write_atomically(&RealDisk, &file, text.as_bytes()).expect("written");
        write(&format!("\u{feff}{ONE}\r\n{TWO}\r\n"));
        let current = read_tokens(&config).expect("saved on Windows");
        assert_eq!(current[0].secrets, [ONE, TWO]);
        let secrets_despite_a_problem = |config: &ClusterConfig| {
            let (tokens, problems) = reread_tokens(config, &current);
            assert!(!problems.is_empty() && read_tokens(config).is_err());
            tokens.into_iter().flat_map(|token| token.secrets).collect::<Vec<_>>()
        };
        write("");
        assert_eq!(secrets_despite_a_problem(&config), [""; 0]);
        write(&format!("# {ONE}\n{TWO}\n"));
        assert_eq!(secrets_despite_a_problem(&config), [TWO]);
        write(ONE);
        let mut shared = config.clone();
        shared.tokens.push(TokenConfig {
            name: "app".into(),
            file: file.clone(),
            role: Role::Read,
            trees: Vec::new(),
        });
        assert_eq!(secrets_despite_a_problem(&shared), [""; 0]);
        config.listen.token_file = Some(folder.path().join("deleted"));
        assert_eq!(secrets_despite_a_problem(&config), [""; 0]);
        config.listen.token_file = Some(folder.path().to_owned());
        assert_eq!(secrets_despite_a_problem(&config), [ONE, TWO], "it exists but cannot be read");
    }
}
