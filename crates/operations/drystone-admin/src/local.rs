//! Reaches the member that runs on a data directory, from the same machine or pod.
//!
//! It needs no quorum and no credentials: only root and the member's own user are served, and they can read the data
//! anyway. On Linux the socket is abstract, so it leaves no file that could trouble a copy of the directory.

use drystone_api::adminpb::ClusterSurvey;
use prost::Message as _;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(20);
const RESPONSE_BYTES_MAX: u64 = 4 << 20;

/// The one byte of a request. The response is a survey.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// Changes nothing.
    Survey = 1,
    /// Restart as a cluster of one, unless that survey forbids it.
    Recover = 2,
    /// A survey that also describes the continuous backup.
    PlanRecovery = 3,
    /// A survey after a commit, which [tests the disks](crate::quorum). Drystone 0.5 treats it as a plain survey.
    TestDisks = 4,
}

fn address(data_dir: &Path) -> io::Result<PathBuf> {
    let dir = data_dir.join("member").metadata()?;
    let place = if cfg!(target_os = "linux") { "\0" } else { "/tmp/" };
    Ok(format!("{place}drystone-{:x}-{:x}", dir.dev(), dir.ino()).into())
}

/// The caller must hold the lock of the data directory.
pub fn listen(data_dir: &Path) -> io::Result<UnixListener> {
    let address = address(data_dir)?;
    if address.exists() {
        std::fs::remove_file(&address)?;
    }
    UnixListener::bind(address)
}

fn require_user(stream: &UnixStream, user: u32) -> io::Result<()> {
    let is_trusted = [0, user].contains(&stream.peer_cred()?.uid());
    if is_trusted { Ok(()) } else { Err(io::ErrorKind::PermissionDenied.into()) }
}

/// Responds to one connection.
pub async fn respond<F: Future<Output = ClusterSurvey>>(
    mut stream: UnixStream,
    survey: impl FnOnce(Request) -> F,
) -> io::Result<(Request, ClusterSurvey)> {
    require_user(&stream, rustix::process::geteuid().as_raw())?;
    let byte = timeout(TIMEOUT, stream.read_u8()).await??;
    let request = [Request::Recover, Request::PlanRecovery, Request::TestDisks]
        .into_iter()
        .find(|it| *it as u8 == byte);
    let request = request.unwrap_or(Request::Survey);

    let survey = survey(request).await;
    timeout(TIMEOUT, stream.write_all(&survey.encode_length_delimited_to_vec())).await??;
    Ok((request, survey))
}

/// Sends a request to the member that is running on `data_dir`.
pub async fn ask(data_dir: &Path, request: Request) -> Result<ClusterSurvey, String> {
    let exchange = async {
        let mut stream = UnixStream::connect(address(data_dir)?).await?;
        let owner = data_dir.join("member").metadata()?.uid();
        require_user(&stream, owner)
            .or_else(|_| require_user(&stream, rustix::process::geteuid().as_raw()))?;
        stream.write_u8(request as u8).await?;

        let mut response = Vec::new();
        stream.take(RESPONSE_BYTES_MAX).read_to_end(&mut response).await?;
        if response.is_empty() {
            return Err(io::Error::other("it closed the connection, and may be stopping"));
        }
        io::Result::Ok(ClusterSurvey::decode_length_delimited(&response[..])?)
    };

    let dir = data_dir.display();
    timeout(TIMEOUT, exchange).await.unwrap_or_else(|late| Err(late.into())).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => format!("{dir} is not a member's data directory: pass the same --data-dir that the server \
             uses"),
        io::ErrorKind::ConnectionRefused => format!(
            "no member is running on {dir} in this network namespace. Start the member with its \
             usual settings (this does not require a quorum). If it runs in a container, run this \
             command in the same container or pod"
        ),
        _ => format!("cannot query the member running on {dir}: {error}. Check its log, and run this command as \
                      root or as the user that runs the member"),
    })
}
