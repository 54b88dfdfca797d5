//! Opens a bucket of S3, or of a store with its API.

mod adaptive;
mod metadata;
mod profile;

use super::credentials::{checked, login_retries, store_retries};
use super::env::{Env, Variable, configure, http_url, invalid, is_label};
use crate::Error;
use crate::http::{Http, ServiceConnector};
use adaptive::Adaptive;
use metadata::{Container, Instance, Token};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};
use url::Url;

const KEYS: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
const WEB_IDENTITY: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const CONTAINER: [&str; 2] =
    ["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"];
const ENDPOINTS: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
/// What the general addresses of stores often begin with.
const STORE_LABELS: [&str; 6] = ["s3", "minio", "rgw", "ceph", "garage", "seaweedfs"];
const REGIONS: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];

pub(super) fn open(bucket: &str, mut env: Env) -> Result<Adaptive, Error> {
    profile::apply(&mut env)?;
    let http = env.http("AWS_")?;
    let (login, source) = login(&env, &http)?;
    let login = login.with_bucket_name(bucket).with_retry(login_retries()).build()?;
    let builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_http_connector(ServiceConnector(http))
        .with_retry(store_retries())
        .with_credentials(checked(login.credentials(), source));
    let checksums = env.get("AWS_REQUEST_CHECKSUM_CALCULATION").map(Variable::trimmed);
    let wants_checksums = checksums.is_some_and(|when| when.eq_ignore_ascii_case("when_supported"));
    configure(&settings(bucket, &env)?, &builder, AmazonS3Builder::with_config, |usual| {
        let mut fallback = usual.clone().with_disable_bulk_delete(true);
        if usual.get_config_value(&Key::Checksum).is_none() {
            fallback = fallback.with_checksum_algorithm(Checksum::SHA256);
        }
        Ok(Adaptive::new(usual.build()?, fallback.build()?, wants_checksums))
    })
}

/// Whether a variable is true, as `object_store` reads it.
fn is_on(variable: &Variable) -> bool {
    ["1", "true", "on", "yes", "y"].iter().any(|on| variable.trimmed().eq_ignore_ascii_case(on))
}

/// With virtual-hosted requests, `object_store` takes the endpoint for the bucket's own address. A store
/// that gets such a request at its general address takes the prefix for the name of the bucket.
fn check_names_bucket(endpoint: &Variable, bucket: &str) -> Result<(), Error> {
    let url = Url::parse(&endpoint.endpoint()?).map_err(|_| endpoint.invalid("is not a URL"))?;
    let is_in_host =
        url.domain().is_some_and(|host| is_host_of(&bucket.to_ascii_lowercase(), host));
    if is_in_host || url.path().ends_with(&format!("/{bucket}")) {
        return Ok(());
    }
    Err(endpoint.invalid(format!(
        "must include the bucket name when AWS_VIRTUAL_HOSTED_STYLE_REQUEST is set; put \
         \"{bucket}.\" before the host name, or unset AWS_VIRTUAL_HOSTED_STYLE_REQUEST"
    )))
}

/// Whether `host` is the bucket's name before the host of a store, or a domain that is named like the
/// bucket. The text cannot prove it, but `minio.example.com` is far more likely a store than a bucket.
fn is_host_of(bucket: &str, host: &str) -> bool {
    if host == bucket {
        return bucket.contains('.');
    }
    let Some(store) = host.strip_prefix(&format!("{bucket}.")) else { return false };
    !STORE_LABELS.contains(&bucket) || store.split('.').any(|label| STORE_LABELS.contains(&label))
}

/// Everything but the credentials.
fn settings<'a>(bucket: &str, env: &'a Env) -> Result<Vec<(Key, &'a Variable, String)>, Error> {
    let mut settings = Vec::new();
    let endpoint = env.first(&ENDPOINTS);
    if let Some(endpoint) = endpoint {
        settings.push((Key::Endpoint, endpoint, endpoint.endpoint()?));
    }
    let is_express = env.get("AWS_S3_EXPRESS").is_some_and(is_on);
    let is_amazon = endpoint.is_none() || is_express;
    if let Some(region) = env.first(&REGIONS) {
        // Only Amazon has the region in host names. Ceph's may have a colon.
        let name = if is_amazon { region.label()? } else { region.ascii()? };
        settings.push((Key::Region, region, name.to_owned()));
    }
    for (key, variable) in env.known("AWS_") {
        if let Some(endpoint) = endpoint
            && key == Key::VirtualHostedStyleRequest
            && is_on(variable)
        {
            check_names_bucket(endpoint, bucket)?;
        }
        match key {
            Key::VirtualHostedStyleRequest | Key::S3Express
                if is_amazon && is_on(variable) && !is_label(bucket) =>
            {
                return Err(variable.invalid("requires a bucket name that is valid in a host name"));
            }
            Key::VirtualHostedStyleRequest
            | Key::S3Express
            | Key::UnsignedPayload
            | Key::Checksum
            | Key::ConditionalPut
            | Key::SkipSignature
            | Key::DisableTagging
            | Key::DisableBulkDelete
            | Key::RequestPayer
            | Key::Encryption(_) => settings.push((key, variable, variable.ascii()?.to_owned())),
            // Among these is `AWS_BUCKET`, which is meant for another program.
            _ => {}
        }
    }
    Ok(settings)
}

/// A builder that has only the credentials, and where they come from. The order is that of AWS's SDKs.
fn login(env: &Env, http: &Http) -> Result<(AmazonS3Builder, &'static str), Error> {
    let builder = AmazonS3Builder::new().with_http_connector(ServiceConnector(http.clone()));
    if env.first(&KEYS).is_some() {
        Ok((access_key(env, builder)?, "the access key"))
    } else if let Some(token_file) = env.get(WEB_IDENTITY) {
        Ok((web_identity(env, builder, token_file)?, "the web identity"))
    } else if let Some(url) = container_url(env)? {
        let token = match env.get("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") {
            Some(file) => Some(Token::File(file.token_file()?.into())),
            None => {
                let token = env.get("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(Variable::ascii);
                token.transpose()?.map(|token| Token::Text(token.to_owned()))
            }
        };
        // `object_store` uses a full URL only together with a token file. `Container` sets the token.
        let builder = builder
            .with_config(Key::ContainerCredentialsFullUri, url)
            .with_config(Key::ContainerAuthorizationTokenFile, "/dev/null")
            .with_http_connector(ServiceConnector(Container { http: http.clone(), token }));
        Ok((builder, "the container's role"))
    } else {
        let source = "AWS_ACCESS_KEY_ID (not set), an AWS profile (not set) or an instance role";
        let builder = builder.with_http_connector(ServiceConnector(Instance(http.clone())));
        Ok((instance(env, builder)?, source))
    }
}

fn access_key(env: &Env, builder: AmazonS3Builder) -> Result<AmazonS3Builder, Error> {
    let half = || "is not set; an access key requires both an ID and a secret";
    let [id, secret] = KEYS.map(|name| env.get(name).ok_or_else(|| invalid(name, half())));
    let builder = builder.with_access_key_id(id?.ascii()?).with_secret_access_key(secret?.text()?);
    Ok(match env.first(&["AWS_SESSION_TOKEN", "AWS_TOKEN"]) {
        Some(token) => builder.with_token(token.ascii()?),
        None => builder,
    })
}

fn web_identity(
    env: &Env,
    mut builder: AmazonS3Builder,
    token_file: &Variable,
) -> Result<AmazonS3Builder, Error> {
    let short = |variable: &Variable| match variable.ascii()? {
        text if text.len() > 512 => Err(variable.invalid("is longer than 512 bytes")),
        text => Ok(text.to_owned()),
    };
    let role =
        env.get("AWS_ROLE_ARN").ok_or_else(|| token_file.invalid("requires AWS_ROLE_ARN"))?;
    if let Some(name) = env.get("AWS_ROLE_SESSION_NAME") {
        builder = builder.with_config(Key::RoleSessionName, short(name)?);
    }
    // Not `AWS_ENDPOINT_URL`: it may be an address of S3 alone.
    if let Some(endpoint) = env.get("AWS_ENDPOINT_URL_STS") {
        builder = builder.with_config(Key::StsEndpoint, endpoint.endpoint()?);
    } else if let Some(region) = env.first(&REGIONS) {
        builder = builder.with_region(region.label()?);
    }
    Ok(builder
        .with_config(Key::WebIdentityTokenFile, token_file.token_file()?)
        .with_config(Key::RoleArn, short(role)?))
}

fn container_url(env: &Env) -> Result<Option<String>, Error> {
    let [relative, full] = CONTAINER.map(|name| env.get(name));
    let Some(relative) = relative else { return full.map(Variable::url).transpose() };
    let path = Some(relative.ascii()?).filter(|path| path.starts_with('/'));
    let url = path.and_then(|path| http_url(&format!("http://169.254.170.2{path}")));
    url.map(Some).ok_or_else(|| relative.invalid("is not a valid path, such as /v2/credentials/id"))
}

fn instance(env: &Env, mut builder: AmazonS3Builder) -> Result<AmazonS3Builder, Error> {
    let is_true = |name| env.get(name).is_some_and(|it| it.trimmed().eq_ignore_ascii_case("true"));
    if is_true("AWS_EC2_METADATA_DISABLED") && !is_true("AWS_SKIP_SIGNATURE") {
        let reason =
            "are not set, and AWS_EC2_METADATA_DISABLED prevents the use of an instance role";
        return Err(invalid("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", reason));
    }
    let mode = env.get("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE").map(Variable::trimmed);
    if let Some(url) = env.first(&["AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_METADATA_ENDPOINT"]) {
        builder = builder.with_metadata_endpoint(url.endpoint()?);
    } else if mode.is_some_and(|mode| mode.eq_ignore_ascii_case("IPv6")) {
        builder = builder.with_metadata_endpoint("http://[fd00:ec2::254]");
    }
    Ok(builder)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds nothing that could send a request.
    fn configured(variables: &[(&str, &str)], key: Key) -> Option<String> {
        let env = Env::new(variables.iter().map(|&(name, value)| (name.into(), value.into())));
        login(&env, &env.http("AWS_").unwrap()).unwrap().0.get_config_value(&key)
    }

    #[test]
    fn metadata_services_have_the_addresses_that_aws_documents() {
        assert_eq!(configured(&[], Key::MetadataEndpoint), None, "the default of object_store");
        let mode = [("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "IPv6")];
        assert_eq!(configured(&mode, Key::MetadataEndpoint).unwrap(), "http://[fd00:ec2::254]");
        let task = [(CONTAINER[0], "/v2/credentials/id\n"), (CONTAINER[1], "http://other")];
        let url = configured(&task, Key::ContainerCredentialsFullUri).unwrap();
        assert_eq!(url, "http://169.254.170.2/v2/credentials/id");
    }
}
