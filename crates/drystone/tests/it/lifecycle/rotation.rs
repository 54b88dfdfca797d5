//! Who can read a rotated log if the member cannot give it the previous file's group.

use super::site::Site;
use crate::process::{has_namespaces, with_private_mounts};
use crate::run;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};

/// It has no ID in the member's user namespace.
const READERS: u32 = 4_321;

#[test]
fn the_read_permission_of_one_group_does_not_pass_to_another() {
    if !has_namespaces() {
        return;
    }
    let mut site = Site::new();
    let files = ["audit.log", "access.log"].map(|name| site.path(name));
    for file in &files {
        fs::write(file, "").unwrap();
        fs::set_permissions(file, Permissions::from_mode(0o640)).unwrap();
        if chown(file, None, Some(READERS)).is_err() {
            return drystone_process::skip("root, to change the group of a file");
        }
    }

    let flags = [
        &format!("--audit-log-path={}", files[0].display()),
        "--audit-log-maxsize=1",
        &format!("--drystone-access-log={}", files[1].display()),
        "--enable-log-rotation",
        r#"--log-rotation-config-json={"maxsize":1}"#,
        &format!("--log-outputs={}", site.text("server.log")),
    ];
    site.start_command(with_private_mounts("true"), 0, &[0], &flags);
    site.ask(0, "put ready v");

    let endpoint = site.endpoints(&[0]);
    for file in &files {
        let new = site.awaited(|| {
            run(&["bench", "put", "--endpoints", &endpoint, "--total=2000", "--key-size=1024"])?;
            let found = file.metadata().ok().filter(|found| found.gid() != READERS);
            found.ok_or(format!("{} was not rotated", file.display()))
        });
        assert_eq!(new.mode() & 0o777, 0o600, "{}", file.display());
    }
}
