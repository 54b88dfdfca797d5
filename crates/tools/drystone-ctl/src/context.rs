//! The input of every command: flags, streams, and the connection to the servers.

use std::io::Write as _;
use std::process::{Command as Process, Stdio};
use std::time::Duration;

use drystone_client::{Client, Config, Credentials, Endpoint, Pair, Target, TlsSettings};
use drystone_go::flags::{self, Line, items, long_name};
use rand::seq::SliceRandom as _;

use drystone_net::address::Address;

use crate::connections::Connections;
use crate::discovery::Discovery;
use crate::exit::{Exit, Failure, call_message};
use crate::go;
use crate::io::{Io, read_password};
use crate::print::{Answer, Format, Printer, log_line};
use crate::tree::{Confirmation, Global, MirrorFlags, MoveFlags};

/// One run of one command.
#[derive(Debug)]
pub(crate) struct Context<'a> {
    pub(crate) io: &'a mut Io,
    /// The arguments, and the flags as they were typed.
    pub(crate) line: Line,
    /// After [`Context::settings`], these include the environment.
    pub(crate) global: Global,
    /// Whether long commands print their progress.
    pub(crate) shows_progress: bool,
    pub(crate) connections: Connections,
}

/// The timeout of a command's calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    /// `--command-timeout`.
    Command,
    /// `--command-timeout` if it was given, else no timeout.
    Given,
    /// Like `Given`, for calls that may take long on a slow link. Without a timeout, a call fails
    /// after [`TRANSFER_ATTEMPTS_MAX`] attempts. Keepalives and the member's own timeout end each attempt.
    Transfer,
    /// No timeout.
    None,
}

/// The settings from the global flags and the environment.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The endpoints as given.
    endpoints: Vec<String>,
    pub(crate) printer: Printer,
    /// The discovery of `--discovery-srv`, which precedes the given endpoints.
    discovery: Option<Discovery>,
    config: Config,
    connections: Connections,
}

/// A client and the output format.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) client: Client,
    pub(crate) printer: Printer,
}

/// What gRPC's Go library takes for a timeout of zero, when it connects and for keep-alive.
const TIMEOUT_OF_ZERO: Duration = Duration::from_secs(20);
/// With their pauses, so many refused attempts take about as long as the default `--command-timeout`.
const TRANSFER_ATTEMPTS_MAX: u32 = 15;

/// Environment variables that only `watch` uses.
pub(crate) const ENV_WATCH_KEY: &str = "ETCDCTL_WATCH_KEY";
pub(crate) const ENV_WATCH_RANGE_END: &str = "ETCDCTL_WATCH_RANGE_END";

impl Context<'_> {
    pub(crate) fn args(&self) -> &[Vec<u8>] {
        &self.line.args
    }

    /// Writes to standard output.
    pub(crate) fn out(&mut self, bytes: impl AsRef<[u8]>) -> Result<(), Failure> {
        self.io.stdout.write_all(bytes.as_ref())?;
        Ok(self.io.stdout.flush()?)
    }

    /// Writes a line to standard error. It is no error if that is closed.
    pub(crate) fn err(&mut self, line: impl AsRef<str>) {
        let _ = writeln!(self.io.stderr, "{}", line.as_ref());
        let _ = self.io.stderr.flush();
    }

    /// Fails unless `--yes` is given, or the answer is yes.
    pub(crate) async fn confirm(
        &mut self,
        flag: Confirmation,
        question: &str,
    ) -> Result<(), Failure> {
        self.ask(flag, &format!("{question} [y/N]"), &["yes", "y"]).await
    }

    /// Fails unless `--yes` is given, or the answer is `word`.
    pub(crate) async fn confirm_by_typing(
        &mut self,
        flag: Confirmation,
        question: &str,
        word: &str,
    ) -> Result<(), Failure> {
        self.ask(flag, question, &[word]).await
    }

    async fn ask(
        &mut self,
        flag: Confirmation,
        question: &str,
        accepted: &[&str],
    ) -> Result<(), Failure> {
        if flag.yes {
            return Ok(());
        }
        write!(self.io.stderr, "{question} ")?;
        self.io.stderr.flush()?;
        // On another thread, so that a signal ends the wait.
        let mut input = std::mem::replace(&mut self.io.stdin, Box::new(std::io::empty()));
        let read = tokio::task::spawn_blocking(move || (read_password(&mut input), input));
        let answer;
        (answer, self.io.stdin) = read.await.map_err(std::io::Error::from)?;
        let answer = answer?;
        if accepted.iter().any(|word| word.eq_ignore_ascii_case(&answer)) {
            return Ok(());
        }
        let text = format!(
            "not confirmed, so nothing was changed. To proceed, answer {} or pass --yes",
            accepted[0]
        );
        Err(Failure::new(Exit::ERROR, text))
    }

    /// Prints a response.
    pub(crate) fn show(&mut self, session: &Session, answer: Answer<'_>) -> Result<(), Failure> {
        self.out(session.printer.render(answer))
    }

    /// Shows the last answer of a command that has succeeded.
    pub(crate) fn finish(&mut self, session: &Session, last: Answer<'_>) -> Result<Exit, Failure> {
        self.show(session, last).map(|()| Exit::SUCCESS)
    }

    /// Applies the environment to the global flags; does not connect.
    ///
    /// `watch` is true if the variables of `watch` are valid.
    pub(crate) fn settings(
        &mut self,
        formats: &[Format],
        limit: Limit,
        watch: bool,
    ) -> Result<Settings, Failure> {
        self.apply_environment(watch);
        let format = Format::parse(&self.global.write_out)?;
        let printer = Printer { format, hex: self.global.hex };
        printer.check(formats)?;
        let tls = self.tls()?;
        let mut config = Config::new(Vec::new());
        config.tls = tls;
        let timeout = |given: Duration| match given {
            Duration::ZERO => TIMEOUT_OF_ZERO,
            timeout => timeout,
        };
        config.timeouts.connect = timeout(self.global.dial_timeout);
        config.timeouts.call = match limit {
            Limit::Command => Some(self.global.command_timeout),
            Limit::Given | Limit::Transfer => self.given_timeout(),
            Limit::None => None,
        };
        config.timeouts.keepalive_interval = self.global.keepalive_time;
        config.timeouts.keepalive_answer = timeout(self.global.keepalive_timeout);
        let counts_attempts = limit == Limit::Transfer && config.timeouts.call.is_none();
        config.retries.attempts_max =
            if counts_attempts { TRANSFER_ATTEMPTS_MAX } else { u32::MAX };
        config.retries.pause_max = Duration::from_millis(500);
        if let Some(bytes) = positive(self.global.max_request_bytes) {
            config.request_bytes_max = bytes;
        }
        if let Some(bytes) = positive(self.global.max_recv_bytes) {
            config.response_bytes_max = bytes;
        }
        let Global { auth_jwt_token, user, password, .. } = &self.global;
        config.credentials = match auth_jwt_token.is_empty() {
            true => self.credentials(user.clone(), password.clone(), "Password: ")?,
            false => Credentials::Token(auth_jwt_token.clone()),
        };
        let endpoints = without_empty(&items(&self.global.endpoints));
        let discovery = Discovery::from_flags(&self.global);
        Ok(Settings {
            endpoints,
            printer,
            discovery,
            config,
            connections: self.connections.clone(),
        })
    }

    /// A client of all endpoints.
    pub(crate) async fn session(
        &mut self,
        formats: &[Format],
        limit: Limit,
    ) -> Result<Session, Failure> {
        let settings = self.settings(formats, limit, false)?;
        self.open(&settings).await
    }

    /// A client of the discovered servers, or of all endpoints.
    pub(crate) async fn open(&mut self, settings: &Settings) -> Result<Session, Failure> {
        let endpoints = self.endpoints(settings).await?;
        let client = settings.client(&endpoints).await?;
        Ok(Session { client, printer: settings.printer })
    }

    /// The discovered servers; the given endpoints when none are found.
    pub(crate) async fn endpoints(&mut self, settings: &Settings) -> Result<Vec<String>, Failure> {
        if let Some(discovery) = &settings.discovery {
            let found = discovery.endpoints().await?;
            for endpoint in found.ignored {
                self.err(format!("ignoring discovered insecure endpoint {endpoint:?}"));
            }
            if !found.endpoints.is_empty() {
                return Ok(found.endpoints);
            }
        }
        Ok(settings.endpoints.clone())
    }

    /// `--command-timeout` without its default.
    fn given_timeout(&self) -> Option<Duration> {
        let name = "command-timeout";
        let value = self.io.env.get(&variable(name));
        let given =
            self.line.has(name) || value.is_some_and(|value| go::read::nanoseconds(value).is_ok());
        given.then_some(self.global.command_timeout)
    }

    /// Adds the variables to the global flags, and prints the result with `--debug`.
    fn apply_environment(&mut self, watch: bool) {
        let known = |name: &str| {
            name == "ETCDCTL_API" || (watch && [ENV_WATCH_KEY, ENV_WATCH_RANGE_END].contains(&name))
        };
        let given: Vec<(String, String)> = self
            .io
            .env
            .iter()
            .filter(|(name, value)| name.starts_with("ETCDCTL_") && !value.is_empty())
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect();

        let declared = flags::command_of::<Global>();
        let word = |flag: &str, value: &[u8]| [format!("--{flag}=").as_bytes(), value].concat();
        let mut words = Vec::new();
        for flag in declared.get_arguments().map(long_name) {
            words.extend(self.line.values(flag).map(|value| word(flag, value)));
        }

        for (name, value) in given {
            let mut all = declared.get_arguments();
            let Some(flag) = all.find(|flag| variable(long_name(flag)) == name) else {
                if !known(&name) {
                    // The name may be a misspelling of one that takes a password.
                    self.log("warn", "unrecognized environment variable", &name);
                }
                continue;
            };
            if self.line.has(long_name(flag)) {
                // etcdctl exits instead, so that no flag could override a sourced `env` file.
                continue;
            }
            match flags::check(flag, &value) {
                Ok(()) => words.push(word(long_name(flag), value.as_bytes())),
                Err(reason) => {
                    let message = format!("environment variable ignored: {reason}");
                    self.log("warn", &message, &format!("{name}={value}"));
                }
            }
        }

        let merged = flags::read::<Global>(&words).expect("every value has been checked");
        self.global = merged.parse();
        if self.global.debug {
            self.dump_flags(&declared, &merged);
        }
    }

    /// A line in the format of etcdctl's log.
    fn log(&mut self, level: &str, message: &str, variable: &str) {
        self.err(log_line(&[
            ("level", level),
            ("msg", message),
            ("environment-variable", variable),
        ]));
    }

    fn dump_flags(&mut self, declared: &clap::Command, merged: &Line) {
        let mut all = Vec::from_iter(declared.get_arguments());
        all.sort_unstable_by_key(|&flag| long_name(flag));
        for flag in all {
            let name = long_name(flag);
            self.err(format!("{}={}", variable(name), without_secret(name, merged.shown(flag))));
        }
    }

    /// Settings of another cluster: the source's, except those for which there are flags that begin
    /// with `dest-`.
    pub(crate) fn destination(
        &mut self,
        source: &Settings,
        endpoint: String,
        flags: &MirrorFlags,
    ) -> Result<Settings, Failure> {
        let mut config = source.config.clone();
        let files = tls_files("dest-", [&flags.dest_cert, &flags.dest_key, &flags.dest_cacert])?;
        config.tls = if_wanted(files, flags.dest_insecure_transport);
        config.credentials = self.credentials(
            flags.dest_user.clone(),
            flags.dest_password.clone(),
            "Destination Password: ",
        )?;
        Ok(Settings { endpoints: vec![endpoint], discovery: None, config, ..source.clone() })
    }

    /// A client of the cluster in `--to`, with the source's settings except where a `--to-*` flag is given.
    pub(crate) async fn target(
        &mut self,
        source: &Settings,
        flags: &MoveFlags,
    ) -> Result<Client, Failure> {
        let mut config = source.config.clone();
        let given = tls_files("to-", [&flags.to_cert, &flags.to_key, &flags.to_cacert])?;
        if given != TlsSettings::default() {
            let tls = config.tls.get_or_insert_default();
            tls.client_pair = given.client_pair.or(tls.client_pair.take());
            tls.trusted_ca = given.trusted_ca.or(tls.trusted_ca.take());
            tls.server_name = given.server_name;
        }
        if let Some(user) = &flags.to_user {
            config.credentials =
                self.credentials(user.clone(), String::new(), "Target password: ")?;
        }

        let endpoints = without_empty(&items(&flags.to));
        Settings { config, endpoints: endpoints.clone(), ..source.clone() }.client(&endpoints).await
    }

    /// The TLS settings from the global flags.
    fn tls(&self) -> Result<Option<TlsSettings>, Failure> {
        let global = &self.global;
        let given = |text: &String| (!text.is_empty()).then(|| text.clone());
        // With secure discovery, the servers' certificates must be valid for the domain.
        let domain = if global.insecure_discovery { None } else { given(&global.discovery_srv) };
        let settings = TlsSettings {
            skip_verify: global.insecure_skip_tls_verify,
            server_name: given(&global.tls_server_name).or(domain),
            ..tls_files("", [&global.cert, &global.key, &global.cacert])?
        };
        Ok(if_wanted(settings, global.insecure_transport))
    }

    /// The password is the `given` one, or follows a colon in `user`, or is asked for.
    fn credentials(
        &mut self,
        user: String,
        given: String,
        prompt: &str,
    ) -> Result<Credentials, Failure> {
        if user.is_empty() {
            return Ok(Credentials::None);
        }
        let (user, password) = match user.split_once(':') {
            _ if !given.is_empty() => (user, given),
            Some((user, password)) => (user.to_owned(), password.to_owned()),
            None => (user, self.read_hidden(prompt)?),
        };
        // Without a password etcd's client does not authenticate.
        Ok(match password.is_empty() {
            true => Credentials::None,
            false => Credentials::Password { user, password },
        })
    }

    /// Reads a line without showing it on the terminal.
    pub(crate) fn read_hidden(&mut self, prompt: &str) -> Result<String, Failure> {
        self.out(prompt)?;
        echo(false);
        let password = read_password(&mut self.io.stdin);
        echo(true);
        self.out("\n")?;
        Ok(password?)
    }
}

/// The settings from `--cert`, `--key` and `--cacert`, whose names begin with `side`.
fn tls_files(side: &str, files: [&Option<String>; 3]) -> Result<TlsSettings, Failure> {
    for (name, file) in ["cert", "key", "cacert"].into_iter().zip(files) {
        if file.as_deref() == Some("") {
            return Err(Failure::arguments(format!(
                "empty string is passed to --{side}{name} option"
            )));
        }
    }

    let [cert, key, cacert] = files.map(Option::as_deref);
    let client_pair = Pair::of(cert.unwrap_or_default(), key.unwrap_or_default())
        .map_err(|error| Failure::arguments(error.to_string()))?;
    Ok(TlsSettings { client_pair, trusted_ca: cacert.map(Into::into), ..TlsSettings::default() })
}

/// `None` if no flag asks for TLS. An `https` endpoint uses TLS in any case.
fn if_wanted(settings: TlsSettings, insecure_transport: bool) -> Option<TlsSettings> {
    (settings != TlsSettings::default() || !insecure_transport).then_some(settings)
}

/// Switches the terminal's echo; does nothing without a terminal.
fn echo(on: bool) {
    if std::io::IsTerminal::is_terminal(&std::io::stdin()) {
        let mode = if on { "echo" } else { "-echo" };
        // If it fails, the terminal echoes; the command works all the same.
        let _ = Process::new("stty").arg(mode).stderr(Stdio::null()).status();
    }
}

fn variable(flag: &str) -> String {
    format!("ETCDCTL_{}", flag.to_uppercase().replace('-', "_"))
}

/// A global flag's value, with a password or token masked.
fn without_secret(flag: &str, value: String) -> String {
    const MASK: &str = "********";
    match (flag, value.split_once(':')) {
        ("password" | "auth-jwt-token", _) if !value.is_empty() => MASK.to_owned(),
        ("user", Some((user, _))) => format!("{user}:{MASK}"),
        _ => value,
    }
}

/// Whether traffic to this endpoint crosses a network without TLS.
fn is_exposed(endpoint: &Endpoint) -> bool {
    let is_local = |address: Address<'_>| {
        address.host() == "localhost" || address.ip().is_some_and(|ip| ip.is_loopback())
    };
    let Target::Tcp(address) = endpoint.target() else { return false };
    !endpoint.is_secure(true) && !Address::parse(address).is_ok_and(is_local)
}

/// Removes empty endpoints, which templates create with extra commas. If there are no others they
/// are kept, and refused later.
fn without_empty(endpoints: &[String]) -> Vec<String> {
    let is_one = |text: &&String| !text.trim().is_empty();
    let some: Vec<String> = endpoints.iter().filter(is_one).cloned().collect();
    if some.is_empty() { endpoints.to_vec() } else { some }
}

fn positive(value: i64) -> Option<usize> {
    usize::try_from(value).ok().filter(|&value| value > 0)
}

impl Settings {
    /// Calls fail at once when a server is unavailable.
    pub(crate) fn without_retries(mut self) -> Settings {
        self.config.retries.attempts_max = 1;
        self
    }

    /// Collects connection errors in `connections`, and does not log them.
    pub(crate) fn reporting_to(self, connections: Connections) -> Settings {
        Settings { connections, ..self }
    }

    /// With a token in place of a password: a learner takes no login.
    pub(crate) fn with_token(mut self, token: Option<String>) -> Settings {
        self.config.credentials = token.map_or(Credentials::None, Credentials::Token);
        self
    }

    /// As in etcdctl, the scheme of a given endpoint decides.
    fn wants_tls(&self) -> bool {
        let mut given = self.endpoints.iter().flat_map(|endpoint| Endpoint::parse(endpoint));
        given.all(|endpoint| endpoint.is_secure(self.config.tls.is_some()))
    }

    /// Leaves out the URLs, from the member list or from DNS, that would expose the credentials of a user who has
    /// asked for TLS. If there are no others, they are kept, and [`Settings::client`] says why it refuses them.
    pub(crate) fn safe_urls(&self, urls: &[String]) -> Vec<String> {
        let needs_tls = self.wants_tls() && self.config.credentials != Credentials::None;
        let is_safe =
            |url: &&String| !(needs_tls && Endpoint::parse(url).is_ok_and(|it| is_exposed(&it)));
        let safe = Vec::from_iter(urls.iter().filter(is_safe).cloned());
        if safe.is_empty() { urls.to_vec() } else { safe }
    }

    /// A client of some endpoints, with a token if there is a password.
    pub(crate) async fn client(&self, endpoints: &[String]) -> Result<Client, Failure> {
        let bad = |message: String| Failure::new(Exit::BAD_CONNECTION, message);
        let parsed: Result<Vec<Endpoint>, _> =
            self.safe_urls(endpoints).iter().map(|endpoint| Endpoint::parse(endpoint)).collect();
        let mut config = self.config.clone();
        config.endpoints = parsed.map_err(|error| bad(error.to_string()))?;

        // Some commands reuse this configuration for the members' URLs, so it allows no more than it must.
        if self.wants_tls() {
            config.tls.get_or_insert_default();
            let has_plaintext = config.endpoints.iter().any(|it| !it.is_secure(true));
            config.allow_plaintext_credentials =
                has_plaintext && !config.endpoints.iter().any(is_exposed);
        } else {
            config.allow_plaintext_credentials = true;
        }

        // Most commands make one call, which would always go to the first endpoint.
        config.endpoints.shuffle(&mut rand::rng());
        let client = Client::new(config).map_err(|error| bad(call_message(&error)))?;
        self.connections.add(&client);
        if endpoints.len() > 1 {
            client.transport().skip_silent_endpoints().await;
        }
        if matches!(self.config.credentials, Credentials::Password { .. }) {
            let logged_in = client.with_deadline(client.log_in()).await;
            logged_in.map_err(|error| bad(call_message(&error)))?;
        }
        Ok(client)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_user_can_choose_to_send_credentials_without_tls() {
        // Nothing connects to these addresses: with one endpoint and a token, a new client makes no call.
        for (given, has_tls_flags, learned, is_allowed) in [
            ("http://a:1", true, "http://a:1", true),
            ("http://a:1", true, "http://b:1", true),
            ("a:1", false, "http://b:1", true),
            ("https://a:1", true, "https://b:1", true),
            ("https://a:1", true, "http://127.0.0.1:1", true),
            ("https://a:1", true, "http://b:1", false),
            ("https://a:1", false, "http://b:1", false),
            ("a:1", true, "http://b:1", false),
        ] {
            let mut config = Config::new(Vec::new()).with_token("token");
            config.tls = has_tls_flags.then(TlsSettings::default);
            let settings = Settings {
                endpoints: vec![given.to_owned()],
                printer: Printer { format: Format::Simple, hex: false },
                discovery: None,
                config,
                connections: Connections::default(),
            };
            let client = settings.client(&[learned.to_owned()]).await;
            assert_eq!(client.is_ok(), is_allowed, "{given}, {has_tls_flags}, {learned}");

            // A member that also has a TLS URL is reached there.
            let both = [learned.to_owned(), "https://c:1".to_owned()];
            assert_eq!(settings.safe_urls(&both), both[usize::from(!is_allowed)..]);
        }
    }

    #[test]
    fn spare_commas_leave_no_endpoints() {
        let left = |text: &str| {
            let given: Vec<String> = text.split(',').map(str::to_owned).collect();
            without_empty(&given).join("|")
        };
        for (given, endpoints) in
            [("a:1,", "a:1"), (",a:1", "a:1"), ("a:1,, b:1, ", "a:1| b:1"), (",", "|"), ("", "")]
        {
            assert_eq!(left(given), endpoints, "{given:?}");
        }
    }
}
