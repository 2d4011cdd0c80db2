//! [`Resource`]: maps a request path to the resource that it names.
//!
//! The path is matched before it is decoded. A key is everything after `keys/`, including slashes and dots, and is
//! percent-decoded once.

use std::borrow::Cow;

use axum::http::Method;
use bytes::Bytes;
use tidewire_cluster::admin::Route;
use tidewire_cluster::config::Role;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::Tree;

use super::admin;
use super::failure::invalid;
use super::sagas::SagaResource;
use super::ui::UiResource;

/// The resource that a path names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Resource {
    /// The index page.
    Root,
    /// The description of the API for programs.
    OpenApi,
    Health,
    Ready,
    Metrics,
    /// The status, and the dashboard that shows it.
    Ui(UiResource),
    /// One key of a tree.
    Key(String, Bytes),
    /// The elements of a key. Without a key, the query names it.
    Elements(String, Option<Bytes>),
    /// The keys of a tree.
    Keys(String),
    /// Deleting the keys of a tree that match a condition.
    DeleteWhere(String),
    Batch(String),
    /// A batch that names its trees in the body.
    CrossTreeBatch,
    /// The sagas, which name their trees themselves.
    Sagas(SagaResource),
    Changes(String),
    /// A named reader of the changes of a tree.
    Reader(String, String),
    /// Where the last write of a key is.
    Trace(String),
    Digest(String),
    /// How full the write buffer of a tree is.
    Saturation(String),
    /// Exporting the streams and consumers of a tree.
    Export(String),
    /// Importing streams and consumers into a tree.
    Import(String),
    /// The streams of a tree.
    Streams(String),
    /// A stream of a tree. An empty tree name means the configured default tree.
    Stream(String, String),
    /// A path with admin commands.
    Admin(Route),
}

impl Resource {
    /// Parses a path that is still percent-encoded.
    ///
    /// # Errors
    /// Returns `NotFound` for an unknown path, and `Invalid` or `TooLarge` for an invalid key.
    pub(super) fn parse(path: &str) -> Result<Self, Error> {
        match path {
            "/" => return Ok(Self::Root),
            "/openapi.json" => return Ok(Self::OpenApi),
            "/healthz" => return Ok(Self::Health),
            "/readyz" => return Ok(Self::Ready),
            "/metrics" => return Ok(Self::Metrics),
            "/v1/sagas" => return Ok(Self::Sagas(SagaResource::List)),
            "/v1/batch" => return Ok(Self::CrossTreeBatch),
            "/v1/status" => return Ok(Self::Ui(UiResource::Status)),
            "/v1/status/history" => return Ok(Self::Ui(UiResource::History)),
            _ => {}
        }
        if let Some(rest) = path.strip_prefix("/v1/trees/") {
            return Self::of_tree(path, rest);
        }
        if let Some(rest) = path.strip_prefix("/v1/sagas/") {
            let segments: Result<Vec<String>, Error> = rest.split('/').map(named).collect();
            return SagaResource::parse(&segments?).map(Self::Sagas).ok_or_else(nothing);
        }
        if let Some(name) = path.strip_prefix("/ui/") {
            return UiResource::file(name).map(Self::Ui).ok_or_else(nothing);
        }
        if path.starts_with("/v1/admin/") {
            return Self::of_admin_command(path);
        }
        if path == "/v1/stream" {
            return Ok(Self::Streams(String::new()));
        }
        if let Some(path) = path.strip_prefix("/v1/stream/") {
            return Ok(Self::Stream(String::new(), stream_path(path)?));
        }
        Err(nothing())
    }

    fn of_admin_command(path: &str) -> Result<Self, Error> {
        let segments: Result<Vec<_>, Error> = path.split('/').map(|raw| Ok((raw, named(raw)?))).collect();
        Route::find(&segments?).map(Self::Admin).ok_or_else(nothing)
    }

    /// Parses a path that continues with `rest` after `/v1/trees/`.
    fn of_tree(path: &str, rest: &str) -> Result<Self, Error> {
        let (tree, rest) = rest.split_once('/').ok_or_else(nothing)?;
        let tree = named(tree)?;
        // An empty name would select the default tree of streams.
        if tree.is_empty() {
            return Err(Error::new(ErrorKind::NotFound, "the name of the tree is empty; name a tree"));
        }
        match rest {
            "keys" => Ok(Self::Keys(tree)),
            "delete-where" => Ok(Self::DeleteWhere(tree)),
            "elements" => Ok(Self::Elements(tree, None)),
            "batch" => Ok(Self::Batch(tree)),
            "changes" => Ok(Self::Changes(tree)),
            "trace" => Ok(Self::Trace(tree)),
            "digest" => Ok(Self::Digest(tree)),
            "saturation" => Ok(Self::Saturation(tree)),
            "export" => Ok(Self::Export(tree)),
            "import" => Ok(Self::Import(tree)),
            "streams" => Ok(Self::Streams(tree)),
            _ if rest.starts_with("streams/") => {
                Ok(Self::Stream(tree, stream_path(&rest["streams/".len()..])?))
            }
            _ if rest.starts_with("readers/") => Ok(Self::Reader(tree, named(&rest["readers/".len()..])?)),
            _ if rest.starts_with("elements/") => {
                Ok(Self::Elements(tree, Some(key_of(&rest["elements/".len()..])?)))
            }
            _ => match rest.strip_prefix("keys/") {
                Some(key) => Ok(Self::Key(tree, key_of(key)?)),
                // The name of the tree is valid, so any error means that the path is unknown.
                None => Self::of_admin_command(path).map_err(|_| nothing()),
            },
        }
    }

    /// The tree that it belongs to.
    pub(super) fn tree(&self) -> Option<&str> {
        match self {
            Self::Key(tree, _)
            | Self::Elements(tree, _)
            | Self::Keys(tree)
            | Self::DeleteWhere(tree)
            | Self::Batch(tree)
            | Self::Changes(tree)
            | Self::Reader(tree, _)
            | Self::Trace(tree)
            | Self::Digest(tree)
            | Self::Saturation(tree)
            | Self::Export(tree)
            | Self::Import(tree)
            | Self::Streams(tree)
            | Self::Stream(tree, _) => Some(tree),
            Self::Admin(route) => route.tree(),
            Self::Root | Self::OpenApi | Self::Health | Self::Ready | Self::Metrics | Self::Ui(_) => None,
            Self::CrossTreeBatch | Self::Sagas(_) => None,
        }
    }

    /// Returns the role that a token needs for this resource and method.
    pub(super) fn role(&self, method: &Method) -> Role {
        match self {
            Self::Admin(route) => route.role(admin::declared_method(method)),
            Self::Stream(..) if method == Method::DELETE => Role::Admin,
            Self::Key(..) | Self::Keys(_) | Self::Batch(_) | Self::Stream(..) if !method.is_safe() => {
                Role::Write
            }
            Self::Import(_) | Self::DeleteWhere(_) | Self::CrossTreeBatch | Self::Sagas(_)
                if !method.is_safe() =>
            {
                Role::Write
            }
            _ => Role::Read,
        }
    }

    /// Returns the supported methods, in addition to `OPTIONS`.
    pub(super) fn methods(&self) -> &'static str {
        match self {
            Self::Key(..) | Self::Stream(..) => "GET, HEAD, PUT, POST, DELETE",
            Self::Keys(_) => "GET, HEAD, DELETE",
            Self::Batch(_) => "POST",
            Self::Reader(..) | Self::Import(_) | Self::DeleteWhere(_) | Self::CrossTreeBatch => "POST",
            Self::Sagas(resource) if resource.is_write() => "POST",
            Self::Admin(route) => admin::methods(route),
            _ => "GET, HEAD",
        }
    }
}

fn nothing() -> Error {
    Error::new(ErrorKind::NotFound, "unknown path; GET / lists the endpoints")
}

/// Decodes and validates a key in a path.
fn key_of(encoded: &str) -> Result<Bytes, Error> {
    let key = percent_decode(encoded)?;
    Tree::check_key(&key)?;
    Ok(key.into())
}

/// Decodes a name in a path. Invalid UTF-8 is treated as an unknown path.
fn named(name: &str) -> Result<String, Error> {
    String::from_utf8(percent_decode(name)?).map_err(|_| nothing())
}

/// The path of a stream.
fn stream_path(path: &str) -> Result<String, Error> {
    String::from_utf8(percent_decode(path)?).map_err(|_| invalid("the path of a stream must be valid UTF-8"))
}

/// Decodes percent-encoded bytes; everything else stands for itself.
///
/// # Errors
/// `Invalid` for a percent sign without two hexadecimal digits.
pub(super) fn percent_decode(text: &str) -> Result<Vec<u8>, Error> {
    let Some((_, escapes)) = text.split_once('%') else { return Ok(text.into()) };
    let is_escape =
        |rest: &str| rest.as_bytes().get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
    if !escapes.split('%').all(is_escape) {
        return Err(invalid("a '%' must be followed by two hexadecimal digits; encode a literal '%' as %25"));
    }
    Ok(Cow::from(percent_encoding::percent_decode_str(text)).into_owned())
}

#[cfg(test)]
mod tests {
    use tidewire_core::limits::MAX_KEY_BYTES;

    use super::*;

    fn key(path: &str) -> Vec<u8> {
        match Resource::parse(&format!("/v1/trees/t/keys/{path}")) {
            Ok(Resource::Key(tree, key)) if tree == "t" => key.to_vec(),
            other => panic!("{path}: {other:?}"),
        }
    }

    #[test]
    fn a_key_is_everything_behind_keys_decoded_once() {
        assert_eq!(key("a/b"), b"a/b");
        assert_eq!(key("a%2Fb//c/"), b"a/b//c/");
        assert_eq!(key("%2E%2E/%2e"), b"../.");
        assert_eq!(key("../digest"), b"../digest");
        assert_eq!(key("%2525"), b"%25");
        assert_eq!(key("a+b"), b"a+b");
        assert_eq!(key("%00%ff%F0"), b"\x00\xff\xf0");
        assert_eq!(key("ö"), "ö".as_bytes());
    }

    #[test]
    fn a_percent_sign_without_two_digits_is_invalid() {
        for bad in ["%", "%4", "a%zz", "%%41", "%+1", "%4g"] {
            let error = Resource::parse(&format!("/v1/trees/t/keys/{bad}")).expect_err(bad);
            assert_eq!(error.kind(), ErrorKind::Invalid, "{bad}");
        }
        assert!(Resource::parse("/v1/trees/%zz/keys").is_err());
    }

    #[test]
    fn keys_outside_their_limits_are_refused_after_decoding() {
        let kind = |key: String| Resource::parse(&format!("/v1/trees/t/keys/{key}")).map_err(|e| e.kind());
        assert!(kind("%61".repeat(MAX_KEY_BYTES)).is_ok());
        assert_eq!(kind("%61".repeat(MAX_KEY_BYTES + 1)), Err(ErrorKind::TooLarge));
        assert_eq!(kind(String::new()), Err(ErrorKind::Invalid));
    }

    #[test]
    fn an_admin_path_has_the_methods_and_the_role_of_its_commands() {
        for (path, methods, role, tree) in [
            ("/v1/admin/trees", "GET, HEAD, POST", Role::Admin, None),
            ("/v1/admin/trees/t", "DELETE", Role::Admin, None),
            ("/v1/admin/trees/t/dead-letters/eu/3/17", "GET, HEAD, DELETE", Role::Admin, None),
            ("/v1/admin/trees/a%2Eb/gc", "POST", Role::Admin, Some("a.b")),
            ("/v1/admin/nodes", "GET, HEAD", Role::Admin, None),
            ("/v1/trees/t/verify", "POST", Role::Read, Some("t")),
        ] {
            let resource = Resource::parse(path).expect(path);
            assert_eq!((resource.methods(), resource.tree()), (methods, tree), "{path}");
            for method in [Method::GET, Method::POST, Method::PUT, Method::OPTIONS] {
                assert_eq!(resource.role(&method), role, "{method} {path}");
            }
        }
        let kind = |path| Resource::parse(path).expect_err(path).kind();
        assert_eq!(kind("/v1/admin/sinks/%zz"), ErrorKind::Invalid);
        assert_eq!(kind("/v1/trees/t/%zz"), ErrorKind::NotFound);
    }

    #[test]
    fn other_paths_are_matched_as_they_are() {
        assert_eq!(Resource::parse("/v1/trees/a%2Eb/digest").expect("known"), Resource::Digest("a.b".into()));
        for bad in
            ["", "*", "/v1", "/v1/", "/v1/trees", "/v1/trees/t", "/v1/trees/t/", "/v1/trees/t/key/k", "//"]
        {
            assert_eq!(Resource::parse(bad).expect_err(bad).kind(), ErrorKind::NotFound, "{bad}");
        }
    }
}
