//! [`Machine`]: what the machine says about its cloud identity, and which source of tokens follows from that.
//!
//! The choice sends no request.

use std::path::Path;
use std::sync::Arc;

use hyper::Uri;

use crate::text_file;

/// Looks up an environment variable.
pub(in crate::stores) type Variables = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// The variables through which ECS and EKS announce a workload's identity.
const AWS_VARIABLES: [&str; 6] = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
];
/// The variables through which AKS announces a workload's identity. The first also selects a managed identity.
const AZURE_WORKLOAD_VARIABLES: [&str; 3] =
    ["AZURE_CLIENT_ID", "AZURE_TENANT_ID", "AZURE_FEDERATED_TOKEN_FILE"];
/// The variables that name Google's metadata server, or that Cloud Run and App Engine set.
const GOOGLE_CLOUD_VARIABLES: [&str; 6] = [
    "GCE_METADATA_HOST",
    "GCE_METADATA_ROOT",
    "GCE_METADATA_IP",
    "K_SERVICE",
    "CLOUD_RUN_JOB",
    "GAE_SERVICE",
];
/// The file that `gcloud auth application-default login` writes, relative to the home directory.
const GCLOUD_LOGIN: &str = ".config/gcloud/application_default_credentials.json";

/// A source of tokens for Google Cloud Storage.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum GoogleSource {
    /// The login of `gcloud` if there is one, and otherwise the metadata server.
    LoginOrMetadata,
    /// The file that `GOOGLE_APPLICATION_CREDENTIALS` names.
    File(String),
}

/// The surroundings of this process.
#[derive(Clone)]
pub(in crate::stores) struct Machine {
    pub(in crate::stores) variables: Variables,
    has_gcloud_login: bool,
    is_google_hardware: bool,
}

impl Machine {
    pub(in crate::stores) fn current() -> Self {
        let product = text_file::read(Path::new("/sys/class/dmi/id/product_name")).unwrap_or_default();
        let home = std::env::var_os("HOME");
        Self {
            variables: Arc::new(|name: &str| std::env::var(name).ok()),
            has_gcloud_login: home.is_some_and(|home| Path::new(&home).join(GCLOUD_LOGIN).exists()),
            is_google_hardware: product.starts_with("Google"),
        }
    }

    /// Returns a machine outside of any cloud that has only these variables.
    #[cfg(test)]
    pub(in crate::stores) fn with(variables: &[(&str, &str)]) -> Self {
        let variables: std::collections::BTreeMap<String, String> =
            variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        let variables = Arc::new(move |name: &str| variables.get(name).cloned());
        Self { variables, has_gcloud_login: false, is_google_hardware: false }
    }

    fn variable(&self, name: &str) -> Option<String> {
        (self.variables)(name).filter(|value| !value.is_empty())
    }

    /// Returns those of the variables that are set, as settings of a builder.
    fn settings<Key: std::str::FromStr>(&self, names: &[&str]) -> Vec<(Key, String)> {
        let setting = |name: &&str| Some((name.to_ascii_lowercase().parse().ok()?, self.variable(name)?));
        names.iter().filter_map(setting).collect()
    }

    pub(super) fn aws_settings<Key: std::str::FromStr>(&self) -> Vec<(Key, String)> {
        self.settings(&AWS_VARIABLES)
    }

    pub(super) fn azure_settings<Key: std::str::FromStr>(&self) -> Vec<(Key, String)> {
        self.settings(&[&AZURE_WORKLOAD_VARIABLES[..], &["AZURE_AUTHORITY_HOST"]].concat())
    }

    /// Returns the token service of App Service, Functions or Container Apps, unless another identity takes precedence.
    pub(super) fn azure_identity_endpoint(&self) -> Result<Option<String>, String> {
        let has_workload_identity = AZURE_WORKLOAD_VARIABLES.iter().all(|name| self.variable(name).is_some());
        // Service Fabric sets the variable for a different protocol, on machines that have a metadata service.
        let is_service_fabric = self.variable("IDENTITY_SERVER_THUMBPRINT").is_some();
        let endpoint = self.variable("IDENTITY_ENDPOINT");
        let Some(endpoint) = endpoint.filter(|_| !has_workload_identity && !is_service_fabric) else {
            return Ok(None);
        };
        if !endpoint.parse::<Uri>().is_ok_and(|uri| matches!(uri.scheme_str(), Some("http" | "https"))) {
            return Err("IDENTITY_ENDPOINT is not an http or https URL; correct or remove it".to_owned());
        }
        Ok(Some(endpoint))
    }

    /// Returns the sources for Google, best first.
    ///
    /// Google's own libraries prefer `GOOGLE_APPLICATION_CREDENTIALS`. Here it comes last, because a variable that was set
    /// for another program must not change the identity of a site that already has one.
    pub(super) fn google_sources(&self) -> Vec<GoogleSource> {
        let Some(file) = self.variable("GOOGLE_APPLICATION_CREDENTIALS") else {
            return vec![GoogleSource::LoginOrMetadata];
        };
        let is_google_cloud = self.is_google_hardware
            || GOOGLE_CLOUD_VARIABLES.iter().any(|name| self.variable(name).is_some());
        let own = (self.has_gcloud_login || is_google_cloud).then_some(GoogleSource::LoginOrMetadata);
        own.into_iter().chain([GoogleSource::File(file)]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_own_identity_of_a_machine_takes_precedence_over_the_file_for_google() {
        let (own, file) = (|| GoogleSource::LoginOrMetadata, || GoogleSource::File("/key".to_owned()));
        let variable = ("GOOGLE_APPLICATION_CREDENTIALS", "/key");
        for (machine, expected) in [
            (Machine::with(&[]), vec![own()]),
            (Machine::with(&[(variable.0, "")]), vec![own()]),
            (Machine::with(&[variable]), vec![file()]),
            (Machine::with(&[variable, ("K_SERVICE", "shop")]), vec![own(), file()]),
            (Machine { has_gcloud_login: true, ..Machine::with(&[variable]) }, vec![own(), file()]),
            (Machine { is_google_hardware: true, ..Machine::with(&[variable]) }, vec![own(), file()]),
        ] {
            assert_eq!(machine.google_sources(), expected);
        }
    }

    #[test]
    fn a_workload_identity_takes_precedence_over_the_identity_endpoint_of_azure() {
        let endpoint = ("IDENTITY_ENDPOINT", "http://127.0.0.1:1/msi/token");
        let [client, tenant, file] = AZURE_WORKLOAD_VARIABLES.map(|name| (name, "x"));
        let chosen = |variables: &[(&str, &str)]| Machine::with(variables).azure_identity_endpoint();
        assert_eq!(chosen(&[]), Ok(None));
        assert_eq!(chosen(&[endpoint, client]), Ok(Some(endpoint.1.to_owned())));
        assert_eq!(chosen(&[endpoint, client, tenant, file]), Ok(None));
        assert_eq!(chosen(&[endpoint, ("IDENTITY_SERVER_THUMBPRINT", "x")]), Ok(None));
        assert!(chosen(&[(endpoint.0, "token")]).unwrap_err().contains("IDENTITY_ENDPOINT is not"));
    }
}
