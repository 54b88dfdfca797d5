//! URLs and variables are checked when the archive is opened.

use super::*;

#[tokio::test]
async fn a_bad_variable_is_refused_by_name() {
    let long = "x".repeat(30_000);
    let urls = [
        "127.0.0.1:9000",
        "localhost:9000",
        "minio",
        "ftp://host",
        "http://",
        "http://a b",
        "http://a\nb",
        "http://a{b}",
        "http://host:99999",
        "http://user:SECRET@host",
        "http://host?a",
        "http://host#a",
        &format!("http://host/{}", &long[..2000]),
    ];
    let headers = ["a\nb", "a\0", "\u{201c}a\u{201d}", "\u{fffd}", &long];
    let proxies = ["socks5://host:1", "http://user:SECRET@", "a b"];
    for (url, name, values) in [
        (S3, "AWS_ENDPOINT_URL", &urls[..]),
        (S3, "AWS_ENDPOINT_URL_S3", &urls),
        (GCS, "GOOGLE_BASE_URL", &urls),
        (AZURE, "AZURE_STORAGE_ENDPOINT", &urls),
        (AZURE, "AZURE_AUTHORITY_HOST", &urls),
        (AZURE, "AZURE_MSI_ENDPOINT", &urls),
        (S3, "AWS_ACCESS_KEY_ID", &headers),
        (S3, "AWS_SESSION_TOKEN", &headers),
        (S3, "AWS_REGION", &headers),
        (S3, "AWS_DEFAULT_REGION", &headers),
        (S3, "AWS_SSE_KMS_KEY_ID", &headers),
        (GCS, "GOOGLE_BEARER_TOKEN", &headers),
        (AZURE, "AZURE_STORAGE_TOKEN", &headers),
        (AZURE, "AZURE_STORAGE_ACCOUNT_NAME", &headers),
        (AZURE, "AZURE_TENANT_ID", &["a b", "a/b"]),
        (AZURE, "AZURE_STORAGE_ACCOUNT_KEY", &["not base64"]),
        (AZURE, "AZURE_STORAGE_ACCOUNT_NAME", &[""]),
        (AZURE, "AZURE_CLIENT_SECRET", &["without a client"]),
        (AZURE, "IDENTITY_HEADER", &["a\n", "\n"]),
        (GCS, "GCE_METADATA_HOST", &["", "host\n", "a b", "a/b c"]),
        (GCS, "GOOGLE_APPLICATION_CREDENTIALS", &["/no/such/file", "/dev/null"]),
        (GCS, "GOOGLE_SERVICE_ACCOUNT_KEY", &["{", "{}", r#"{"gcs_base_url":"host:1"}"#]),
        (S3, "AWS_SECRET_ACCESS_KEY", &["", "a\nb"]),
        (S3, "AWS_UNSIGNED_PAYLOAD", &["perhaps"]),
        (S3, "AWS_SERVER_SIDE_ENCRYPTION", &["rot13"]),
        (S3, "AWS_READ_TIMEOUT", &["5", "0s", "1000years"]),
        (S3, "AWS_CA_BUNDLE", &["/no/such/file", "/dev/null"]),
        (S3, "AWS_PROFILE", &["unknown"]),
        (S3, "AWS_CONFIG_FILE", &["/no/such/file", "/dev/zero"]),
        (GCS, "SSL_CERT_FILE", &["/no/such/file"]),
        (S3, "HTTPS_PROXY", &proxies),
        (AZURE, "http_proxy", &proxies),
    ] {
        for value in values {
            assert_has(Fixture::new().set(name, value).refusal(url), &format!(": {name} "));
        }
    }
    for name in ["AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_CONTAINER_CREDENTIALS_FULL_URI"] {
        assert_has(Fixture::new().without_keys().set(name, "host:1").refusal(S3), name);
    }
    for region in ["us east", "a/b", "a:b", "a.xn--a"] {
        let refusal =
            Fixture::new().set("AWS_ENDPOINT_URL", "").set("AWS_REGION", region).refusal(S3);
        assert_has(refusal, "AWS_REGION can contain only letters");
    }
}

#[tokio::test]
async fn no_character_of_an_accepted_value_causes_a_panic() {
    let mut fixture = Fixture::new();
    let printable: String = (' '..='~').collect();
    let printable = format!("a{printable}");
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN", "AWS_REGION", "GOOGLE_BEARER_TOKEN"] {
        fixture.set(name, &printable);
    }
    fixture.set("AZURE_STORAGE_TOKEN", &printable).set("AWS_DEFAULT_CONTENT_TYPE", "a\nb");
    for url in [S3, GCS, AZURE] {
        assert_has(&fixture.put(url).await.unwrap().headers["authorization"], &printable);
    }
}

#[tokio::test]
async fn space_around_a_value_is_ignored() {
    let mut fixture = Fixture::new();
    fixture.set("AWS_REGION", "north").set("AWS_SESSION_TOKEN", "token");
    for value in fixture.variables.values_mut() {
        *value = format!("\u{feff} {value}\r\n");
    }
    let request = fixture.put(S3).await.unwrap();
    assert_eq!(request.line, "PUT /bucket/object");
    assert_has(&request.headers["authorization"], "Credential=id/");
    assert_has(&request.headers["authorization"], "/north/s3/");
    assert_eq!(request.headers["x-amz-security-token"], "token");
    assert_eq!(fixture.put(GCS).await.unwrap().headers["authorization"], "Bearer SECRET");
    assert_has(&fixture.put(AZURE).await.unwrap().headers["authorization"], "SharedKey account:");
}

#[tokio::test]
async fn only_the_url_names_the_bucket() {
    let mut fixture = Fixture::new();
    for name in ["AWS_BUCKET", "AWS_BUCKET_NAME", "GOOGLE_BUCKET", "AZURE_CONTAINER_NAME"] {
        fixture.set(name, "elsewhere");
    }
    for url in [S3, GCS, AZURE, "s3://user:ignored@bucket"] {
        assert_eq!(fixture.put(url).await.unwrap().line, "PUT /bucket/object");
        assert!(!format!("{:?}", fixture.open(url)).contains("SECRET"));
    }
}

#[tokio::test]
async fn options_of_s3_are_passed_on() {
    let mut fixture = Fixture::new();
    fixture.set("AWS_SERVER_SIDE_ENCRYPTION", "aws:kms").set("AWS_SSE_KMS_KEY_ID", "key");
    let endpoint = format!("{}/of/bucket", fixture.mock.url);
    fixture.set("AWS_ENDPOINT_URL", &endpoint);
    let request = fixture.set("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true").put(S3).await.unwrap();
    assert_eq!(request.line, "PUT /of/bucket/object");
    assert_eq!(request.headers["x-amz-server-side-encryption-aws-kms-key-id"], "key");
}

#[tokio::test]
async fn a_bad_url_is_refused_with_its_fault() {
    let mut fixture = Fixture::new();
    fixture.without_keys();
    for (url, reason) in [
        ("s3:bucket", "the bucket name is missing"),
        ("s3://minio:9000/bucket", "must not have a port"),
        ("s3://id:SECRET@bucket", "must not have a user"),
        ("az://container@account/prefix", "must not have a user"),
        ("s3://a{b}/prefix", "a bucket name can contain only"),
        ("gs://../prefix", "a bucket name can contain only"),
        ("s3://[::1]/prefix", "a bucket name can contain only"),
        ("s3://bucket/a//b", "empty path segment"),
        (&format!("s3://bucket/{}", "x".repeat(70_000)), "its prefix is longer"),
        ("file:///no/such/dir", "No such file or directory"),
        ("file:///dev/null", "not a directory"),
    ] {
        assert_has(fixture.refusal(url), reason);
    }
}
