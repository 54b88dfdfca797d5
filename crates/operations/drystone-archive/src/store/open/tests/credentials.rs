//! Where credentials come from.

use super::*;

const ROLE: &str = r#"{"AccessKeyId":"role-id","SecretAccessKey":"s","Token":"role-token",
    "Expiration":"2999-01-01T00:00:00Z"}"#;
const ASSUMED: &str = "<R><AssumeRoleWithWebIdentityResult><Credentials>\
    <AccessKeyId>role-id</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
    <SessionToken>role-token</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>\
    </Credentials></AssumeRoleWithWebIdentityResult></R>";
const BEARER: &str = r#"{"access_token":"role-token","expires_in":9999,"expires_on":"9999999999"}"#;

/// All services that issue credentials. `change` is applied to their answers.
fn services(change: impl Fn(&str) -> String + Send + Sync + 'static) -> Fixture {
    let mut fixture = Fixture::of(Mock::start(move |request| {
        Answer::ok(&change(match request.line.split('?').next().unwrap() {
            "PUT /latest/api/token" => "session\n",
            "GET /latest/meta-data/iam/security-credentials/" => "name\n",
            "GET /latest/meta-data/iam/security-credentials/name" | "GET /container" => ROLE,
            "POST /sts" => ASSUMED,
            "POST /login/tenant/oauth2/v2.0/token" | "GET /identity" => BEARER,
            _ => "",
        }))
    }));
    fixture.without_keys();
    fixture
}

/// Returns the last request for the credentials.
async fn put_with_role(fixture: &Fixture) -> Request {
    let request = fixture.put(S3).await.unwrap();
    assert_has(&request.headers["authorization"], "Credential=role-id/");
    assert_eq!(request.headers["x-amz-security-token"], "role-token");
    fixture.mock.requests().into_iter().nth_back(1).unwrap()
}

#[tokio::test]
async fn an_instance_has_its_role() {
    let mut fixture = services(str::to_owned);
    assert_eq!(put_with_role(&fixture).await.headers["x-aws-ec2-metadata-token"], "session");
    let refusal = fixture.set("AWS_EC2_METADATA_DISABLED", "true").refusal(S3);
    assert_has(refusal, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not set");
}

#[tokio::test]
async fn a_container_has_its_role_with_any_kind_of_token() {
    let mut fixture = services(str::to_owned);
    let url = format!("{}/container", fixture.mock.url);
    let request = put_with_role(fixture.set("AWS_CONTAINER_CREDENTIALS_FULL_URI", &url)).await;
    assert_eq!((&*request.line, request.headers.get("authorization")), ("GET /container", None));
    fixture.set("AWS_CONTAINER_AUTHORIZATION_TOKEN", "Basic text");
    assert_eq!(put_with_role(&fixture).await.headers["authorization"], "Basic text");
    fixture.file("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "file\n");
    assert_eq!(put_with_role(&fixture).await.headers["authorization"], "file");

    let store = fixture.open(S3).unwrap();
    fixture.file("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "two\nlines");
    let error = store.put(&"a".into(), "".into()).await.unwrap_err();
    assert_has(error, "the token contains characters that are not allowed");
}

#[tokio::test]
async fn a_web_identity_needs_its_token_and_a_role() {
    let mut fixture = services(str::to_owned);
    fixture.file("AWS_WEB_IDENTITY_TOKEN_FILE", "");
    assert_has(fixture.refusal(S3), "AWS_WEB_IDENTITY_TOKEN_FILE requires AWS_ROLE_ARN");
    assert_has(
        fixture.set("AWS_ROLE_ARN", "arn").refusal(S3),
        "which does not contain a valid token",
    );
    let request = put_with_role(fixture.file("AWS_WEB_IDENTITY_TOKEN_FILE", "jwt")).await;
    assert_has(&request.line, "&RoleArn=arn&");
    assert_has(&request.line, "&WebIdentityToken=jwt");
}

#[tokio::test]
async fn a_strange_answer_of_a_service_is_an_error() {
    let unsendable = "the credentials contain characters that are not allowed";
    for (url, from, to, expected) in [
        (S3, "session", "<html>\n</html>", "the response is not a valid token"),
        (S3, "name", "<html> </html>", "the response is not a valid role"),
        (S3, "role-id", "a\\nb", unsendable),
        (S3, "role-token", "a\\nb", unsendable),
        (AZURE, "role-token", "a\\nb", unsendable),
    ] {
        let error = services(move |answer| answer.replace(from, to)).put(url).await.unwrap_err();
        assert_has(&error, "cannot get credentials from A");
        assert_has(&error, expected);
    }
}

#[tokio::test]
async fn profiles_are_read_from_the_home_directory() {
    let mut fixture = Fixture::new();
    let home = fixture.folder.path().to_owned();
    let url = fixture.mock.url.clone();
    let config = format!(
        "# comment\n[default]\nregion=home\n[profile  b] ; comment\nregion = north # comment\n\
         aws_access_key_id = overridden\nservices = local\n\
         [services local]\ns3 =\n  endpoint_url = {url}/service\nec2 =\n  endpoint_url = other\n"
    );
    let credentials = "\u{feff}[default]\r\naws_access_key_id=first\r\naws_secret_access_key=s\r\n\
        [b]\r\n  AWS_ACCESS_KEY_ID = second\r\n  aws_secret_access_key = s\r\n\
        aws_session_token = a#b==";
    std::fs::create_dir(home.join(".aws")).unwrap();
    std::fs::write(home.join(".aws/config"), config).unwrap();
    std::fs::write(home.join(".aws/credentials"), credentials).unwrap();
    let signed = async |fixture: &Fixture| {
        let request = fixture.put(S3).await.unwrap();
        let scope: Vec<_> = request.headers["authorization"].split(['=', '/']).collect();
        format!("{} {}", scope[1], scope[3])
    };

    fixture.set("HOME", home.to_str().unwrap());
    assert_eq!(signed(&fixture).await, "id us-east-1");
    assert_eq!(signed(fixture.set("AWS_PROFILE", "b")).await, "id north");
    assert_eq!(signed(fixture.without_keys()).await, "second north");
    assert_eq!(signed(fixture.set("AWS_PROFILE", "")).await, "first home");
    assert_eq!(signed(fixture.set("AWS_DEFAULT_REGION", "south")).await, "first south");
    let request = fixture.set("AWS_PROFILE", "b").put(S3).await.unwrap();
    assert_eq!(request.headers["x-amz-security-token"], "a#b==");

    // Without a request, since a fault here would leave the default endpoint.
    let store = fixture.set("AWS_ENDPOINT_URL", "").open(S3).unwrap();
    assert_has(format!("{store:?}"), &format!("{url}/service/bucket"));
}

#[tokio::test]
async fn a_profile_gives_its_identity_or_is_refused() {
    let mut fixture = services(str::to_owned);
    let token = fixture.file("token", "jwt").variables["token"].clone();
    let config = format!("[default]\nrole_arn = arn:a\nweb_identity_token_file = {token}");
    let request = put_with_role(fixture.file("AWS_CONFIG_FILE", config)).await;
    assert_has(request.line, "&RoleArn=arn%3Aa&");
    for (settings, expected) in [
        (
            "role_arn = a\nsource_profile = b",
            "role_arn in the AWS profile \"default\" is supported",
        ),
        ("credential_process = a", "credential_process in the AWS profile \"default\" is not"),
        ("sso_session = a", "sso_session in the AWS profile \"default\" is not supported"),
        (
            "aws_access_key_id = a",
            "aws_secret_access_key in the AWS profile \"default\" is not set",
        ),
        ("region = \u{e4}", "region in the AWS profile \"default\" contains a non-ASCII"),
        ("services = a", "[services a] is not in"),
        ("SECRET", "has a syntax error on line 2"),
    ] {
        fixture.file("AWS_CONFIG_FILE", format!("[default]\n{settings}"));
        assert_has(fixture.refusal(S3), expected);
    }
}

#[tokio::test]
async fn azure_has_identities_applications_and_signatures() {
    let mut fixture = services(str::to_owned);
    let login = async |fixture: &Fixture| {
        let request = fixture.put(AZURE).await.unwrap();
        assert_eq!(request.headers["authorization"], "Bearer role-token");
        fixture.mock.requests().into_iter().nth_back(1).unwrap()
    };
    assert_has(login(&fixture).await.line, "GET /identity?");
    fixture.set("AZURE_CLIENT_ID", "client").set("AZURE_TENANT_ID", "tenant");
    assert_has(login(fixture.set("AZURE_CLIENT_SECRET", "s\n")).await.body, "&client_secret=s&");
    let request = login(fixture.file("AZURE_FEDERATED_TOKEN_FILE", "jwt")).await;
    assert_has(request.body, "&client_assertion=jwt&");

    let mut fixture = services(str::to_owned);
    let request = fixture.set("AZURE_STORAGE_SAS_TOKEN", "?sv=1&sig=s\n").put(AZURE).await.unwrap();
    assert_eq!(request.line, "PUT /bucket/object?sv=1&sig=s");
}

#[tokio::test]
async fn a_service_account_of_google_signs_its_own_token() {
    let pem =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../drystone-auth/testdata/jwt/rsa-pkcs8.pem");
    let key = serde_json::json!({
        "type": "service_account",
        "private_key": std::fs::read_to_string(pem).unwrap(),
        "private_key_id": "id",
        "client_email": "backup@example.com",
    });
    let mut fixture = Fixture::new();
    fixture.set("GOOGLE_BEARER_TOKEN", "").file("GOOGLE_APPLICATION_CREDENTIALS", key.to_string());
    // Without a request, since a fault here would leave the default metadata server.
    let store = fixture.open(GCS).unwrap();
    assert_has(format!("{store:?}"), "the GOOGLE_* variables");
    fixture.set("GOOGLE_SERVICE_ACCOUNT_KEY", &format!("{key:#}\n"));
    assert_has(&fixture.put(GCS).await.unwrap().headers["authorization"], "Bearer eyJ");
}
