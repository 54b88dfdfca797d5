//! Profiles in AWS's shared `config` and `credentials` files. Their settings become the defaults of
//! the variables that mean the same.

use super::{CONTAINER, ENDPOINTS, KEYS, REGIONS, WEB_IDENTITY};
use crate::Error;
use crate::store::open::env::{Env, Variable, invalid, read_text};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

const PROFILE: [&str; 2] = ["AWS_PROFILE", "AWS_DEFAULT_PROFILE"];
const CONFIG_FILE: &str = "AWS_CONFIG_FILE";
const CREDENTIALS_FILE: &str = "AWS_SHARED_CREDENTIALS_FILE";

/// A setting below another, which is indented in the file, is named `outer.inner`.
type Section = BTreeMap<String, String>;

pub(super) fn apply(env: &mut Env) -> Result<(), Error> {
    let has_login = env.first(&KEYS).or(env.get(WEB_IDENTITY)).is_some();
    let is_asked_for = env.first(&PROFILE).or(env.first(&[CONFIG_FILE, CREDENTIALS_FILE]));
    // A file that happens to be in the home directory must not redirect a backup that variables set up.
    if is_asked_for.is_none() && (has_login || env.first(&CONTAINER).is_some()) {
        return Ok(());
    }
    let name = env.first(&PROFILE).map(Variable::text).transpose()?.unwrap_or("default").to_owned();
    let Some(profile) = find(env, &name)? else {
        let missing = format!(
            "is set to {name:?}, but that profile is not in the AWS config or credentials file"
        );
        let named = if name == "default" { None } else { env.first(&PROFILE) };
        return named.map_or(Ok(()), |variable| Err(variable.invalid(missing)));
    };
    let label = |key: &str| format!("{key} in the AWS profile {name:?}");
    let mut settings = vec![
        ("ca_bundle", "AWS_CA_BUNDLE"),
        ("sts.endpoint_url", "AWS_ENDPOINT_URL_STS"),
        ("ec2_metadata_service_endpoint", "AWS_EC2_METADATA_SERVICE_ENDPOINT"),
    ];
    if env.first(&REGIONS).is_none() {
        settings.push(("region", REGIONS[0]));
    }
    if env.first(&ENDPOINTS).is_none() {
        settings.extend([("s3.endpoint_url", ENDPOINTS[0]), ("endpoint_url", ENDPOINTS[1])]);
    }
    if !has_login {
        let login = login(&profile).map_err(|(key, reason)| invalid(&label(key), reason))?;
        settings.extend(login);
    }
    for (key, variable) in settings {
        env.set_default(variable, label(key), profile.get(key).cloned().unwrap_or_default());
    }
    Ok(())
}

type Pair = (&'static str, &'static str);

/// The settings with the profile's credentials and their variables; or a setting and why it is refused.
/// Going on without it would use another identity than the operator chose.
fn login(profile: &Section) -> Result<Vec<Pair>, Pair> {
    let has = |key: &&str| profile.get(*key).is_some_and(|value| !value.is_empty());
    let unsupported = "is not supported; use an access key, a web identity, or the machine's role";
    if has(&"web_identity_token_file") {
        return Ok(vec![
            ("web_identity_token_file", WEB_IDENTITY),
            ("role_arn", "AWS_ROLE_ARN"),
            ("role_session_name", "AWS_ROLE_SESSION_NAME"),
        ]);
    }
    if has(&"role_arn") {
        return Err(("role_arn", "is supported only with web_identity_token_file"));
    }
    let id = "aws_access_key_id";
    let secret = "aws_secret_access_key";
    match (has(&id), has(&secret)) {
        (true, true) => {
            Ok(vec![(id, KEYS[0]), (secret, KEYS[1]), ("aws_session_token", "AWS_SESSION_TOKEN")])
        }
        (true, false) => Err((secret, "is not set")),
        (false, true) => Err((id, "is not set")),
        (false, false) => {
            let other =
                ["credential_process", "sso_session", "sso_start_url"].into_iter().find(has);
            other.map_or(Ok(Vec::new()), |key| Err((key, unsupported)))
        }
    }
}

/// The profile's settings from both files.
fn find(env: &Env, name: &str) -> Result<Option<Section>, Error> {
    let mut config = read(env, CONFIG_FILE, "config")?;
    let sections = [
        if name == "default" { config.remove("default") } else { None },
        config.remove(&format!("profile {name}")),
        read(env, CREDENTIALS_FILE, "credentials")?.remove(name),
    ];
    if sections.iter().all(Option::is_none) {
        return Ok(None);
    }
    let mut profile: Section = sections.into_iter().flatten().flatten().collect();
    if let Some(services) = profile.get("services") {
        let missing =
            || invalid(&format!("[services {services}]"), "is not in the AWS config file");
        let section = config.remove(&format!("services {services}")).ok_or_else(missing)?;
        profile.extend(section);
    }
    Ok(Some(profile))
}

fn read(env: &Env, variable: &str, default: &str) -> Result<BTreeMap<String, Section>, Error> {
    let (path, text) = match (env.get(variable), env.get("HOME")) {
        (Some(variable), _) => (variable.trimmed().to_owned(), variable.file()?),
        (None, Some(home)) => {
            let path = Path::new(home.trimmed()).join(".aws").join(default);
            let name = path.display().to_string();
            match read_text(&path) {
                Ok(text) => (name, text),
                // A service often has no home directory that it may enter.
                Err(error) if error.kind() == ErrorKind::NotFound || !path.exists() => {
                    return Ok(BTreeMap::new());
                }
                Err(error) => return Err(invalid(&name, format!("cannot be read: {error}"))),
            }
        }
        (None, None) => return Ok(BTreeMap::new()),
    };
    let reason =
        |line| format!("has a syntax error on line {line}: expected [section] or name = value");
    parse(&text).map_err(|line| invalid(&path, reason(line)))
}

/// The error is the number of a line.
fn parse(text: &str) -> Result<BTreeMap<String, Section>, usize> {
    let mut sections = BTreeMap::<String, Section>::new();
    let mut section = None;
    // The last setting without a value, and its indentation.
    let mut outer: Option<(String, usize)> = None;
    for (number, line) in (1_usize..).zip(text.lines()) {
        let indentation = line.len() - line.trim_start().len();
        let line = without_comment(line);
        if line.is_empty() {
            continue;
        }
        outer = outer.filter(|(_, outer)| indentation > *outer);
        if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            let name = name.split_whitespace().collect::<Vec<_>>().join(" ").replace('"', "");
            section = Some(sections.entry(name).or_default());
            continue;
        }
        let (key, value) = line.split_once(['=', ':']).ok_or(number)?;
        let key = key.trim().to_ascii_lowercase();
        let value = value.trim().trim_matches('"');
        let key = match &outer {
            Some((outer, _)) => format!("{outer}.{key}"),
            None => key,
        };
        if value.is_empty() && outer.is_none() {
            outer = Some((key.clone(), indentation));
        }
        section.as_mut().ok_or(number)?.insert(key, value.to_owned());
    }
    Ok(sections)
}

/// A comment begins at the start of a line, after a space, or after a section's name.
fn without_comment(line: &str) -> &str {
    let is_comment = |at: &usize| line[..*at].chars().last().is_none_or(|c| " \t]".contains(c));
    let comment = line.match_indices(['#', ';']).map(|(at, _)| at).find(is_comment);
    line[..comment.unwrap_or(line.len())].trim()
}
