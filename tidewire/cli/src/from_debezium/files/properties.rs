//! Parses a file of Java properties.

/// The spaces of a properties file.
const SPACES: [char; 3] = [' ', '\t', '\x0c'];

/// Returns each option as often as the file has it.
pub(super) fn parse(text: &str) -> Result<Vec<(String, String)>, String> {
    let text = text.replace("\r\n", "\n");
    let mut lines = text.split(['\n', '\r']).map(|line| line.trim_start_matches(SPACES)).zip(1..);
    let mut properties = Vec::new();
    while let Some((first, number)) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        let mut line = first.to_owned();
        // An odd number of backslashes at the end continues the line.
        while (line.len() - line.trim_end_matches('\\').len()) % 2 == 1 {
            line.pop();
            line.extend(lines.next().map(|(next, _)| next));
        }
        let name = split_unescaped(&line, &['=', ':', ' ', '\t', '\x0c'])[0];
        let rest = line[name.len()..].trim_start_matches(SPACES);
        let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(SPACES);
        let (name, value) = unescape(name)
            .zip(unescape(value))
            .ok_or_else(|| format!("line {number} has \\u without four hexadecimal digits"))?;
        properties.push((name, value));
    }
    Ok(properties)
}

/// Splits at the separators that no backslash escapes. Returns at least one part.
pub(in crate::from_debezium) fn split_unescaped<'a>(text: &'a str, separators: &[char]) -> Vec<&'a str> {
    let mut is_escaped = false;
    let parts = text.split(|character| {
        let splits = !is_escaped && separators.contains(&character);
        is_escaped = !is_escaped && character == '\\';
        splits
    });
    parts.collect()
}

fn unescape(text: &str) -> Option<String> {
    // Two `\u` escapes can form one character, so this collects UTF-16.
    let (mut units, mut characters) = (Vec::new(), text.chars());
    while let Some(mut character) = characters.next() {
        if character == '\\' {
            character = match characters.next()? {
                'u' => {
                    let digits =
                        (0..4).try_fold(0, |unit, _| Some(unit * 16 + characters.next()?.to_digit(16)?));
                    units.push(u16::try_from(digits?).ok()?);
                    continue;
                }
                't' => '\t',
                'n' => '\n',
                'r' => '\r',
                'f' => '\x0c',
                other => other,
            };
        }
        units.extend_from_slice(character.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}
