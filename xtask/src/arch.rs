//! The architectures for which Linux binaries are released.

use anyhow::{Context as _, bail};
use std::io::Read as _;
use std::path::Path;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Arch {
    Amd64,
    Arm64,
}

impl Arch {
    pub(crate) fn host() -> anyhow::Result<Self> {
        let host = [Self::Amd64, Self::Arm64].into_iter().find(|arch| arch.is_host());
        host.context("binaries are packaged only on Linux, on x86-64 or arm64")
    }

    /// That of a binary, by the field `e_machine` of its ELF header.
    pub(crate) fn of(binary: &Path) -> anyhow::Result<Self> {
        let mut header = [0; 20];
        std::fs::File::open(binary)
            .and_then(|mut file| file.read_exact(&mut header))
            .with_context(|| format!("cannot read {}", binary.display()))?;
        match header {
            [0x7f, b'E', b'L', b'F', .., 62, 0] => Ok(Self::Amd64),
            [0x7f, b'E', b'L', b'F', .., 183, 0] => Ok(Self::Arm64),
            _ => bail!("{} is no Linux binary for x86-64 or arm64", binary.display()),
        }
    }

    pub(crate) fn is_host(self) -> bool {
        cfg!(target_os = "linux") && self.processor() == std::env::consts::ARCH
    }

    /// The name in Debian and in OCI images.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Amd64 => "amd64",
            Self::Arm64 => "arm64",
        }
    }

    fn processor(self) -> &'static str {
        match self {
            Self::Amd64 => "x86_64",
            Self::Arm64 => "aarch64",
        }
    }

    /// Rust's target.
    pub(crate) fn target(self) -> String {
        format!("{}-unknown-linux-gnu", self.processor())
    }

    /// The name of Debian's library directory, and the prefix of the cross compiler.
    pub(crate) fn multiarch(self) -> String {
        format!("{}-linux-gnu", self.processor())
    }

    /// A program of the GNU toolchain, such as `strip`.
    pub(crate) fn tool(self, name: &str) -> String {
        // The default compiler may not be the distribution's, whose runtime a release ships the source of.
        let own = format!("{}-{name}", self.multiarch());
        if self.is_host() && !crate::process::is_there(&own) { name.to_owned() } else { own }
    }

    /// The program that starts a binary of this architecture on this machine.
    pub(crate) fn runner(self) -> String {
        if self.is_host() { "env".to_owned() } else { format!("qemu-{}-static", self.processor()) }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::Arch;

    #[test]
    fn a_binary_tells_its_architecture() {
        assert_eq!(Arch::of(&std::env::current_exe().unwrap()).unwrap(), Arch::host().unwrap());
        assert!(Arch::of(&crate::repository_root().join("LICENSE")).is_err());
    }
}
