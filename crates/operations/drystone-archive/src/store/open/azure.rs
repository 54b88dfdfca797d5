//! Opens a container of Azure Blob Storage.

use super::credentials::{checked, login_retries, store_retries};
use super::env::{Env, configure, invalid};
use crate::Error;
use crate::http::ServiceConnector;
use object_store::azure::{AzureConfigKey as Key, MicrosoftAzure, MicrosoftAzureBuilder};
use std::collections::BTreeMap;

const CONNECTION_STRING: &str = "AZURE_STORAGE_CONNECTION_STRING";

pub(super) fn open(container: &str, mut env: Env) -> Result<MicrosoftAzure, Error> {
    // The names that Azure's own tools and services use.
    for (theirs, ours) in [
        ("AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT_NAME"),
        ("AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY"),
        ("IDENTITY_ENDPOINT", "AZURE_IDENTITY_ENDPOINT"),
    ] {
        let value = env.get(theirs).map(|variable| variable.trimmed().to_owned());
        env.set_default(ours, theirs.to_owned(), value.unwrap_or_default());
    }
    if env.get("AZURE_STORAGE_ACCOUNT_NAME").is_none() {
        apply_connection_string(&mut env)?;
    }
    env.exact("IDENTITY_HEADER")?;
    let mut settings = Vec::new();
    for (key, variable) in env.known("AZURE_") {
        let value = match key {
            Key::Endpoint | Key::AuthorityHost | Key::MsiEndpoint => variable.endpoint()?,
            Key::AccountName | Key::AuthorityId | Key::ClientId | Key::ObjectId => {
                variable.label()?.to_owned()
            }
            Key::FederatedTokenFile => variable.token_file()?.to_owned(),
            Key::ClientSecret => variable.text()?.to_owned(),
            Key::AccessKey
            | Key::SasKey
            | Key::Token
            | Key::MsiResourceId
            | Key::CredentialType
            | Key::UseAzureCli
            | Key::SkipSignature
            | Key::EncryptionKey => variable.ascii()?.to_owned(),
            // Among these is `AZURE_CONTAINER_NAME`, which is meant for another program.
            _ => continue,
        };
        settings.push((key, variable, value));
    }
    let find = |wanted| settings.iter().find(|(key, ..)| *key == wanted).map(|found| found.1);
    if find(Key::AccountName).is_none() {
        return Err(invalid("AZURE_STORAGE_ACCOUNT_NAME", "is not set"));
    }
    // With half a login, `object_store` would silently take the machine's identity.
    let application = find(Key::ClientSecret).or(find(Key::FederatedTokenFile));
    if let (Some(login), None) = (application, find(Key::ClientId).and(find(Key::AuthorityId))) {
        return Err(login.invalid("requires AZURE_CLIENT_ID and AZURE_TENANT_ID"));
    }
    let given =
        [Key::AccessKey, Key::SasKey, Key::Token, Key::UseAzureCli].into_iter().find_map(find);
    let source = match application.or(given) {
        Some(_) => "the AZURE_* variables",
        None => "AZURE_STORAGE_ACCOUNT_KEY (not set) or a managed identity",
    };
    let builder = MicrosoftAzureBuilder::new()
        .with_container_name(container)
        .with_http_connector(ServiceConnector(env.http("AZURE_")?))
        .with_retry(login_retries());
    configure(&settings, &builder, MicrosoftAzureBuilder::with_config, |builder| {
        let credentials = checked(builder.clone().build()?.credentials(), source);
        builder.with_retry(store_retries()).with_credentials(credentials).build()
    })
}

/// Sets the variables for which `AZURE_STORAGE_CONNECTION_STRING` has a value, unless they are set.
fn apply_connection_string(env: &mut Env) -> Result<(), Error> {
    let Some(variable) = env.get(CONNECTION_STRING) else { return Ok(()) };
    let mut fields = BTreeMap::new();
    for field in variable.ascii()?.split(';').filter(|field| !field.trim().is_empty()) {
        let malformed = || {
            variable.invalid("is not a valid connection string, such as AccountName=a;AccountKey=k")
        };
        let (name, value) = field.split_once('=').ok_or_else(malformed)?;
        fields.insert(name.trim().to_ascii_lowercase(), value.trim().to_owned());
    }
    let field = |name: &str| fields.get(name).map(String::as_str);
    // One with a shared access signature has the account only in its endpoint.
    let in_endpoint = || field("blobendpoint")?.split_once("://")?.1.split('.').next();
    let account = field("accountname").or_else(in_endpoint);
    let account = account.ok_or_else(|| variable.invalid("has no AccountName or BlobEndpoint"))?;
    let scheme = field("defaultendpointsprotocol").unwrap_or("https");
    let suffix = field("endpointsuffix").unwrap_or("core.windows.net");
    let usual_endpoint = format!("{scheme}://{account}.blob.{suffix}");
    for (name, value) in [
        ("AZURE_STORAGE_ACCOUNT_NAME", Some(account)),
        ("AZURE_STORAGE_ENDPOINT", field("blobendpoint").or(Some(&usual_endpoint))),
        ("AZURE_STORAGE_ACCOUNT_KEY", field("accountkey")),
        ("AZURE_STORAGE_SAS_TOKEN", field("sharedaccesssignature")),
    ] {
        env.set_default(name, CONNECTION_STRING.to_owned(), value.unwrap_or_default().to_owned());
    }
    Ok(())
}
