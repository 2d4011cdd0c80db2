//! The descriptions of the keys of `[stores.NAME]`. The connectors crate parses and validates them.

/// Each key of the built-in types of store, with its description for `config example`.
pub(crate) const STORE_KEYS: [(&str, &str); 13] = [
    ("type", "Required: \"s3\", \"azure\", \"gcs\", \"postgres\" or \"dir\". See docs/operate/stores.md."),
    (
        "url",
        "s3://BUCKET/PREFIX, azure://ACCOUNT/CONTAINER/PREFIX, gs://BUCKET/PREFIX or postgres://USER@HOST/DATABASE.",
    ),
    (
        "endpoint",
        "For buckets: the URL of a compatible server, such as MinIO. Default: the cloud provider's.",
    ),
    ("region", "For s3: the region of the bucket."),
    ("credentials", "Required for buckets: \"file\", \"environment\", or the identity of the machine."),
    ("credentials_file", "For credentials = \"file\": the file that contains them."),
    ("proxy", "For buckets: the URL of an HTTP proxy, or \"environment\" for HTTPS_PROXY. Default: none."),
    (
        "ca_file",
        "A PEM file with the CA certificates for verifying the server. Default: system and public CAs.",
    ),
    ("password_file", "For postgres: the file that contains the password."),
    ("table", "For postgres: the table that holds the objects."),
    ("allow_fsync_off", "For postgres: trust a server with fsync = off, such as Neon. Default: false."),
    ("path", "Required for dir: the directory, which only the processes of one machine may share."),
    ("timeout", "The time limit for a small request. Larger ones get more time. Default: \"10s\"."),
];
