//! [`ScriptCache`]: the sources of recently used scripts, by their SHA-1.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use crate::error::{CommandError, MAX_QUOTED_BYTES, excerpt};

/// The length of a SHA-1 in hexadecimal.
pub(super) const HASH_BYTES: usize = 40;
/// Lua's compiler cannot be interrupted, and takes quadratic time for a long chain of conditions.
const MAX_SCRIPT_BYTES: usize = 128 * 1024;
const MAX_SCRIPTS: usize = 1000;
const MAX_SOURCE_BYTES: usize = 32 * 1024 * 1024;

pub(super) fn sha1_hex(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes))
}

pub(super) struct Script {
    pub(super) hash: String,
    /// The source without the text of a `#!lua` line.
    pub(super) code: Box<[u8]>,
    /// What the `#!lua` line declares, if there is one.
    pub(super) may_write: Option<bool>,
}

impl Script {
    pub(super) fn parse(hash: String, source: &[u8]) -> Result<Self, CommandError> {
        if source.len() > MAX_SCRIPT_BYTES {
            return Err(CommandError::new(format_args!(
                "the script is larger than {} KiB; pass its data in ARGV",
                MAX_SCRIPT_BYTES >> 10
            )));
        }
        if !source.starts_with(b"#!") {
            return Ok(Self { hash, code: source.into(), may_write: None });
        }
        let refuse = |what: &str, word: &[u8]| {
            CommandError::new(format_args!("{what}: {}", excerpt(word, MAX_QUOTED_BYTES).escape_ascii()))
        };
        let end = memchr::memchr(b'\n', source).ok_or(CommandError::fixed("ERR Invalid script shebang"))?;
        let mut words = source[..end].split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        if let Some(engine) = words.next().filter(|engine| *engine != b"#!lua") {
            return Err(refuse("Unexpected engine in script shebang", engine));
        }
        let mut may_write = true;
        for word in words {
            let flags =
                word.strip_prefix(b"flags=").ok_or_else(|| refuse("Unknown lua shebang option", word))?;
            for flag in flags.split(|byte| *byte == b',') {
                match flag {
                    b"no-writes" => may_write = false,
                    b"" | b"allow-oom" | b"allow-stale" | b"no-cluster" | b"allow-cross-slot-keys" => {}
                    _ => return Err(refuse("Unexpected flag in script shebang", flag)),
                }
            }
        }
        Ok(Self { hash, code: source[end..].into(), may_write: Some(may_write) })
    }
}

struct CachedScript {
    script: Arc<Script>,
    last_use: u64,
}

/// When the cache is full, the script that has been unused for longest is dropped.
#[derive(Default)]
pub(super) struct ScriptCache {
    scripts: BTreeMap<Vec<u8>, CachedScript>,
    source_bytes: usize,
    uses: u64,
}

impl ScriptCache {
    /// Looks up a script by its hash, in any case.
    pub(super) fn get(&mut self, hash: &[u8]) -> Option<Arc<Script>> {
        let mut hash = <[u8; HASH_BYTES]>::try_from(hash).ok()?;
        hash.make_ascii_lowercase();
        let cached = self.scripts.get_mut(hash.as_slice())?;
        self.uses += 1;
        cached.last_use = self.uses;
        Some(cached.script.clone())
    }

    pub(super) fn insert(&mut self, script: Arc<Script>) {
        if self.get(script.hash.as_bytes()).is_some() {
            return;
        }
        self.source_bytes += script.code.len();
        while self.scripts.len() >= MAX_SCRIPTS || self.source_bytes > MAX_SOURCE_BYTES {
            let Some(oldest) = self.scripts.values().min_by_key(|cached| cached.last_use) else { break };
            let oldest = oldest.script.clone();
            self.scripts.remove(oldest.hash.as_bytes());
            self.source_bytes -= oldest.code.len();
        }
        self.uses += 1;
        self.scripts.insert(script.hash.clone().into_bytes(), CachedScript { script, last_use: self.uses });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(number: usize) -> String {
        format!("{number:040x}")
    }

    fn add(cache: &mut ScriptCache, number: usize, bytes: usize) {
        cache.insert(Arc::new(Script { hash: hash(number), code: vec![0; bytes].into(), may_write: None }));
    }

    #[test]
    fn the_cache_is_bounded_and_keeps_the_scripts_that_are_in_use() {
        let mut cache = ScriptCache::default();
        for number in 0..MAX_SCRIPTS + 10 {
            add(&mut cache, number, 1);
            assert!(cache.get(hash(0).as_bytes()).is_some());
        }
        assert_eq!((cache.scripts.len(), cache.source_bytes), (MAX_SCRIPTS, MAX_SCRIPTS));
        assert!(cache.get(hash(10).as_bytes()).is_none() && cache.get(hash(11).as_bytes()).is_some());
        (2000..2005).for_each(|number| add(&mut cache, number, MAX_SOURCE_BYTES / 4));
        assert_eq!((cache.scripts.len(), cache.source_bytes), (4, MAX_SOURCE_BYTES));
    }
}
