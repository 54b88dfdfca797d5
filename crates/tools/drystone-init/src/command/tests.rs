use super::*;
use std::fs;
use std::path::PathBuf;
use x509_parser::pem::parse_x509_pem;

const MEMBERS: &str = "m1=10.0.0.1 m2=10.0.0.2";

struct Cluster(tempfile::TempDir);

impl Cluster {
    fn new(args: &str) -> Self {
        let cluster = Self(tempfile::tempdir().unwrap());
        cluster.ok(&format!("{MEMBERS} {args}"));
        cluster
    }

    /// Leaves the directory as Drystone 0.3.0 would have written it.
    fn make_old(&self) {
        fs::remove_file(self.path("ca/issued")).unwrap();
        for n in 1..=2 {
            let name = format!("m{n}/drystone.yaml");
            let text = self.read(&name).replace("127.0.0.1", &format!("10.0.0.{n}"));
            let lines = text.split_inclusive('\n').filter(|line| !line.contains("crl-file"));
            self.write(&name, &String::from_iter(lines));
            for list in ["client", "peer"] {
                fs::remove_file(self.path(&format!("m{n}/{list}.crl"))).unwrap();
            }
        }
    }

    fn run(&self, args: &str) -> Result<String, String> {
        let start = ["init", "--dir", self.0.path().to_str().unwrap()];
        let init = Init::try_parse_from(start.into_iter().chain(args.split_whitespace()));
        let mut text = String::new();
        let mut notices = String::new();
        let init = init.map_err(|it| it.to_string())?;
        execute(&init, &mut text, &mut notices).map_err(|it| format!("{it:#}"))?;
        Ok(text + &notices.replace('\n', "\nstderr: "))
    }

    #[track_caller]
    fn ok(&self, args: &str) -> String {
        self.run(args).unwrap()
    }

    #[track_caller]
    fn fails(&self, args: &str, message: &str) {
        let error = self.run(args).unwrap_err();
        assert!(error.contains(message), "{error}");
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    #[track_caller]
    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    fn subject(&self, name: &str) -> String {
        let (_, block) = parse_x509_pem(self.read(name).as_bytes()).unwrap();
        block.parse_x509().unwrap().subject().to_string()
    }

    fn has_name(&self, file: &str, name: &str) -> bool {
        let (_, block) = parse_x509_pem(self.read(file).as_bytes()).unwrap();
        let certificate = block.parse_x509().unwrap();
        let names = &certificate.subject_alternative_name().unwrap().unwrap().value.general_names;
        names.iter().any(|it| it.to_string().contains(name))
    }

    fn lists(&self, list: &str, certificate: &str) -> bool {
        let (_, block) = parse_x509_pem(certificate.as_bytes()).unwrap();
        let certificate = block.parse_x509().unwrap();
        let (_, block) = parse_x509_pem(self.read(list).as_bytes()).unwrap();
        let (_, list) = x509_parser::parse_x509_crl(&block.contents).unwrap();
        list.iter_revoked_certificates().any(|it| it.raw_serial() == certificate.raw_serial())
    }
}

#[test]
fn a_password_client_has_no_common_name_even_after_a_renewal() {
    let cluster = Cluster::new("--password-client web --client app");
    cluster.ok("--renew");
    assert_eq!(cluster.subject("clients/web/client.crt"), "O=web");
    assert_eq!(cluster.subject("clients/app/client.crt"), "CN=app");

    fs::remove_file(cluster.path("clients/web/client.crt")).unwrap();
    cluster.ok("--renew");
    assert_eq!(cluster.subject("clients/web/client.crt"), "O=web");

    cluster.fails("--client web", "the other kind");
    cluster.fails("--password-client root", "reserved");
    cluster.fails("--client a --password-client a", "for both");
    cluster.ok("--revoke web --client web");
    assert_eq!(cluster.subject("clients/web/client.crt"), "CN=web");
}

#[test]
fn server_names_reach_every_server_certificate_and_no_peer_certificate() {
    let cluster = Cluster::new("--server-name LB.example.");
    let key = cluster.read("m1/server.key");
    let text = cluster.ok("--server-name *.db.example --server-name 10.9.9.9");
    assert!(text.contains("of m1, m2."), "{text}");
    assert!(cluster.ok("--server-name 10.9.9.9").starts_with("All server certificates"));

    for (args, member) in [
        ("--client app", "m2"),
        ("--renew", "m1"),
        ("--join m3=10.0.0.3", "m3"),
        ("--start-over m4=10.0.0.4", "m4"),
    ] {
        cluster.ok(args);
        for name in ["lb.example", "*.db.example", "0a:09:09:09"] {
            assert!(cluster.has_name(&format!("{member}/server.crt"), name), "{args}: {name}");
            assert!(!cluster.has_name(&format!("{member}/peer.crt"), name), "{args}: {name}");
        }
    }
    assert_eq!(cluster.read("m1/server.key"), key);

    for name in ["lb:2379", "https://lb", "*", "*.com", "a.*.example", "0.0.0.0", "10.0.0.256"] {
        cluster.fails(&format!("--server-name {name}"), "expected a DNS name");
    }
}

#[test]
fn issuing_a_name_again_creates_a_new_key_and_nothing_else_does() {
    let cluster = Cluster::new("--client app");
    let keys = || {
        ["clients/app/client", "clients/root/client", "m1/server", "m2/server", "m2/peer"]
            .map(|name| cluster.read(&format!("{name}.key")))
    };
    let changed_by = |args: &str| {
        let before = keys();
        let text = cluster.ok(args);
        let changed = Vec::from_iter((0..5).filter(|at| keys()[*at] != before[*at]));
        assert_eq!(text.contains("valid until you run"), !changed.is_empty(), "{text}");
        changed
    };

    for args in ["--renew", MEMBERS, "--join m3=10.0.0.3", "--join m2=10.0.0.2"] {
        assert_eq!(changed_by(args), [0; 0], "{args}");
    }
    assert_eq!(changed_by("--client app"), [0]);
    assert_eq!(changed_by("--join m2=10.0.0.9"), [3, 4]);
}

#[test]
fn a_revocation_covers_replaced_certificates_and_outlasts_a_renewal() {
    let cluster = Cluster::new("--client app");
    let mut certificates = Vec::new();
    for args in ["--renew", "--client app", "--revoke app"] {
        certificates.push(cluster.read("clients/app/client.crt"));
        assert!(!cluster.ok(args).contains("Warning"));
    }
    cluster.ok("--renew");
    assert!(!cluster.path("clients/app/client.key").exists());

    cluster.ok("--revoke app --client app");
    cluster.ok("--join m3=10.0.0.3");
    for list in ["m1/client.crl", "m2/client.crl", "m3/client.crl"] {
        assert!(certificates.iter().all(|it| cluster.lists(list, it)), "{list}");
        assert!(!cluster.lists(list, &cluster.read("clients/app/client.crt")));
        assert!(!cluster.lists(list, &cluster.read("clients/root/client.crt")));
    }

    cluster.fails("--revoke ap", "no certificate for this name");
    cluster.fails("--revoke m1", "--revoke member:m1");
}

#[test]
fn a_revoked_member_gets_certificates_only_on_request() {
    let cluster = Cluster::new("");
    cluster.ok("--join m3=10.0.0.3");
    let [server, peer, join, key] = ["server.crt", "peer.crt", "join.crt", "peer.key"]
        .map(|name| cluster.read(&format!("m3/{name}")));

    cluster.ok("--revoke member:m3");
    assert!(cluster.lists("m1/client.crl", &server) && cluster.lists("m1/client.crl", &join));
    assert!(cluster.lists("m1/peer.crl", &peer));
    for args in ["--renew", "--server-name lb", "m3=10.0.0.3"] {
        cluster.ok(args);
        assert!(!cluster.path("m3/server.crt").exists(), "{args}");
    }

    // The operator copies the revoked key back.
    cluster.write("m3/peer.key", &key);
    cluster.ok("--revoke member:m1 m1=10.0.0.1");
    cluster.ok("--join m3=10.0.0.3");
    assert_ne!(cluster.read("m3/peer.key"), key);
    for name in ["m1/peer.crt", "m3/peer.crt"] {
        assert!(!cluster.lists("m2/peer.crl", &cluster.read(name)));
    }
}

#[test]
fn revoking_root_covers_join_certificates_and_a_repeated_run_does_not_undo_it() {
    let cluster = Cluster::new("");
    cluster.ok("--join m3=10.0.0.3");
    cluster.ok("--revoke root");

    assert!(cluster.lists("m1/client.crl", &cluster.read("m3/join.crt")));
    assert!(cluster.ok(MEMBERS).contains("root is revoked"));
    assert!(!cluster.ok("--renew").contains("Skipped"));
    assert!(!cluster.path("clients/root/client.crt").exists());
}

#[test]
fn an_interrupted_revocation_keeps_the_key_and_can_be_repeated() {
    let cluster = Cluster::new("--client app");
    let certificate = cluster.read("clients/app/client.crt");
    fs::remove_file(cluster.path("m2/client.crl")).unwrap();
    fs::create_dir(cluster.path("m2/client.crl")).unwrap();

    cluster.fails("--revoke app", "cannot write");
    cluster.ok("--renew");
    assert!(cluster.path("clients/app/client.key").exists());
    assert_eq!(cluster.read("clients/app/client.crt"), certificate);

    fs::remove_dir(cluster.path("m2/client.crl")).unwrap();
    cluster.ok("--revoke app");
    assert!(cluster.lists("m2/client.crl", &certificate));
}

#[test]
fn a_lost_record_undoes_no_revocation() {
    let cluster = Cluster::new("--client a --client b");
    let certificate = cluster.read("clients/a/client.crt");
    cluster.ok("--revoke a");

    cluster.write("ca/issued", "client 12\n");
    cluster.fails("--renew", "line 1 of");
    fs::remove_file(cluster.path("ca/issued")).unwrap();
    cluster.ok("--revoke b");
    assert!(cluster.lists("m1/client.crl", &certificate));
}

#[test]
fn a_directory_without_a_record_is_taken_in_with_a_warning() {
    let cluster = Cluster::new("--client app");
    let unknown = cluster.read("clients/app/client.crt");
    cluster.ok("--renew");
    cluster.make_old();
    let found = cluster.read("clients/app/client.crt");
    cluster.ok("--renew");

    let settings = cluster.read("m2/drystone.yaml");
    cluster.write("m2/drystone.yaml", &format!("{settings}client-crl-file: own.crl\n"));
    cluster.fails("--revoke app", "client-crl-file is not set to client.crl");
    cluster.write("m2/drystone.yaml", &settings);

    let text = cluster.ok("--revoke app");
    assert!(text.contains("restart these members once") && text.contains("Warning: app"), "{text}");
    assert!(cluster.read("m2/drystone.yaml").contains("\npeer-crl-file: peer.crl\n\n# Settings"));
    assert!(cluster.lists("m2/client.crl", &found) && !cluster.lists("m2/client.crl", &unknown));

    cluster.write("clients/app/old.crt", &unknown);
    assert!(cluster.ok("--revoke app").contains("without a restart"));
    assert!(cluster.lists("m2/client.crl", &unknown));
}

#[test]
fn concurrent_runs_lose_no_certificate() {
    let cluster = &Cluster::new("");
    std::thread::scope(|scope| {
        for n in 0..8 {
            scope.spawn(move || cluster.ok(&format!("--client c{n}")));
        }
    });
    assert_eq!(cluster.read("ca/issued").matches(" issued ").count(), 5 + 8);
}

#[test]
fn the_metrics_port_is_local_unless_the_other_members_have_opened_it() {
    let urls = |cluster: &Cluster, args: &str| {
        cluster.ok(args);
        let text = cluster.read("m3/drystone.yaml");
        let line = text.lines().find_map(|line| line.strip_prefix("listen-metrics-urls:"));
        line.unwrap().trim().to_owned()
    };

    for args in ["--join m3=10.0.0.3:3379", "--start-over m3=10.0.0.3:3379"] {
        for (model, expected) in [
            ("http://127.0.0.1:2381", "http://127.0.0.1:3381"),
            ("http://10.0.0.1:2381", "http://10.0.0.3:3381"),
            ("'https://[::]:2381' # all", "https://[::]:3381"),
            ("http://192.168.0.1:2381", "http://127.0.0.1:3381"),
            ("", ""),
        ] {
            let cluster = Cluster::new("");
            let text = cluster.read("m1/drystone.yaml");
            assert!(text.contains("\nlisten-metrics-urls: http://127.0.0.1:2381\n"));
            cluster.write("m1/drystone.yaml", &text.replace("http://127.0.0.1:2381", model));
            assert_eq!(urls(&cluster, args), expected, "{args}");
        }
    }
    assert_eq!(urls(&Cluster::new(""), "--start-over m3=db.example"), "http://127.0.0.1:2381");
    let fresh = Cluster(tempfile::tempdir().unwrap());
    assert_eq!(urls(&fresh, "m3=127.0.0.7"), "http://127.0.0.7:2381");
}

#[test]
fn a_lone_founder_cannot_bootstrap_again_after_a_join() {
    let alone = "initial-cluster: m1=https://10.0.0.1:2380\n";
    let both = "initial-cluster: m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380\n\
                initial-cluster-state: existing\n";
    for edited in
        [alone, "", "'initial-cluster': 'm1=https://a:1' # old\ninitial-cluster-state: new\n"]
    {
        let cluster = Cluster(tempfile::tempdir().unwrap());
        cluster.ok("m1=10.0.0.1");
        let before = cluster.read("m1/drystone.yaml") + "cors: 'http://a:1'\n";
        cluster.write("m1/drystone.yaml", &before.replace(alone, edited));

        assert!(
            cluster.ok("--join m2=10.0.0.2").contains("stderr: The settings of m1 now list all")
        );
        let after = cluster.read("m1/drystone.yaml");
        assert!(after.contains(both), "{after}");
        let rest = |text: String| text.replace('\n', "");
        assert_eq!(rest(after.replace(both, "")), rest(before.replace(alone, "")));

        assert!(!cluster.ok("--join m3=10.0.0.3").contains("now list"));
    }
}

#[test]
fn a_join_leaves_the_settings_of_several_founders_alone() {
    let cluster = Cluster::new("");
    let before = cluster.read("m1/drystone.yaml");
    cluster.ok("--join m3=10.0.0.3");
    assert_eq!(cluster.read("m1/drystone.yaml"), before);
}

#[test]
fn keys_and_certificates_may_have_other_labels_and_text_around_them() {
    let cluster = Cluster::new("");
    for name in ["ca/client-ca", "m1/server"] {
        let key = cluster.read(&format!("{name}.key")).replace("PRIVATE", "EC PRIVATE");
        let certificate = cluster.read(&format!("{name}.crt"));
        for extension in ["key", "crt"] {
            cluster.write(&format!("{name}.{extension}"), &format!("a note\n{key}{certificate}"));
        }
    }
    let key = cluster.read("m1/server.key");
    cluster.ok("--renew");
    assert_eq!(cluster.read("m1/server.key"), key);
}

#[test]
fn only_the_certificates_of_a_ca_file_are_passed_on() {
    let cluster = Cluster::new("");
    let [client, peer] = ["client", "peer"].map(|side| cluster.read(&format!("ca/{side}-ca.crt")));
    let key = cluster.read("ca/client-ca.key");
    cluster.write("ca/client-ca.crt", &format!("{client}{key}a note\n{peer}"));
    cluster.write("ca/peer-ca.crt", &(cluster.read("ca/peer-ca.key") + &peer));

    cluster.ok("--join m3=10.0.0.3 --client app");
    for file in ["m3/client-ca.crt", "clients/app/client-ca.crt"] {
        assert_eq!(cluster.read(file), format!("{client}{peer}"));
    }
    assert_eq!(cluster.read("m3/peer-ca.crt"), peer);
}

#[test]
fn any_shell_reads_the_paths_in_a_clients_variables() {
    use std::os::unix::ffi::OsStrExt as _;

    let scratch = tempfile::tempdir().unwrap();
    let script = scratch.path().join("env");
    for dir in ["/a\u{3000}b".as_bytes(), b"/it's $a \\n", b"/a\n\x1b\xff"] {
        let dir = std::path::Path::new(std::ffi::OsStr::from_bytes(dir));
        let text = crate::settings::of_client(dir, &[]);
        assert!(!text.windows(2).any(|it| it == b"$'"));
        fs::write(&script, text).unwrap();

        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", r#". "$0" && printf %s "$ETCDCTL_KEY""#]).arg(&script);
        assert_eq!(shell.output().unwrap().stdout, dir.join("client.key").as_os_str().as_bytes());
    }
}

#[test]
fn invalid_settings_stop_a_run_before_any_change_unless_it_replaces_them() {
    let invalid = "name: [m2\n";
    for (refused, replacing) in [
        ("--join m3=10.0.0.3", "--join m2=10.0.0.2"),
        ("--start-over m1=10.0.0.1", "--start-over m1=10.0.0.1 m2=10.0.0.2"),
    ] {
        let cluster = Cluster::new("");
        cluster.write("m2/drystone.yaml", invalid);
        let state = || ["ca/members", "ca/token", "ca/issued"].map(|name| cluster.read(name));
        let before = state();
        cluster.fails(refused, "correct the settings of m2");
        assert_eq!(state(), before);

        assert!(cluster.ok(replacing).contains("stderr: The earlier settings of m2"));
        assert_eq!(cluster.read("m2/drystone.yaml.old"), invalid);
        assert!(cluster.read("m2/drystone.yaml").contains("initial-auth-file"));
    }
}
