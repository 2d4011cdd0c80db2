//! The only place that builds `object_store` clients.
//!
//! A client without credentials asks the cloud's metadata service for some. So every client gets static credentials
//! here unless the settings ask for the machine's identity, and every client sends its requests through [`Transport`].
#![expect(clippy::disallowed_types, reason = "this is the one place that builds clients")]

use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, AwsCredential, Checksum};
use object_store::azure::{AzureAccessKey, AzureCredential, MicrosoftAzureBuilder, split_sas};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{ObjectStore, RetryConfig, StaticCredentialProvider};

use super::credentials::{Secrets, service_account_key};
use super::machine::{GoogleSource, Machine};
use super::tokens::{RenewalFailure, TokenKeeper};
use super::transport::Transport;
use crate::stores::config::{CredentialSource, StoreConfig, StoreType};
use crate::stores::validation::BucketUrl;

/// The clients of one store, which share their connections and credentials. They do not retry.
pub(super) struct Clients {
    pub(super) plain: Arc<dyn ObjectStore>,
    /// For S3, a client that adds a checksum to each write. Object Lock requires one, but some servers refuse it.
    pub(super) with_checksum: Option<Arc<dyn ObjectStore>>,
    pub(super) renewal_failure: RenewalFailure,
}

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

/// Reads the credentials and builds the clients.
pub(super) fn build(
    config: &StoreConfig,
    transport: &Transport,
    machine: &Machine,
) -> Result<Clients, String> {
    let parts = ClientParts {
        config,
        url: config.bucket_url()?,
        endpoint: endpoint(config)?,
        transport,
        machine: (config.credentials == Some(CredentialSource::Machine)).then_some(machine),
        renewal_failure: RenewalFailure::default(),
    };
    let (plain, with_checksum) = match config.kind {
        StoreType::Azure => (finish(parts.azure()?.build())?, None),
        StoreType::Gcs => (finish(parts.google()?.build())?, None),
        _ => {
            let builder = parts.amazon()?;
            let with_checksum = builder.clone().with_checksum_algorithm(Checksum::SHA256);
            (finish(builder.build())?, Some(finish(with_checksum.build())?))
        }
    };
    Ok(Clients { plain, with_checksum, renewal_failure: parts.renewal_failure })
}

fn finish(built: object_store::Result<impl ObjectStore>) -> Result<Arc<dyn ObjectStore>, String> {
    Ok(Arc::new(usable(built)?))
}

fn usable<T>(built: object_store::Result<T>) -> Result<T, String> {
    built.map_err(|error| format!("cannot use the store's credentials: {error}"))
}

fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

/// What the builders need. The library offers its token clients only as a part of a whole client, so for a machine's
/// identity each method builds one, and passes its credentials to a [`TokenKeeper`].
struct ClientParts<'a> {
    config: &'a StoreConfig,
    url: BucketUrl<'a>,
    endpoint: String,
    transport: &'a Transport,
    /// Set only if the settings ask for the machine's identity.
    machine: Option<&'a Machine>,
    renewal_failure: RenewalFailure,
}

impl ClientParts<'_> {
    fn amazon(&self) -> Result<AmazonS3Builder, String> {
        let (config, bucket) = (self.config, self.url.bucket);
        let builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(region(config))
            .with_s3_express(express_zone(config, bucket).is_some())
            .with_virtual_hosted_style_request(is_virtual_hosted(config, bucket))
            // TLS protects the body, and hashing 64 MiB would block a thread of the runtime.
            .with_unsigned_payload(self.endpoint.starts_with("https://"))
            .with_disable_bulk_delete(true)
            .with_endpoint(&self.endpoint)
            .with_retry(no_retries())
            .with_http_connector(self.transport.clone());
        let Some(machine) = self.machine else {
            return Ok(
                builder.with_credentials(Arc::new(StaticCredentialProvider::new(aws_credential(config)?)))
            );
        };
        let mut identified = builder.clone();
        for (key, value) in machine.aws_settings() {
            identified = identified.with_config(key, value);
        }
        let source = usable(identified.build())?.credentials().clone();
        Ok(builder.with_credentials(TokenKeeper::shared(vec![source], &self.renewal_failure)))
    }

    fn azure(&self) -> Result<MicrosoftAzureBuilder, String> {
        let builder = MicrosoftAzureBuilder::new()
            .with_account(self.url.account)
            .with_container_name(self.url.bucket)
            .with_endpoint(self.endpoint.clone())
            .with_retry(no_retries())
            .with_http_connector(self.transport.clone());
        let Some(machine) = self.machine else {
            let credential = azure_credential(self.config)?;
            return Ok(builder.with_credentials(Arc::new(StaticCredentialProvider::new(credential))));
        };
        let mut identified = builder.clone();
        for (key, value) in machine.azure_settings() {
            identified = identified.with_config(key, value);
        }
        if let Some(endpoint) = machine.azure_identity_endpoint()? {
            // The library adds `IDENTITY_HEADER` to its requests.
            identified = identified.with_msi_endpoint(endpoint);
        }
        let source = usable(identified.build())?.credentials().clone();
        Ok(builder.with_credentials(TokenKeeper::shared(vec![source], &self.renewal_failure)))
    }

    fn google(&self) -> Result<GoogleCloudStorageBuilder, String> {
        let builder = GoogleCloudStorageBuilder::new()
            .with_bucket_name(self.url.bucket)
            .with_base_url(&self.endpoint)
            .with_retry(no_retries())
            .with_http_connector(self.transport.clone());
        let Some(machine) = self.machine else {
            // The client signs its own tokens with this key, without asking a token service.
            return Ok(builder.with_service_account_key(service_account_key(self.config)?));
        };
        let (mut sources, mut problem) = (Vec::new(), String::new());
        for source in machine.google_sources() {
            let built = match source {
                GoogleSource::LoginOrMetadata => usable(builder.clone().build()),
                GoogleSource::File(path) => {
                    builder.clone().with_application_credentials(&path).build().map_err(|error| {
                        format!(
                            "cannot use {path} ({error}); set GOOGLE_APPLICATION_CREDENTIALS to the JSON key of a \
                             service account"
                        )
                    })
                }
            };
            match built {
                Ok(client) => sources.push(client.credentials().clone()),
                Err(message) => problem = message,
            }
        }
        if sources.is_empty() {
            return Err(problem);
        }
        Ok(builder.with_credentials(TokenKeeper::shared(sources, &self.renewal_failure)))
    }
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
