use super::*;

const RELEASE: &str = "
    pub use inner::Config;
    mod inner {
        #[derive(Clone)] pub struct Config { pub size: u8, }
    }
    pub struct Log { file: u16, }
    pub struct Id(i16);
    pub fn flush_log() {}
    impl Log { pub fn open(config: Config) -> u32 { 0 } fn private() {} }
    pub enum Kind { Put { key: i8, }, Delete, }
    #[non_exhaustive] pub enum Error { Full, }
    pub trait Disk { fn sync(&self); }
";

fn items(source: &str) -> Items {
    current(source).all
}

fn current(source: &str) -> Current {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("drystone_a.rs"), source).unwrap();
    let mut rustdoc = Command::new(crate::repository_root().join(rustdoc::RUSTDOC));
    rustdoc.args(["--edition=2024", "--document-private-items", "--out-dir=.", "drystone_a.rs"]);
    assert!(rustdoc.current_dir(&folder).status().unwrap().success());
    rustdoc::read(&folder.path().join("drystone_a.json"), "drystone_a").unwrap()
}

#[test]
#[ignore = "needs the rustdoc of CI's Rust; `cargo xtask ci` runs it"]
fn only_changes_that_programs_notice_are_breaks() {
    let listed = parse(&format(&items(RELEASE)));
    assert_eq!(listed, items(RELEASE));
    for (from, to, broken) in [
        ("inner", "other", ""),
        ("config:", "settings:", ""),
        ("file: u16,", "file: u64, more: u8,", ""),
        ("Id(i16)", "Id(i64)", ""),
        ("fn private() {}", "pub fn new() {}", ""),
        ("pub fn open", "pub const fn open", ""),
        ("pub fn flush_log() {}", "mod m { pub fn flush() {} } pub use m::flush as flush_log;", ""),
        ("pub fn flush_log", "#[doc(hidden)] pub fn flush_log", ""),
        ("Full,", "Full, Empty,", ""),
        ("fn sync(&self);", "fn sync(&self); fn flush(&self) {}", ""),
        ("pub use", "use", "Config"),
        ("#[derive(Clone)]", "", "Config"),
        ("size: u8", "size: u64", "Config"),
        ("size: u8,", "size: u8, pub more: u8,", "Config"),
        ("size: u8,", "size: u8, more: u8,", "Config"),
        ("file: u16", "file: *const u8", "Log"),
        ("-> u32", "-> u64", "Log"),
        ("pub fn open", "pub(crate) fn open", "Log"),
        ("Delete,", "Delete, Txn,", "Kind"),
        ("key: i8,", "key: i8, value: i8,", "Kind"),
        ("fn sync(&self);", "fn sync(&self); fn flush(&self);", "Disk"),
    ] {
        assert!(RELEASE.contains(from));
        let breaks = breaks(&listed, &items(&RELEASE.replace(from, to)));
        let names = BTreeSet::from_iter(breaks.iter().filter_map(|it| it.split(':').nth(2)));
        assert_eq!(String::from_iter(names), broken, "{to}: {breaks:?}");
    }
}

#[test]
fn an_item_may_move_to_another_crate_behind_a_re_export() {
    let listed = parse("a::m\n  mod\na::m::f\n  fn f()\n");
    for moved in ["a::m\n  use b\n", "a::m\n  mod\na::m::f\n  use b::f\n"] {
        let with = |fact| breaks(&listed, &parse(&format!("{moved}b\n  mod\nb::f\n  {fact}\n")));
        assert!(with("fn f()").is_empty());
        assert_eq!(with("fn f(u8)"), ["a::m::f: fn f()"]);
    }
}

#[test]
#[ignore = "needs the rustdoc of CI's Rust; `cargo xtask ci` runs it"]
fn an_internal_crate_must_hide_its_new_items() {
    let listed = items(RELEASE);
    for new in [
        "pub fn new() {}",
        "pub mod new { pub struct New; }",
        "pub use self::flush_log as flush;",
        "impl Log { pub fn new() {} }",
    ] {
        let lines = |new: &str| to_hide(&additions(&listed, &current(&format!("{RELEASE}{new}"))));
        assert!(!lines(new).is_empty(), "{new}");
        assert_eq!(lines(&format!("#[doc(hidden)] {new}")), [""; 0], "{new}");
    }
}

#[test]
fn only_libraries_for_users_add_to_the_list() {
    assert!(is_offered("drystone_raft_wal::Node") && is_offered("drystone_judge::Verdict"));
    assert!(!is_offered("drystone_member") && !is_offered("drystone_member::Node"));
}
