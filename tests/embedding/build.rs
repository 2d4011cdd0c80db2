//! Extracts the Rust blocks of the guide, which together are one program. `tests/guide.rs` includes it.

use std::error::Error;
use std::path::Path;

const GUIDE: &str = "../../docs/guides/embed.md";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={GUIDE}");
    let guide = std::fs::read_to_string(GUIDE)?;
    let program: String = guide.split("```").filter_map(|block| block.strip_prefix("rust\n")).collect();
    Ok(std::fs::write(Path::new(&std::env::var("OUT_DIR")?).join("guide.rs"), program)?)
}
