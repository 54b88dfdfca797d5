//! Writes the first inputs of each target into `corpus/`: valid bytes, made by the encoders of the
//! project. `cargo run --example seeds`, in this directory.

use bytes::BytesMut;
use drystone_archive::{LoggedEntry, Settings};
use drystone_bolt::{WriteError, write_file};
use drystone_peer::codec::{FRAME_HEARTBEAT, MSGAPP_HEARTBEAT, MsgAppEncoder, encode_frame};
use drystone_raft::{Message, MessageKind};
use drystone_types::{ClusterId, Entry, HardState, LogIndex, MemberId, Term};
use drystone_wal::testing::SimDisk;
use drystone_wal::{Config, Identity, Wal};
use std::io::Cursor;
use std::path::Path;
use std::sync::Arc;

/// Corrects the checksums of all frames or records of an input.
const ALL: u8 = 255;

fn main() -> std::io::Result<()> {
    archive()?;
    bolt()?;
    write("chain", "three", &drystone_tls::fuzzing::seed())?;
    checkpoint()?;
    config()?;
    etcd_log()?;
    gateway()?;
    http2()?;
    peer()?;
    snapshot()?;
    values()?;
    wal()
}

fn write(target: &str, name: &str, input: &[u8]) -> std::io::Result<()> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target);
    std::fs::create_dir_all(&dir)?;
    std::fs::write(dir.join(name), input)
}

fn archive() -> std::io::Result<()> {
    let entries = [1, 2].map(|index| LoggedEntry { entry: entry(index), time_ms: 5 });
    let batch = drystone_archive::encode(Settings::default(), &entries);
    write("archive", "batch", &batch.expect("short entries"))
}

fn values() -> std::io::Result<()> {
    write("values", "pod", include_bytes!("../../crates/tools/drystone-values/testdata/pod.pb"))?;
    write("values", "yaml", include_bytes!("../../crates/tools/drystone-values/testdata/pod.yaml"))?;
    write("values", "json", br#"{"kind":"Secret","data":{"a":"b"},"type":["a://b:c@d",1.0]}"#)
}

fn checkpoint() -> std::io::Result<()> {
    let mut archive = tar::Builder::new(Vec::new());
    let manifest = (drystone_snapshot::checkpoint::MANIFEST, r#"{"format": 1}"#);
    for (name, content) in [manifest, ("CURRENT", "MANIFEST-000001")] {
        let mut header = tar::Header::new_ustar();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, name, content.as_bytes())?;
    }
    write("checkpoint", "archive", &archive.into_inner()?)
}

fn http2() -> std::io::Result<()> {
    // Length, type, flags, stream and payload: headers with a timeout, then data.
    write("http2", "call", b"\x14\x01\x04\x01\x83\x86\x84\x40\x0cgrpc-timeout\x021S\x01\0\x01\x01x")
}

fn etcd_log() -> std::io::Result<()> {
    // Type, length and data: the owner, a snapshot, two entries, term and commit index.
    let records = [
        [1, 4, 0x08, 7, 0x10, 9],
        [5, 4, 0x08, 0, 0x10, 0],
        [2, 4, 0x10, 1, 0x18, 1],
        [2, 4, 0x10, 1, 0x18, 2],
        [3, 4, 0x08, 1, 0x18, 2],
    ];
    write("etcd_log", "records", records.as_flattened())
}

fn bolt() -> std::io::Result<()> {
    let database = write_file(1024, Cursor::new(Vec::new()), |writer| {
        writer.bucket(b"key")?;
        for key in 0..60_u8 {
            writer.put(&[key], &[key; 40])?;
        }
        writer.put(b"large", &[0; 1200])?;
        writer.bucket(b"small")?;
        writer.put(b"a", b"")?;
        Ok::<_, WriteError>(())
    });
    let (_, file) = database.expect("sorted entries");
    write("bolt", "database", file.get_ref())
}

fn config() -> std::io::Result<()> {
    write("config", "plain", b"name: a\nheartbeat-interval: 50\npre-vote: on\nwal-dir: ~\n")?;
    write("config", "blocks", b"client-transport-security: {cert-file: c, key-file: 'k'}\n")?;
    write(
        "config",
        "lists",
        b"log-outputs: [stderr, \"a.log\"]\ncipher-suites: &s []\ncors: *s\n",
    )?;
    write("config", "tokens", b"auth-token: jwt,sign-method=HS256,priv-key=f,ttl=1h30m\n")?;
    write("config", "gates", b"feature-gates: AllAlpha=true,CompactHashCheck=false\n")
}

fn gateway() -> std::io::Result<()> {
    // The first byte is the number of the path in `drystone_gateway::bindings()`.
    write(
        "gateway",
        "range",
        b"\x00\xff{\"key\": \"YQ==\", \"limit\": \"10\", \"sort_order\": \"DESCEND\"}",
    )?;
    write(
        "gateway",
        "put",
        b"\x01\x03{\"key\":\"YQ\",\"value\":\"\\u0059Q==\",\"lease\":1e2,\"x\":[{}]}",
    )?;
    let txn =
        b"\x03\xff{\"compare\":[{\"key\":\"YQ==\",\"version\":\"1\",\"target\":\"VERSION\"}],\
                \"success\":[{\"requestPut\":{\"key\":\"YQ==\"}}],\"failure\":null}";
    write("gateway", "txn", txn)?;
    write(
        "gateway",
        "watch",
        b"\x05\x07{\"create_request\":{\"key\":\"YQ==\"}}\n{\"progress_request\":{}}",
    )
}

fn peer() -> std::io::Result<()> {
    let (from, to) = (MemberId(1), MemberId(2));
    let mut messages = BytesMut::from(&[0, 255][..]);
    encode_frame(&Message::new(MessageKind::Vote, from, to, Term(7)), &mut messages);
    messages.extend_from_slice(&FRAME_HEARTBEAT);
    encode_frame(&Message::new(MessageKind::Heartbeat, from, to, Term(7)), &mut messages);
    write("peer", "message", &messages)?;
    let too_many = 7_i64.to_be_bytes().repeat(drystone_peer::RENEWALS_MAX + 1);
    write("peer", "renewals", &[&[0, 255], &too_many[..]].concat())?;

    let mut appends = BytesMut::from(&[1, 255][..]);
    let mut encoder = MsgAppEncoder::new();
    for index in 1..4 {
        let mut append = Message::new(MessageKind::Append, from, to, Term(7));
        append.log_term = Term(7);
        append.index = LogIndex(index);
        append.commit = LogIndex(index);
        append.entries = vec![entry(index + 1)];
        encoder.encode(&append, &mut appends);
    }
    appends.extend_from_slice(&MSGAPP_HEARTBEAT);
    write("peer", "msgapp", &appends)
}

fn snapshot() -> std::io::Result<()> {
    let mut stream = vec![ALL, 255];
    // The target writes the checksums.
    let crc = [0; 4];
    stream.extend([&[1, 0, 3][..], &5_u64.to_be_bytes(), b"a/b", &crc].concat());
    stream.extend([&[2, 0, 0, 0, 5][..], &crc, b"value"].concat());
    stream.extend([&[3][..], &crc].concat());
    stream.extend([&[4, 0, 0, 0, 1][..], &5_u64.to_be_bytes(), &crc].concat());
    write("snapshot", "file", &stream)
}

fn wal() -> std::io::Result<()> {
    let (disk, dir) = (SimDisk::new(0), Path::new("/wal"));
    let config = Config { segment_bytes: 512, recycle_segments_max: 0, ..Config::default() };
    let owner = Identity { cluster: ClusterId(1), member: MemberId(1) };
    let mut wal = Wal::create(Arc::new(disk.clone()), dir, config, owner).expect("a new log");
    let state = HardState { term: Term(7), vote: MemberId(1), commit: LogIndex(1) };
    wal.append(&[entry(1), entry(2)], Some(state)).expect("entries");
    wal.sync().expect("a sync");
    let segment = disk.contents(&dir.join("0000000000000001-0000000000000001.wal"));
    let input = [&[ALL][..], &segment.expect("the first segment")].concat();
    write("wal", "segment", &input)
}

fn entry(index: u64) -> Entry {
    let (term, index) = (Term(7), LogIndex(index));
    Entry { term, index, data: "a command".into(), ..Entry::default() }
}
