//! A permission check, for a user with few and with many ranges.

use criterion::Criterion;
use drystone_auth::{Auth, Identity, Need, Permission, PermissionKind};
use drystone_backend::Batch;
use drystone_types::KeyRange;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut criterion = Criterion::default().configure_from_args();
    for ranges in [1, 1_000] {
        let (mut auth, batch) = (Auth::default(), &mut Batch::new());
        for name in ["root", "app"] {
            auth.add_user(batch, name, None, true)?;
            auth.add_role(batch, name)?;
            auth.grant_role(batch, name, name)?;
        }
        for n in 0..ranges {
            auth.grant_permission(
                batch,
                "app",
                Permission::new(PermissionKind::Read, format!("{n}/"), format!("{n}0")),
            )?;
        }
        auth.enable(batch)?;
        let user = Identity { user: "app".to_owned(), revision: auth.revision() };
        let needs = [Need::Read(KeyRange::key(format!("{}/key", ranges / 2)))];
        criterion.bench_function(&format!("decide/{ranges}"), |bencher| {
            bencher.iter(|| auth.decide(Some(&user), &needs).expect("it is allowed"));
        });
    }
    Ok(())
}
