//! [`Pointer`]: a JSON pointer (RFC 6901) in which the segment `*` stands for every item or member.

/// One step into an object or an array.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Segment {
    /// `*`.
    Every,
    /// A member, or the item of an array if the name is an index.
    Name { name: String, index: Option<usize> },
}

impl Segment {
    pub(super) fn named(name: &str) -> Self {
        // `01` and `+1` are not indexes.
        let index = name.parse().ok().filter(|index: &usize| index.to_string() == name);
        Self::Name { name: name.to_owned(), index }
    }

    /// Returns whether this segment can select an item of an array.
    pub(super) fn selects_items(&self) -> bool {
        !matches!(self, Self::Name { index: None, .. })
    }
}

/// A path into a JSON value. It has at least one segment.
pub(super) type Pointer = Vec<Segment>;

/// Parses a pointer. The error is a message for the user.
pub(super) fn parse(text: &str) -> Result<Pointer, String> {
    let Some(segments) = text.strip_prefix('/') else {
        return Err(format!("{text:?} is not a JSON pointer; write a path such as \"/customer/email\""));
    };
    let parse_segment = |segment: &str| {
        if segment.is_empty() {
            return Err(format!("{text:?} has an empty segment; remove the extra slash"));
        }
        if segment.ends_with("[*]") || segment.ends_with("[]") {
            return Err(format!("{text:?} uses brackets; select array items like this: \"/items/*/sku\""));
        }
        if segment.split('~').skip(1).any(|rest| !rest.starts_with(['0', '1'])) {
            return Err(format!("{text:?} has an invalid escape; write ~0 for ~ and ~1 for /"));
        }
        Ok(match segment {
            "*" => Segment::Every,
            name => Segment::named(&name.replace("~1", "/").replace("~0", "~")),
        })
    };
    segments.split('/').map(parse_segment).collect()
}
