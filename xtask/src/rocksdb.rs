//! Compiles RocksDB once per machine.
//!
//! Cargo compiles it again for every profile, target directory and selection of packages, which
//! takes most of an hour of processor time each. Here it becomes a static library in a cache
//! outside the checkout, and `librocksdb-sys` links that, found by `ROCKSDB_LIB_DIR`. The
//! sources are those of the crate itself, compiled in a few large units, which takes a quarter
//! of the time that single files take.

use crate::arch::Arch;
use anyhow::{Context, bail};
use cargo_metadata::{MetadataCommand, Package};
use std::collections::VecDeque;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

/// The variable with which `librocksdb-sys` finds a compiled library.
pub(crate) const LIB_DIR: &str = "ROCKSDB_LIB_DIR";

/// How many units the sources are compiled as. More take more processor time in all.
const UNITS: usize = 8;

/// As the crate's build script has them for Linux, with the features of this workspace, except
/// for the optimisation level, which is that of RocksDB's own Makefile.
const FLAGS: &[&str] = &[
    "-std=c++20",
    "-O2",
    "-fPIC",
    "-ffunction-sections",
    "-fdata-sections",
    "-w",
    "-DLZ4=1",
    "-DNDEBUG=1",
    "-DOS_LINUX",
    "-DROCKSDB_PLATFORM_POSIX",
    "-DROCKSDB_LIB_IO_POSIX",
    "-DROCKSDB_SCHED_GETCPU_PRESENT",
    "-DROCKSDB_AUXV_GETAUXVAL_PRESENT",
    "-DROCKSDB_FALLOCATE_PRESENT",
    "-DROCKSDB_RANGESYNC_PRESENT",
    "-DHAVE_ALIGNED_NEW",
    "-DHAVE_UINT128_EXTENSION",
];

const LIBRARY: &str = "librocksdb_once.a";

/// What the linker finds as `librocksdb.so`: a script, so that the C++ library, which the crate
/// names only when it compiles RocksDB itself, comes behind what needs it.
const LINKER_SCRIPT: &str = "INPUT ( -lrocksdb_once -lstdc++ )\n";

/// What RocksDB needs in a static binary. rustc names most of these before RocksDB, and GNU ld, which
/// links for arm64, does not go back to them.
const STATIC_DEPENDENCIES: &str =
    "GROUP ( -l:libstdc++.a -l:liblz4.a -l:libm.a -l:libc.a -l:libgcc_eh.a -l:libgcc.a )\n";

/// Prefix of folders that hold an unfinished library.
const UNFINISHED: &str = "compiling-";

static FOLDER: OnceLock<PathBuf> = OnceLock::new();

/// The folder of the library, once [`ensure`] has begun.
pub(crate) fn folder() -> Option<&'static Path> {
    FOLDER.get().map(PathBuf::as_path)
}

/// Compiles RocksDB unless this machine has it. From then on cargo links it, also when it is called
/// by hand. On other systems than Linux, cargo compiles it.
///
/// If RocksDB has to be compiled, `build` runs at the same time. It can build libraries, because
/// only the linker needs RocksDB.
pub(crate) fn ensure(
    root: &Path,
    build: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    if !cfg!(target_os = "linux") || FOLDER.get().is_some() {
        return Ok(());
    }
    let own = root.join("target").join("rocksdb.toml");
    if std::env::var_os(LIB_DIR).is_some() && !own.exists() {
        // The caller provides a library.
        return Ok(());
    }
    let sources = Sources::find(root, None)?;
    let folder = sources.folder()?;
    let folder = FOLDER.get_or_init(|| folder);
    if !folder.is_dir() {
        std::thread::scope(|scope| {
            let library = scope.spawn(|| compile(&sources, folder));
            let built = build();
            library.join().expect("the thread does not panic")?;
            built
        })?;
    }
    // `.cargo/config.toml` includes this file if it exists.
    fs::create_dir_all(root.join("target"))?;
    let config = format!("[env]\n{LIB_DIR} = {:?}\n", folder.to_string_lossy());
    if fs::read_to_string(&own).ok().as_ref() != Some(&config) {
        fs::write(&own, config).with_context(|| format!("cannot write {}", own.display()))?;
    }
    Ok(())
}

/// Compiles RocksDB for an architecture unless this machine has it. Returns the [`LIB_DIR`] for a
/// statically linked binary.
pub(crate) fn for_static_binary(root: &Path, arch: Arch) -> anyhow::Result<PathBuf> {
    let sources = Sources::find(root, Some(arch))?;
    let folder = sources.folder()?;
    if !folder.is_dir() {
        compile(&sources, &folder)?;
    }
    // The crate asks for two shared libraries. These scripts give the linker static ones instead.
    let scripts = folder.join("static");
    fs::create_dir_all(&scripts)?;
    let library = folder.join(LIBRARY);
    fs::write(scripts.join("librocksdb.so"), format!("INPUT ( \"{}\" )\n", library.display()))?;
    fs::write(scripts.join("libstdc++.so"), STATIC_DEPENDENCIES)?;
    Ok(scripts)
}

/// Where this machine keeps what is built once for all checkouts.
pub(crate) fn cache() -> anyhow::Result<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    set("XDG_CACHE_HOME")
        .or_else(|| set("HOME").map(|home| home.join(".cache")))
        .map(|cache| cache.join("drystone"))
        .context("neither XDG_CACHE_HOME nor HOME is set: nowhere to keep the compiled RocksDB")
}

/// What is compiled, as cargo has downloaded it.
struct Sources {
    version: String,
    rocksdb: PathBuf,
    lz4: PathBuf,
    /// The architecture of a static binary, which is built with the distribution's compiler.
    cross: Option<Arch>,
}

impl Sources {
    fn find(root: &Path, cross: Option<Arch>) -> anyhow::Result<Self> {
        let metadata = MetadataCommand::new()
            .manifest_path(root.join("Cargo.toml"))
            .exec()
            .context("cargo metadata failed")?;
        let package = |name: &str| -> anyhow::Result<&Package> {
            let named = |package: &&Package| package.name.as_str() == name;
            metadata.packages.iter().find(named).with_context(|| format!("{name} is not used"))
        };
        let folder = |package: &Package| -> PathBuf {
            package.manifest_path.parent().map(|folder| folder.into()).unwrap_or_default()
        };
        let rocksdb = package("librocksdb-sys")?;
        Ok(Self {
            version: rocksdb.version.to_string(),
            rocksdb: folder(rocksdb),
            lz4: folder(package("lz4-sys")?).join("liblz4").join("lib"),
            cross,
        })
    }

    /// The folder of the library, which is named by all that it depends on.
    fn folder(&self) -> anyhow::Result<PathBuf> {
        let compiler = Command::new(self.compiler())
            .arg("--version")
            .output()
            .with_context(|| format!("cannot start {}", self.compiler()))?;
        let mut hasher = DefaultHasher::new();
        (&compiler.stdout, self.flags(), UNITS, LINKER_SCRIPT, &self.lz4).hash(&mut hasher);
        Ok(cache()?.join("rocksdb").join(format!("{}-{:016x}", self.version, hasher.finish())))
    }

    fn compiler(&self) -> String {
        match self.cross {
            Some(arch) => arch.tool("g++"),
            None => std::env::var("CXX").unwrap_or_else(|_| "c++".to_owned()),
        }
    }

    fn flags(&self) -> Vec<&'static str> {
        let mut flags = FLAGS.to_vec();
        if cfg!(target_arch = "x86_64") && self.cross.is_none() {
            flags.push("-msse2");
        }
        flags
    }

    /// The files of the library, but the one that is compiled by itself.
    fn files(&self) -> anyhow::Result<Vec<String>> {
        let list = self.rocksdb.join("rocksdb_lib_sources.txt");
        let list =
            fs::read_to_string(&list).with_context(|| format!("cannot read {}", list.display()))?;
        let files = list.lines().map(str::trim).filter(|file| !file.is_empty());
        Ok(files.filter(|file| *file != "util/build_version.cc").map(str::to_owned).collect())
    }
}

/// Compiles the library into `folder`, which is there only when it is complete.
fn compile(sources: &Sources, folder: &Path) -> anyhow::Result<()> {
    let cache = folder.parent().context("the cache is a folder")?;
    fs::create_dir_all(cache).with_context(|| format!("cannot create {}", cache.display()))?;
    let lock = fs::File::create(cache.join("lock"))?;
    if lock.try_lock().is_err() {
        eprintln!("waiting for another process that compiles RocksDB");
        lock.lock()?;
    }
    if folder.is_dir() {
        return Ok(());
    }
    remove_unfinished(cache)?;
    let work = tempfile::Builder::new().prefix(UNFINISHED).tempdir_in(cache)?;
    eprintln!("RocksDB goes into {}", folder.display());
    let files = sources.files()?;
    let mut units = VecDeque::new();
    for (number, files) in files.chunks(files.len().div_ceil(UNITS)).enumerate() {
        let unit = work.path().join(format!("unit{number}.cc"));
        let text: String = files.iter().map(|file| format!("#include \"{file}\"\n")).collect();
        fs::write(&unit, text)?;
        units.push_back(unit);
    }
    units.push_back(sources.rocksdb.join("build_version.cc"));
    let objects = compile_units(sources, work.path(), units)?;

    let mut archive = Command::new(sources.cross.map_or("ar".to_owned(), |arch| arch.tool("ar")));
    archive.arg("crs").arg(work.path().join(LIBRARY)).args(&objects);
    if !archive.status().context("cannot start ar")?.success() {
        bail!("ar could not make the library of RocksDB");
    }
    for object in &objects {
        fs::remove_file(object)?;
    }
    fs::write(work.path().join("librocksdb.so"), LINKER_SCRIPT)?;
    fs::rename(work.keep(), folder)?;
    Ok(())
}

/// Removes unfinished libraries of killed processes. The caller holds the lock.
fn remove_unfinished(cache: &Path) -> anyhow::Result<()> {
    for entry in fs::read_dir(cache)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(UNFINISHED) {
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}

/// Compiles one unit per processor at a time, and reports progress.
fn compile_units(
    sources: &Sources,
    work: &Path,
    units: VecDeque<PathBuf>,
) -> anyhow::Result<Vec<PathBuf>> {
    let all = units.len();
    let began = Instant::now();
    eprintln!(
        "compiling RocksDB {}, once for this machine: {all} parts, some minutes in all",
        sources.version
    );
    let units = Mutex::new(units);
    let done = AtomicUsize::new(0);
    let next = || units.lock().expect("no thread panics while it holds the lock").pop_front();
    let one = |unit: &Path| -> anyhow::Result<PathBuf> {
        let name = unit.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let object = work.join(name).with_extension("o");
        let output = Command::new(sources.compiler())
            .args(sources.flags())
            .arg("-I")
            .arg(sources.rocksdb.join("rocksdb").join("include"))
            .arg("-I")
            .arg(sources.rocksdb.join("rocksdb"))
            .arg("-I")
            .arg(&sources.lz4)
            .arg("-c")
            .arg(unit)
            .arg("-o")
            .arg(&object)
            .stdin(Stdio::null())
            .output()
            .with_context(|| format!("cannot start {}", sources.compiler()))?;
        if !output.status.success() {
            bail!("RocksDB does not compile:\n{}", String::from_utf8_lossy(&output.stderr));
        }
        let done = done.fetch_add(1, Ordering::Relaxed) + 1;
        eprintln!("  {done} of {all} parts after {}", format_elapsed(began.elapsed()));
        Ok(object)
    };
    let worker = || -> anyhow::Result<Vec<PathBuf>> {
        std::iter::from_fn(next).map(|unit| one(&unit)).collect()
    };
    let workers = std::thread::available_parallelism().map_or(1, usize::from).min(all);
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..workers).map(|_| scope.spawn(worker)).collect();
        let mut objects = Vec::new();
        for worker in workers {
            objects.extend(worker.join().expect("no worker panics")?);
        }
        Ok(objects)
    })
}

fn format_elapsed(time: Duration) -> String {
    format!("{} min {:02} s", time.as_secs() / 60, time.as_secs() % 60)
}
