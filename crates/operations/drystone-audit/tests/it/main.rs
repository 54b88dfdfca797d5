//! A trail on real files, fed by a machine.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod rotation;
mod search;

use drystone_api::etcdserverpb::{self as pb, InternalRaftRequest};
use drystone_audit::{AuditLog, Gauges, Member, Rotation, TrailFile};
use drystone_backend::MemBackend;
use drystone_machine::{Author, Machine, MachineConfig};
use drystone_metrics::Gauge;
use drystone_types::{ClusterId, Entry, LogIndex, Term};
use prost::Message as _;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

struct Site {
    dir: tempfile::TempDir,
    log: Vec<Entry>,
    rotation: Rotation,
    config: MachineConfig,
    starts: u32,
    logged_at_start: usize,
}

impl Site {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self {
            dir,
            log: Vec::new(),
            rotation: Rotation::default(),
            config: MachineConfig::default(),
            starts: 0,
            logged_at_start: usize::MAX,
        }
    }

    fn path(&self) -> PathBuf {
        self.dir.path().join("audit.log")
    }

    fn propose(&mut self, request: InternalRaftRequest) {
        let index = LogIndex(self.log.len() as u64 + 1);
        let name = format!("user{index}");
        let mut data = request.encode_to_vec();
        Author { time_ms: index.0, name: name.as_bytes(), ..Author::default() }
            .append_to(&mut data);
        self.log.push(Entry { index, term: Term(1), data: data.into(), ..Entry::default() });
    }

    fn put(&mut self, key: &str) {
        let put = pb::PutRequest {
            key: key.to_owned().into(),
            value: "classified".into(),
            ..Default::default()
        };
        self.propose(InternalRaftRequest { put: Some(put), ..Default::default() });
    }

    fn delete_all(&mut self) {
        let all =
            pb::DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), prev_kv: false };
        self.propose(InternalRaftRequest { delete_range: Some(all), ..Default::default() });
    }

    /// A member whose store has so many entries starts, applies the others, and stops.
    fn run(&mut self, in_store: usize) -> Arc<AuditLog> {
        let (_, audit) = self.start(in_store);
        audit.close();
        audit
    }

    /// The same, but the member keeps running.
    fn start(&mut self, in_store: usize) -> (Machine, Arc<AuditLog>) {
        let mut machine = Machine::open(Arc::new(MemBackend::new()), self.config.clone()).unwrap();
        machine.apply(&self.log[..in_store], Duration::ZERO).unwrap();
        self.starts += 1;
        let position_path = &self.dir.path().join("position");
        let member = Member {
            cluster: ClusterId(7),
            position_path,
            has_new_history: false,
            last_index: LogIndex(self.log.len().min(self.logged_at_start) as u64),
            seed: self.starts,
        };
        let file = TrailFile::open(&self.path()).unwrap();
        let gauges = Gauges { failing: Gauge::noop(), gap_seconds: Gauge::noop() };
        let audit = Arc::new(AuditLog::open(file, self.rotation, member, gauges).unwrap());
        machine.audit_with(audit.clone());
        machine.apply(&self.log, Duration::ZERO).unwrap();
        (machine, audit)
    }

    fn lines(&self) -> Vec<Value> {
        let text = fs::read_to_string(self.path()).unwrap();
        assert!(!text.contains("classified"));
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    fn column(&self, name: &str) -> Value {
        self.lines().iter().map(|line| line[name].clone()).collect()
    }
}

#[test]
fn a_crash_at_any_byte_leaves_each_line_once() {
    let mut site = Site::new();
    site.run(0);
    let position = fs::read(site.dir.path().join("position")).unwrap();
    (0..8).for_each(|n| site.put(&format!("{n}{}", "k".repeat(2_500))));
    site.delete_all();
    site.delete_all();
    site.put("a\"\n\u{202e}");
    site.run(0);
    let whole = fs::read(site.path()).unwrap();
    assert_eq!(
        site.column("part"),
        json!([null, null, null, null, null, null, null, null, 1, 2, 3, null])
    );
    assert_eq!(site.lines()[11]["put"], json!([r#"a"\x0a\xe2\x80\xae"#]));
    let line_ends = (1..=whole.len()).filter(|end| whole[end - 1] == b'\n');
    for cut in line_ends.flat_map(|end| [end - 5, end - 1, end, (end + 3).min(whole.len())]) {
        // The second has the zeros that a power loss can leave.
        for rest in [&[][..], &[0; 9]] {
            fs::write(site.path(), [&whole[..cut], rest].concat()).unwrap();
            fs::write(site.dir.path().join("position"), &position).unwrap();
            site.run(0);
            assert!(fs::read(site.path()).unwrap() == whole, "cut at {cut}");
        }
    }
}

#[test]
fn a_dropped_log_writes_its_lines_and_releases_its_file() {
    let mut site = Site::new();
    site.put("a");
    drop(site.start(0));
    assert_eq!(site.column("operation"), json!(["put"]));
    TrailFile::open(&site.path()).unwrap();
}

#[test]
fn lines_fit_the_default_limit_of_rsyslog_unless_one_key_is_longer() {
    let mut site = Site::new();
    // Escapes make these keys five times as long in a line.
    let keys = Vec::from_iter((0..400).map(|n| format!("{n:03}{}", "\n".repeat(n))));
    keys.iter().for_each(|key| site.put(key));
    site.put(&"k".repeat(9_000));
    site.delete_all();
    site.run(0);

    let text = fs::read_to_string(site.path()).unwrap();
    let long =
        Vec::from_iter(text.lines().zip(site.lines()).filter(|(text, _)| text.len() >= 8_000));
    let long_key = json!(["k".repeat(9_000)]);
    assert!(long.len() == 2 && long[0].1["put"] == long_key && long[1].1["deleted"] == long_key);
    let deleted =
        site.lines().into_iter().filter_map(|line| Some(line["deleted"].as_array()?.len()));
    assert_eq!(deleted.sum::<usize>(), 401);
}

#[test]
fn a_delete_that_drops_its_events_names_all_its_keys() {
    let mut site = Site::new();
    site.config.store.delete_bytes_max = 1;
    site.config.store.delete_event_bytes_max = 1;
    ["b", "a", "c"].into_iter().for_each(|key| site.put(key));
    site.delete_all();
    site.run(0);
    assert_eq!(site.column("deleted"), json!([null, null, null, ["a", "b", "c"]]));
}

#[test]
fn entries_that_the_member_never_applied_are_a_gap_and_those_without_a_line_are_none() {
    let mut site = Site::new();
    site.put("a");
    site.delete_all();
    site.delete_all();
    site.run(1);
    fs::rename(site.path(), site.dir.path().join("shipped")).unwrap();
    site.put("b");
    site.run(3);
    ["c", "d", "e"].into_iter().for_each(|key| site.put(key));
    site.run(6);
    assert_eq!(site.column("operation"), json!(["put", "gap", "put"]));
    let gap = ["first_index", "index", "first_revision", "after_revision"]
        .map(|name| site.lines()[1][name].clone());
    assert_eq!(json!(gap), json!([5, 6, 5, 6]));
}

#[test]
fn a_restored_member_begins_a_new_trail_in_the_same_file() {
    let mut site = Site::new();
    ["a", "b", "c"].into_iter().for_each(|key| site.put(key));
    site.run(0);
    fs::remove_file(site.dir.path().join("position")).unwrap();
    site.log.truncate(1);
    site.delete_all();
    let audit = site.run(1);
    assert_eq!(site.column("operation"), json!(["put", "put", "put", "start", "delete"]));
    let found = audit.authors([2, 3, 4].into()).unwrap();
    assert_eq!(
        Vec::from_iter(found.iter().map(|it| (it.revision, &*it.operation))),
        [(3, "delete")]
    );
}

#[test]
fn a_data_directory_that_is_put_back_from_a_copy_begins_a_new_trail() {
    let mut site = Site::new();
    site.put("a");
    site.run(0);
    let copy = fs::read(site.dir.path().join("position")).unwrap();
    ["lost", "lost too"].into_iter().for_each(|key| site.put(key));
    site.run(1);
    fs::write(site.dir.path().join("position"), copy).unwrap();
    site.log.truncate(1);
    site.logged_at_start = 1;
    site.delete_all();
    let audit = site.run(1);
    assert_eq!(site.column("operation"), json!(["put", "put", "put", "start", "delete"]));
    assert_eq!(audit.authors([3].into()).unwrap()[0].operation, "delete");
}

#[test]
fn a_login_from_etcd_names_its_user() {
    let mut site = Site::new();
    let add = pb::AuthUserAddRequest {
        name: "root".into(),
        hashed_password: "aGFzaA==".into(),
        ..Default::default()
    };
    site.propose(InternalRaftRequest { auth_user_add: Some(add), ..Default::default() });
    let grant = pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    site.propose(InternalRaftRequest { auth_user_grant_role: Some(grant), ..Default::default() });
    let enable = Some(pb::AuthEnableRequest {});
    site.propose(InternalRaftRequest { auth_enable: enable, ..Default::default() });
    let login = pb::InternalAuthenticateRequest {
        name: "root".into(),
        simple_token: "token".into(),
        ..Default::default()
    };
    let header = Some(drystone_machine::header(7, Some(&drystone_machine::Identity::server())));
    let data = InternalRaftRequest { header, authenticate: Some(login), ..Default::default() };
    let data = data.encode_to_vec().into();
    site.log.push(Entry { index: LogIndex(4), term: Term(1), data, ..Entry::default() });
    site.run(0);
    let line = site.lines().pop().unwrap();
    let fields = ["operation", "user", "automatic"].map(|name| line[name].clone());
    assert_eq!(json!(fields), json!(["login", "root", null]));
}

#[test]
fn authors_are_found_in_the_rotated_files_that_are_kept() {
    let mut site = Site::new();
    site.rotation = Rotation { file_bytes_max: 1, backups_max: 2 };
    let foreign = site.dir.path().join("audit-notes.log");
    fs::write(&foreign, "").unwrap();
    let mut audit = site.run(0);
    for _ in 0..3 {
        (0..50).for_each(|n| site.put(&"k".repeat(1 + n * n)));
        audit = site.run(0);
    }
    let mut found = audit.authors((0..200).collect()).unwrap();
    found.sort_by_key(|author| author.revision);
    assert!(found.len() <= 100 && foreign.exists());
    let expected = (152 - found.len() as u64..152)
        .map(|revision| (revision - 1, format!("user{}", revision - 1)));
    assert!(!found.is_empty() && found.into_iter().map(|it| (it.time_ms, it.user)).eq(expected));
}

#[test]
fn a_file_that_is_in_use_or_no_file_is_refused_and_foreign_text_is_kept() {
    let mut site = Site::new();
    let first = TrailFile::open(&site.path()).unwrap();
    assert!(TrailFile::open(&site.path()).unwrap_err().to_string().contains("another member"));
    drop(first);
    assert!(TrailFile::open(site.dir.path()).unwrap_err().to_string().contains("regular file"));
    fs::write(site.path(), "notes").unwrap();
    site.put("a");
    site.run(0);
    assert!(fs::read_to_string(site.path()).unwrap().starts_with("notes\n{\"time\""));
}
