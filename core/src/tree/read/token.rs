//! [`Token`]: the writes that a client has seen, in a text form that it can send to another site.

use std::fmt;
use std::str::FromStr;

use crate::causal::VersionVector;
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, OriginTag};
use crate::limits::MAX_KNOWN_CLUSTERS;

/// A read-your-writes token: a frontier that a site must reach before it serves a read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Token(VersionVector);

impl Token {
    /// Creates a token for a frontier.
    pub fn new(frontier: VersionVector) -> Self {
        Self(frontier)
    }

    /// Returns the frontier that a site must reach.
    pub fn frontier(&self) -> &VersionVector {
        &self.0
    }
}

/// Appends a number in hexadecimal, without leading zeros.
fn push_hex(text: &mut String, number: u64) {
    let (mut digits, mut at, mut rest) = ([0; 16], 16, number);
    while at == 16 || rest > 0 {
        at -= 1;
        digits[at] = b"0123456789abcdef"[(rest & 15) as usize];
        rest >>= 4;
    }
    text.push_str(std::str::from_utf8(&digits[at..]).expect("digits are ASCII"));
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Every write response has a token, and formatting each number with `{:x}` is slower than this whole function.
        let mut text = String::with_capacity("t1".len() + self.0.len() * (2 + 2 * 16));
        text.push_str("t1");
        for (origin, hlc) in self.0.iter() {
            text.push('.');
            push_hex(&mut text, origin.get());
            text.push('-');
            push_hex(&mut text, hlc.get());
        }
        f.write_str(&text)
    }
}

tidewire_core_log::serde_as_text!(Token);

impl FromStr for Token {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let invalid = || {
            Error::new(
                ErrorKind::Invalid,
                "invalid Tidewire-Token; send the token exactly as a write returned it",
            )
        };
        let mut parts = text.trim().split('.');
        if parts.next() != Some("t1") {
            return Err(invalid());
        }
        let entries: Option<Vec<(OriginTag, Hlc)>> = parts
            .take(MAX_KNOWN_CLUSTERS + 1)
            .map(|part| {
                let (origin, hlc) = part.split_once('-')?;
                let origin = u64::from_str_radix(origin, 16).ok()?;
                Some((OriginTag::new(origin), Hlc::new(u64::from_str_radix(hlc, 16).ok()?)))
            })
            .collect();
        let entries = entries.filter(|entries| entries.len() <= MAX_KNOWN_CLUSTERS).ok_or_else(invalid)?;
        Ok(Self(entries.into_iter().collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_survives_being_text() {
        let vector =
            [(OriginTag::new(7), Hlc::new(9)), (OriginTag::new(u64::MAX), Hlc::new(1))].into_iter().collect();
        let token = Token::new(vector);
        assert_eq!(token.to_string().parse::<Token>().expect("parses"), token);
        assert_eq!(Token::default().to_string().parse::<Token>().expect("parses"), Token::default());
        for bad in ["", "t2", "t1.5", "t1.x-1", &format!("t1{}", ".1-1".repeat(300))] {
            assert!(bad.parse::<Token>().is_err(), "{bad}");
        }
    }
}
