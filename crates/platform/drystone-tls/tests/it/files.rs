//! Files as editors and shells save and join them.

use crate::rig::{Rig, between, meet};
use drystone_tls::testing::{Authority, Order, write};
use drystone_tls::{Acceptor, Connector, Settings};
use std::fs::{File, read_to_string};
use std::process::Command;
use std::sync::Arc;

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(unit).collect()
}

type Save = fn(&str) -> Vec<u8>;

const SAVED: [(&str, Save); 10] = [
    ("plain", |text| text.into()),
    ("CRLF", |text| text.replace('\n', "\r\n").into()),
    ("CR", |text| text.replace('\n', "\r").into()),
    ("byte order mark", |text| format!("\u{feff}{text}").into()),
    ("UTF-16LE", |text| utf16(&text.replace('\n', "\r\n"), u16::to_le_bytes)),
    ("UTF-16BE", |text| utf16(text, u16::to_be_bytes)),
    ("no last line end", |text| text.trim_end().into()),
    ("indented", |text| {
        text.lines().map(|line| format!("  {line}\t\n")).collect::<String>().into()
    }),
    ("text before", |text| format!("0 Issuer: CN = A\n\n{text}").into()),
    ("comment in Latin-1", |text| [b"# J\xfcrg\n", text.as_bytes()].concat()),
];

fn crl(authority: &Authority, serials: &[u64]) -> String {
    pem::encode(&pem::Pem::new("X509 CRL", authority.revoke(serials))).replace('\r', "")
}

/// A rig with clients that are named after their serial numbers, 2 to 4.
fn with_crl() -> (Rig, Settings) {
    let rig = Rig::new();
    for serial in 2..5 {
        rig.issue(&serial.to_string(), &Order { serial, ..Order::default() });
    }
    let listens = Settings { crl: Some(rig.path("crl")), ..rig.demands() };
    (rig, listens)
}

async fn refusal(rig: &Rig, listens: &Settings, client: &str) -> Option<String> {
    let (near, _) = between(listens, &rig.dials_as(client), "localhost").await;
    near.err().map(|error| error.to_string())
}

async fn only_2_and_3_are_revoked(rig: &Rig, listens: &Settings, how: &str) {
    for client in ["2", "3"] {
        let revoked = format!("transport: certificate serial {client} revoked");
        assert_eq!(refusal(rig, listens, client).await, Some(revoked), "{how}");
    }
    assert_eq!(refusal(rig, listens, "4").await, None, "{how}");
}

#[tokio::test]
async fn every_section_of_a_pem_file_counts_however_it_was_saved() {
    for (how, save) in SAVED {
        let (rig, listens) = with_crl();
        let other = Authority::new("B");
        let cat = |name, parts: [&str; 2]| write(&rig.path(name), &parts.map(save).concat());
        cat("ca.crt", [&other.pem, &rig.authority.pem]);
        cat("crl", [&crl(&other, &[2]), &crl(&rig.authority, &[3])]);
        for path in ["server.crt", "server.key", "4.crt", "4.key"].map(|name| rig.path(name)) {
            write(&path, &save(&read_to_string(&path).unwrap()));
        }
        only_2_and_3_are_revoked(&rig, &listens, how).await;
    }
}

#[tokio::test]
async fn every_crl_in_der_counts() {
    let (rig, listens) = with_crl();
    write(&rig.path("crl"), &[2, 3].map(|serial| rig.authority.revoke(&[serial])).concat());
    only_2_and_3_are_revoked(&rig, &listens, "DER").await;
}

#[tokio::test]
async fn a_crl_that_cannot_be_read_is_not_skipped() {
    let (rig, listens) = with_crl();
    let (pem, der) = (crl(&rig.authority, &[2]), rig.authority.revoke(&[2]));
    let (plain, wide) = (pem.as_bytes(), utf16(&pem, u16::to_le_bytes));
    let cases: [([&[u8]; 2], &str); 7] = [
        ([plain, &plain[..100]], "has no END line"),
        ([plain, &plain[1..]], "has no valid BEGIN line"),
        ([plain, &wide], "mixes encodings"),
        ([&wide, plain], "mixes encodings"),
        ([&der, &der[..100]], "list 2 is malformed"),
        ([&der, plain], "list 2 is malformed"),
        ([plain, &der], "mixes DER and PEM"),
    ];
    for (parts, why) in cases {
        write(&rig.path("crl"), &parts.concat());
        let refusal = refusal(&rig, &listens, "4").await.unwrap_or_default();
        assert!(refusal.contains(why), "{why}: {refusal}");
    }
}

#[test]
fn the_error_for_a_key_names_the_cause_and_quotes_nothing() {
    let rig = Rig::new();
    let key = read_to_string(rig.path("server.key")).unwrap();
    let one_line =
        "the file's line breaks were lost; put BEGIN, the data and END on separate lines";
    let encrypted = pem::encode(&pem::Pem::new("ENCRYPTED PRIVATE KEY", *b"\x30\x02\x30\0"));
    for (text, why) in [
        (key.replace('\n', " "), one_line),
        (key.replace('\n', "\\n"), one_line),
        (encrypted, "the file is encrypted; decrypt it with `openssl pkey`"),
        (rig.authority.pem.clone(), "the file has no PRIVATE KEY PEM section"),
    ] {
        let path = write(&rig.path("server.key"), text.as_bytes());
        let error = Acceptor::new(&rig.listens()).unwrap_err().to_string();
        assert_eq!(error, format!("{} contains no private key: {why}", path.display()));
    }
}

/// Replaces the server's pair with a self-signed one from OpenSSL. `None` without OpenSSL.
fn openssl_pair(rig: &Rig, options: &str) -> Option<[String; 2]> {
    let script = format!(
        "openssl genpkey {options} -out server.key && openssl req -x509 -key server.key -subj /CN=a \
         -addext subjectAltName=DNS:localhost -out server.crt && cp server.crt ca.crt && \
         (openssl pkey -in server.key -traditional || cat server.key)"
    );
    if Command::new("openssl").arg("version").output().is_err() {
        drystone_process::skip("openssl is not installed");
        return None;
    }

    let output = Command::new("sh")
        .args(["-c", &script])
        .current_dir(rig.path(""))
        .output()
        .expect("a shell runs");
    assert!(output.status.success(), "{output:?}");
    let traditional = String::from_utf8(output.stdout).expect("PEM is text");
    Some([read_to_string(rig.path("server.key")).expect("openssl wrote the key"), traditional])
}

#[tokio::test]
async fn a_key_works_with_any_label_and_with_header_lines() {
    for options in [
        "-algorithm RSA",
        "-algorithm EC -pkeyopt ec_paramgen_curve:P-256",
        "-algorithm EC -pkeyopt ec_paramgen_curve:P-521",
        "-algorithm ED25519",
    ] {
        let rig = Rig::new();
        let Some(keys) = openssl_pair(&rig, options) else { return };
        let dials = Settings { trusted_ca: Some(rig.path("ca.crt")), ..Settings::default() };

        for key in keys.map(|key| pem::parse(key).unwrap().into_contents()) {
            for prefix in ["", "RSA ", "EC ", "ECDSA "] {
                let mut section = pem::Pem::new(format!("{prefix}PRIVATE KEY"), key.clone());
                section.headers_mut().add("Comment", "a").unwrap();
                write(&rig.path("server.key"), pem::encode(&section).as_bytes());

                let (near, far) = between(&rig.listens(), &dials, "localhost").await;
                assert!(near.is_ok() && far.is_ok(), "{options}, {prefix}");
            }
        }
    }
}

#[test]
fn a_small_rsa_exponent_is_named_as_the_cause() {
    let rig = Rig::new();
    if openssl_pair(&rig, "-algorithm RSA -pkeyopt rsa_keygen_pubexp:3").is_some() {
        let error = Acceptor::new(&rig.listens()).unwrap_err().to_string();
        assert!(error.contains("the RSA public exponent is 3, but must be"), "{error}");
    }
}

#[tokio::test]
async fn the_log_says_that_a_damaged_crl_refuses_everybody() {
    let (rig, listens) = with_crl();
    let log = Arc::new(File::create(rig.path("log")).unwrap());
    // Files are read in other threads, so the log is that of all tests.
    tracing_subscriber::fmt().with_writer(log).init();
    write(&rig.path("crl"), &rig.authority.revoke(&[2]));
    let acceptor = Acceptor::new(&listens).unwrap();
    let connector = Connector::new(&rig.dials_as("4"), &[]).unwrap();
    meet(&acceptor, &connector, "localhost").await.0.unwrap();
    let path = write(&rig.path("crl"), b"junk").display().to_string();
    for _ in 0..2 {
        meet(&acceptor, &connector, "localhost").await.0.unwrap_err();
    }
    let log = read_to_string(rig.path("log")).unwrap();
    let lines: Vec<&str> = log.lines().filter(|line| line.contains(&path)).collect();
    assert!(
        matches!(lines[..], [line] if line.contains("all new connections are rejected")),
        "{log}"
    );
}
