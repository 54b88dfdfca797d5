//! Opens a container of Azure Blob Storage.

use super::credentials::{checked, login_retries, store_retries};
use super::env::{Env, configure, invalid};
use crate::Error;
use object_store::azure::{AzureConfigKey as Key, MicrosoftAzure, MicrosoftAzureBuilder};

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
        return Err(login.invalid("needs AZURE_CLIENT_ID and AZURE_TENANT_ID"));
    }
    let given =
        [Key::AccessKey, Key::SasKey, Key::Token, Key::UseAzureCli].into_iter().find_map(find);
    let source = match application.or(given) {
        Some(_) => "the AZURE_* variables",
        None => "AZURE_STORAGE_ACCOUNT_KEY, which is not set, nor from a managed identity",
    };
    let builder = MicrosoftAzureBuilder::new()
        .with_container_name(container)
        .with_http_connector(env.http("AZURE_")?)
        .with_retry(login_retries());
    configure(&settings, |settings| {
        let set = |builder: MicrosoftAzureBuilder, (key, value)| builder.with_config(key, value);
        let builder = settings.into_iter().fold(builder.clone(), set);
        let credentials = checked(builder.clone().build()?.credentials(), source);
        builder.with_retry(store_retries()).with_credentials(credentials).build()
    })
}
