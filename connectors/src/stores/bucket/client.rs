//! The only place that builds `object_store` clients.
//!
//! A client without credentials asks the cloud's metadata service for some. So every client gets static credentials
//! here unless the settings ask for the machine's identity, and every client sends its requests through [`Transport`].
#![expect(clippy::disallowed_types, reason = "this is the one place that builds clients")]

use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, AwsCredential};
use object_store::azure::{AzureAccessKey, AzureCredential, MicrosoftAzureBuilder, split_sas};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{ObjectStore, RetryConfig, StaticCredentialProvider};

use super::credentials::{Secrets, service_account_key};
use super::transport::Transport;
use crate::stores::config::{CredentialSource, StoreConfig, StoreType};
use crate::stores::validation::BucketUrl;

/// The variables through which ECS and EKS announce a workload's identity.
const AWS_IDENTITY_VARIABLES: [&str; 6] = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
];
/// The variables through which AKS announces a workload's identity, or which select a managed identity.
const AZURE_IDENTITY_VARIABLES: [&str; 4] =
    ["AZURE_CLIENT_ID", "AZURE_TENANT_ID", "AZURE_FEDERATED_TOKEN_FILE", "AZURE_AUTHORITY_HOST"];

/// Returns the URL of the server that holds the bucket.
pub(super) fn endpoint(config: &StoreConfig) -> Result<String, String> {
    let BucketUrl { account, bucket, .. } = config.bucket_url()?;
    let region = region(config);
    Ok(match (&config.endpoint, config.kind, express_zone(config, bucket)) {
        (Some(endpoint), ..) => endpoint.trim_end_matches('/').to_owned(),
        (None, StoreType::Azure, _) => format!("https://{account}.blob.core.windows.net"),
        (None, StoreType::Gcs, _) => "https://storage.googleapis.com".to_owned(),
        (None, _, Some(zone)) => format!("https://{bucket}.s3express-{zone}.{region}.amazonaws.com"),
        _ if is_virtual_hosted(config, bucket) => format!("https://{bucket}.s3.{region}.amazonaws.com"),
        _ => format!("https://s3.{region}.amazonaws.com"),
    })
}

fn region(config: &StoreConfig) -> &str {
    config.region.as_deref().unwrap_or("us-east-1")
}

/// Returns the zone of an S3 Express bucket, whose name has the form `NAME--ZONE--x-s3`.
fn express_zone<'a>(config: &StoreConfig, bucket: &'a str) -> Option<&'a str> {
    let (_, zone) = bucket.strip_suffix("--x-s3")?.rsplit_once("--")?;
    config.endpoint.is_none().then_some(zone)
}

/// Amazon's certificates do not cover bucket names with dots, so those go into the path, as on other servers.
fn is_virtual_hosted(config: &StoreConfig, bucket: &str) -> bool {
    config.endpoint.is_none() && !bucket.contains('.')
}

/// Reads the credentials and builds a client, which does not retry.
pub(super) fn build(config: &StoreConfig, transport: &Transport) -> Result<Arc<dyn ObjectStore>, String> {
    let BucketUrl { account, bucket, .. } = config.bucket_url()?;
    let (endpoint, transport) = (endpoint(config)?, transport.clone());
    let retry = RetryConfig { max_retries: 0, ..RetryConfig::default() };
    let uses_identity = config.credentials == Some(CredentialSource::Machine);
    let unusable = |error: object_store::Error| format!("cannot use the store's credentials: {error}");
    Ok(match config.kind {
        StoreType::Azure => {
            let mut builder = MicrosoftAzureBuilder::new().with_account(account).with_container_name(bucket);
            if uses_identity {
                for (key, value) in identity_settings(&AZURE_IDENTITY_VARIABLES) {
                    builder = builder.with_config(key, value);
                }
            } else {
                builder = builder
                    .with_credentials(Arc::new(StaticCredentialProvider::new(azure_credential(config)?)));
            }
            let builder = builder.with_endpoint(endpoint).with_retry(retry).with_http_connector(transport);
            Arc::new(builder.build().map_err(unusable)?)
        }
        StoreType::Gcs => {
            let mut builder = GoogleCloudStorageBuilder::new().with_bucket_name(bucket);
            if !uses_identity {
                // The client signs its own tokens with this key, without asking a token service.
                builder = builder.with_service_account_key(service_account_key(config)?);
            }
            let builder = builder.with_base_url(&endpoint).with_retry(retry).with_http_connector(transport);
            Arc::new(builder.build().map_err(unusable)?)
        }
        _ => {
            let mut builder = AmazonS3Builder::new()
                .with_bucket_name(bucket)
                .with_region(region(config))
                .with_s3_express(express_zone(config, bucket).is_some())
                .with_virtual_hosted_style_request(is_virtual_hosted(config, bucket))
                // TLS protects the body, and hashing 64 MiB would block a thread of the runtime.
                .with_unsigned_payload(endpoint.starts_with("https://"))
                .with_disable_bulk_delete(true);
            if uses_identity {
                for (key, value) in identity_settings(&AWS_IDENTITY_VARIABLES) {
                    builder = builder.with_config(key, value);
                }
            } else {
                builder = builder
                    .with_credentials(Arc::new(StaticCredentialProvider::new(aws_credential(config)?)));
            }
            let builder = builder.with_endpoint(endpoint).with_retry(retry).with_http_connector(transport);
            Arc::new(builder.build().map_err(unusable)?)
        }
    })
}

/// Returns those of the environment variables that are set, as settings of a builder.
fn identity_settings<Key: std::str::FromStr>(variables: &[&str]) -> Vec<(Key, String)> {
    let setting = |name: &&str| Some((name.to_ascii_lowercase().parse().ok()?, std::env::var(name).ok()?));
    variables.iter().filter_map(setting).collect()
}

fn aws_credential(config: &StoreConfig) -> Result<AwsCredential, String> {
    let secrets = Secrets::read(config)?;
    Ok(AwsCredential {
        key_id: secrets.require("AWS_ACCESS_KEY_ID")?,
        secret_key: secrets.require("AWS_SECRET_ACCESS_KEY")?,
        token: secrets.get("AWS_SESSION_TOKEN")?,
    })
}

fn azure_credential(config: &StoreConfig) -> Result<AzureCredential, String> {
    let secrets = Secrets::read(config)?;
    match (secrets.get("AZURE_STORAGE_KEY")?, secrets.get("AZURE_STORAGE_SAS_TOKEN")?) {
        (Some(key), None) => AzureAccessKey::try_new(&key).map(AzureCredential::AccessKey).map_err(|_| {
            format!("AZURE_STORAGE_KEY in {secrets} is not base64; copy the account's access key")
        }),
        (None, Some(token)) => split_sas(&token)
            .map(AzureCredential::SASToken)
            .map_err(|_| format!("AZURE_STORAGE_SAS_TOKEN in {secrets} must have the form sv=...&sig=...")),
        _ => Err(format!("{secrets} must set exactly one of AZURE_STORAGE_KEY and AZURE_STORAGE_SAS_TOKEN")),
    }
}
