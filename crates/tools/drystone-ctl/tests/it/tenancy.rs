//! Quotas and tenants with a server in memory.

use crate::fake::Fake;
use crate::line;

#[tokio::test]
async fn sizes_are_confirmed_in_the_unit_that_was_typed() {
    let fake = Fake::start().await;
    for (command, expected) in [
        ("quota set /a/ 200MiB", "Prefix /a/ has a quota of 200 MiB.\n"),
        ("quota set /a/ 200MB", "Prefix /a/ has a quota of 200 MB.\n"),
        ("quota set /a/ 200MiB -w json", "\"quota_bytes\":209715200,"),
        ("tenant add shop --quota 1.5Gi", " and a quota of 1.5 GiB.\n"),
        (
            "tenant update shop --quota 2048MiB --max-read-rate 10MiB",
            "Updated tenant shop: quota 2048 MiB, read rate limit 10 MiB/s.\n",
        ),
    ] {
        let (code, out, err) = line(&format!("{command} --endpoints {}", fake.address)).await;
        assert!(code == 0 && out.contains(expected), "{command}: {out}{err}");
    }
}
