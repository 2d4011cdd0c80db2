//! An example source that follows a file of `KEY=VALUE` lines. Its position is the offset of the next line.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidewire::plugin::{
    InvalidSettings, Source, SourceBatch, SourceContext, SourceError, SourcePhase, async_trait,
};

/// The number of bytes that are read at once, which is also the limit for a line.
const CHUNK_BYTES: usize = 64 * 1024;

/// The source's settings, read from the `[[sources]]` entry that has `type = "lines"`.
#[derive(serde::Deserialize)]
pub struct LinesConfig {
    /// The file to follow. Other programs may only append to it.
    pub path: PathBuf,
}

/// A source that sets a key for each line of a file.
pub struct Lines(PathBuf);

impl Lines {
    /// Validates the settings. It must not open anything, because `config check` also calls it.
    pub fn new(config: LinesConfig) -> Result<Self, InvalidSettings> {
        if config.path.as_os_str().is_empty() {
            return Err(InvalidSettings::form("path is empty; set it to the file to follow"));
        }
        Ok(Self(config.path))
    }
}

#[async_trait]
impl Source for Lines {
    fn kind(&self) -> &str {
        "lines"
    }

    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let stored = ctx.position().map_or(Ok(0), |position| String::from_utf8_lossy(&position).parse());
        let mut offset: u64 =
            stored.map_err(|_| SourceError::halt("the position is not an offset; reset it"))?;
        loop {
            let path = self.0.clone();
            let chunk = tokio::task::spawn_blocking(move || read_chunk(&path, offset)).await;
            let chunk = chunk.map_err(|error| SourceError::retry(error.to_string()))??;
            ctx.reporter().set_phase(SourcePhase::Streaming);
            // A last line without a line break is still being written.
            for line in
                chunk.split_inclusive(|byte| *byte == b'\n').filter_map(|line| line.strip_suffix(b"\n"))
            {
                let Some(equals) = line.iter().position(|byte| *byte == b'=') else {
                    return Err(SourceError::halt(format!(
                        "the line at offset {offset} has no '='; correct it"
                    )));
                };
                offset += line.len() as u64 + 1;
                let mut batch = SourceBatch::new();
                batch
                    .put(line[..equals].to_vec(), line[equals + 1..].to_vec())
                    .set_position(offset.to_string());
                ctx.write(batch).await?;
            }
            if chunk.len() < CHUNK_BYTES {
                tokio::time::sleep(Duration::from_millis(100)).await;
            } else if !chunk.contains(&b'\n') {
                return Err(SourceError::halt(format!(
                    "the line at offset {offset} is too long; shorten it"
                )));
            }
        }
    }
}

fn read_chunk(path: &Path, offset: u64) -> Result<Vec<u8>, SourceError> {
    let failed = |error: io::Error| SourceError::retry(format!("cannot read {}: {error}", path.display()));
    let (mut file, mut chunk) = (File::open(path).map_err(failed)?, Vec::new());
    if file.metadata().map_err(failed)?.len() < offset {
        return Err(SourceError::halt("the file was truncated; reset the source to read it from the start"));
    }
    file.seek(SeekFrom::Start(offset)).map_err(failed)?;
    file.take(CHUNK_BYTES as u64).read_to_end(&mut chunk).map_err(failed)?;
    Ok(chunk)
}
