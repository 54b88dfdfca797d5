//! Buckets as people set them up.

use super::*;
use futures::{StreamExt, TryStreamExt};

const CHECKSUM: &str = "x-amz-checksum-sha256";

#[tokio::test]
async fn uploads_get_checksums_once_the_bucket_demands_them() {
    let demand = "<Error><Code>InvalidRequest</Code><Message>Content-MD5 OR x-amz-checksum- HTTP \
                  header is required</Message></Error>";
    let begun =
        "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>";
    let fixture = Fixture::of(Mock::start(move |request| {
        if request.line.starts_with("POST") {
            Answer::ok(begun)
        } else if request.headers.contains_key(CHECKSUM) {
            Answer::ok("")
        } else {
            Answer::Whole(400, demand.to_owned())
        }
    }));
    let store = fixture.open(S3).unwrap();
    store.put(&"a".into(), "data".into()).await.unwrap();
    store.put(&"b".into(), "data".into()).await.unwrap();
    store.put_multipart(&"c".into()).await.unwrap().put_part("data".into()).await.unwrap();
    assert_eq!(fixture.mock.requests().len(), 5, "only the first one is repeated");
}

#[tokio::test]
async fn other_buckets_get_checksums_only_on_request() {
    assert!(!Fixture::new().put(S3).await.unwrap().headers.contains_key(CHECKSUM));
    for (name, value) in [
        ("AWS_CHECKSUM_ALGORITHM", "sha256"),
        ("AWS_REQUEST_CHECKSUM_CALCULATION", "WHEN_SUPPORTED"),
    ] {
        let request = Fixture::new().set(name, value).put(S3).await.unwrap();
        assert!(request.headers.contains_key(CHECKSUM), "{name}");
    }
}

#[tokio::test]
async fn without_delete_objects_each_object_is_removed_alone() {
    let fixture = Fixture::of(Mock::start(|request| match request.line.starts_with("POST") {
        true => Answer::Whole(405, String::new()),
        false => Answer::ok(""),
    }));
    let store = fixture.open(S3).unwrap();
    for name in ["a", "b"] {
        let removed = store.delete_stream(futures::stream::iter([Ok(name.into())]).boxed());
        assert_eq!(removed.try_collect::<Vec<_>>().await.unwrap().len(), 1);
    }
    let lines: Vec<_> = fixture.mock.requests().into_iter().map(|request| request.line).collect();
    assert_eq!(lines, ["POST /bucket?delete", "DELETE /bucket/a", "DELETE /bucket/b"]);
}

#[tokio::test]
async fn delete_objects_is_tried_again_after_a_failure() {
    let fixture = Fixture::of(Mock::start(|request| match request.line.starts_with("POST") {
        true => Answer::Whole(405, String::new()),
        false => Answer::ok(""),
    }));
    let store = fixture.open(S3).unwrap();
    for _ in 0..20 {
        let removed = store.delete_stream(futures::stream::iter([Ok("a".into())]).boxed());
        assert_eq!(removed.try_collect::<Vec<_>>().await.unwrap().len(), 1);
    }

    let requests = fixture.mock.requests();
    assert_eq!(requests.iter().filter(|request| request.line.starts_with("POST")).count(), 2);
}

#[tokio::test]
async fn a_virtual_hosted_endpoint_must_name_the_bucket() {
    let mut fixture = Fixture::new();
    fixture.set("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "True");
    for endpoint in ["http://127.0.0.1:1", "https://s3.invalid", "https://bucket2.s3.invalid"] {
        let refusal = fixture.set("AWS_ENDPOINT_URL", endpoint).refusal(S3);
        assert_has(refusal, "AWS_ENDPOINT_URL must include the bucket name");
    }
    fixture.set("AWS_ENDPOINT_URL", "https://bucket.s3.invalid").open(S3).unwrap();
    fixture.set("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "false");
    fixture.set("AWS_ENDPOINT_URL", "https://s3.invalid").open(S3).unwrap();
}

#[tokio::test]
async fn the_general_address_of_a_store_does_not_name_a_bucket_of_the_same_name() {
    let mut fixture = Fixture::new();
    fixture.set("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true");
    for (bucket, host, is_named) in [
        ("minio", "minio.example.invalid", false),
        ("minio", "minio:9000", false),
        ("store", "store:9000", false),
        ("127", "127.0.0.1:1", false),
        ("minio", "minio.minio.example.invalid", true),
        ("minio", "minio.s3.invalid", true),
        ("backup.example.invalid", "backup.example.invalid", true),
    ] {
        fixture.set("AWS_ENDPOINT_URL", &format!("https://{host}"));
        let opened = fixture.open(&format!("s3://{bucket}"));
        assert_eq!(opened.is_ok(), is_named, "{bucket} at {host}");
    }
}

#[tokio::test]
async fn an_option_that_is_false_demands_nothing_of_the_bucket_or_the_region() {
    let mut fixture = Fixture::new();
    fixture.set("AWS_S3_EXPRESS", "false").set("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "false");
    fixture.set("AWS_REGION", "zone:place").open("s3://Old_Bucket").unwrap();
    fixture.set("AWS_REGION", "us-east-1").set("AWS_ENDPOINT_URL", "");
    fixture.open("s3://Old_Bucket").unwrap();
}

#[tokio::test]
async fn the_error_for_a_wrong_region_names_the_right_one() {
    let fixture = Fixture::of(Mock::start(|_| Answer::Moved("eu-north-1")));
    assert_has(fixture.put(S3).await.unwrap_err(), "the bucket is in region eu-north-1");
}

#[tokio::test]
async fn a_connection_string_of_azure_gives_account_endpoint_and_login() {
    const NAME: &str = "AZURE_STORAGE_CONNECTION_STRING";
    let mut fixture = Fixture::new();
    let url = fixture.mock.url.clone();
    fixture.set(NAME, &format!("AccountName=other;AccountKey=SECRETA=;BlobEndpoint={url}/other;"));
    assert_has(&fixture.put(AZURE).await.unwrap().headers["authorization"], "SharedKey account:");

    fixture.without_keys().set("AZURE_STORAGE_ACCOUNT_NAME", "").set("AZURE_STORAGE_ENDPOINT", "");
    let request = fixture.put(AZURE).await.unwrap();
    assert_eq!(request.line, "PUT /other/bucket/object");
    assert_has(&request.headers["authorization"], "SharedKey other:");
    fixture.set(NAME, &format!("BlobEndpoint={url};SharedAccessSignature=sv=1&sig=x"));
    assert_has(fixture.put(AZURE).await.unwrap().line, "sv=1&sig=x");
    for bad in ["SECRET", "AccountKey=SECRETA=", "AccountName=a b"] {
        assert_has(fixture.set(NAME, bad).refusal(AZURE), NAME);
    }
}
