//! What a tenant's clients know stays true through restores, exports and moves.

use super::{Site, drystone, fails, run, with_tenant};
use drystone_api::transferpb::transfer_client::TransferClient;
use drystone_api::transferpb::{DescribeRequest, Empty, Step, step::Action};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

const REVISION: &str = "$(ctl get a -w fields | awk '/\"Revision\"/ {print $3}')";
const GRANT: &str = "$(printf %x 0x$(ada lease grant 600 | cut -d' ' -f2))";
/// Everything that a client can remember of the keys, except mod revisions.
pub(super) const PAIRS: &str =
    "ada get '' --prefix -w fields | grep -E '\"(Key|CreateRevision|Version|Value|Lease)\"'";

pub(super) async fn without_tenant() -> Site {
    let site = Site::start(&drystone(), &["--bcrypt-cost=4", "--max-request-bytes=9000"]).await;
    site.run("ctl user add root:pw; ctl user grant-role root root; ctl auth enable");
    site
}

pub(super) fn move_to(target: &Site) -> String {
    format!("ctl tenant move ada -y --to {}", target.cluster.endpoints()[0])
}

/// The response to one renewal of a lease in hexadecimal digits, with its headers.
fn renew(site: &Site, lease: &str) -> String {
    let script = format!(
        r#"token=$(curl -s $ETCDCTL_ENDPOINTS/v3/auth/authenticate -d '{{"name":"ada","password":"pw"}}' | sed 's/.*"token":"//; s/".*//')
           curl -si $ETCDCTL_ENDPOINTS/v3/lease/keepalive -H "Authorization: $token" -d '{{"ID":'$((0x{lease}))'}}'"#
    );
    run(site, &script)
}

fn root_client(site: &Site) -> drystone_client::Client {
    let endpoint = drystone_client::Endpoint::parse(&site.cluster.endpoints()[0]).unwrap();
    let mut config = drystone_client::Config::new(vec![endpoint]);
    config.credentials =
        drystone_client::Credentials::Password { user: "root".into(), password: "pw".into() };
    drystone_client::Client::new(config).unwrap()
}

/// Leaves the target with the incomplete copy of a move whose command has died.
async fn abandon_move(source: &Site, target: &Site) {
    let request = DescribeRequest { name: "ada".into(), scan: false };
    let found = root_client(source)
        .read_with("test", request, |to, it| async { TransferClient::new(to).describe(it).await })
        .await;
    abandon(target, Action::Arrive(found.unwrap().account.unwrap())).await;
}

/// Takes one step, like a command that dies afterwards.
async fn abandon(site: &Site, action: Action) {
    let client = root_client(site);
    let request = DescribeRequest { name: "ada".into(), scan: false };
    let found = client
        .read_with("test", request, |to, it| async { TransferClient::new(to).describe(it).await });
    let found = found.await.unwrap();
    let tenant_version = found.account.and_then(|it| it.tenant).map_or(0, |it| it.version);
    let step = Step {
        name: "ada".into(),
        transfer_id: found.transfer_id,
        tenant_version,
        action: Some(action),
    };
    client
        .read_with("test", step, |to, it| async { TransferClient::new(to).advance(it).await })
        .await
        .unwrap();
}

#[tokio::test]
async fn a_restore_keeps_numbers_history_watches_and_the_keys_of_live_leases() {
    let site = with_tenant(&[]).await;
    run(&site, "ada put a 1; ada put a 2; ada put b 1");
    let plain = run(&site, PAIRS);
    run(
        &site,
        &format!(
            "early={GRANT}; ada put lock/$early '' --lease $early; echo {REVISION} > point
         late={GRANT}; ada put lock/$late '' --lease $late; ada del lock/$early; ada del a c"
        ),
    );
    let leased = run(&site, PAIRS);

    let events = run(&site, &format!(
        "ada put b 2 > /dev/null; ada put c 1 > /dev/null; echo {REVISION} > later
         ETCDCTL_USER=ada:pw drystone ctl watch '' --prefix --rev $(cat later) > events & trap \"kill $!\" EXIT
         see() {{ timeout 30 sh -c \"until grep -q $1 events; do sleep 0.1; done\"; }}
         see PUT; ctl tenant restore ada -y --to $(cat point) > /dev/null; ada put end 1 > /dev/null; see end; cat events"
    ));
    assert_eq!(events, "PUT\nc\n1\nPUT\nb\n1\nDELETE\nc\n\nPUT\na\n2\nPUT\na\n2\nPUT\nend\n1\n");
    run(&site, "ada del end");
    fails(&site, "ctl tenant restore ada -y --to $(($(cat later) + 1))", "was being restored");
    assert_eq!(run(&site, PAIRS), plain + &leased);

    run(&site, "ctl tenant restore ada -y --to $(cat later)");
    assert_eq!(run(&site, "ada get a d"), "b\n2\nc\n1\n");
}

#[tokio::test]
async fn a_tenant_moves_there_and_back_with_its_password_limits_and_leases() {
    let old = with_tenant(&[]).await;
    let new = without_tenant().await;
    let lease = run(&old, &format!("printf {GRANT}"));
    run(
        &old,
        &format!(
            "ctl tenant update ada --max-watches 7; ada put a 1; ada put a 2; ada put l 1 --lease {lease}"
        ),
    );
    fails(&old, &move_to(&old), "already serves this tenant");
    run(&old, &format!("{} --dry-run", move_to(&new)));
    assert_eq!(run(&new, "ctl tenant list"), "");

    for (source, target) in [(&old, &new), (&new, &old)] {
        let pairs = run(source, PAIRS);
        let seen: i64 = run(source, &format!("printf {REVISION}")).parse().unwrap();
        run(source, &format!("{0}; {0}", move_to(target)));

        assert_eq!(run(target, PAIRS), pairs);
        assert!(renew(target, &lease).contains(r#""TTL":"600""#));
        fails(target, &format!("ada get a --rev {}", seen + 1), "compacted");
        run(
            target,
            "ctl tenant list -w json | grep -q '\"max_watches\":7'; ada del a; ada put b 1",
        );

        let refusal = renew(source, &lease).to_lowercase();
        assert!(
            refusal.contains("another cluster serves") && refusal.contains("connection: close"),
            "{refusal}"
        );
        run(
            source,
            "ctl tenant list | grep -q 'ada  *moved'; ctl tenant remove ada -y; ctl tenant resume ada",
        );
        fails(source, "ada get l --consistency s", "another cluster serves");
        fails(
            source,
            "echo new | ctl user passwd ada --interactive=false",
            "another cluster serves",
        );
        fails(
            source,
            "ctl snapshot save late.db; ctl tenant export ada out.db --snapshot late.db",
            "had already moved",
        );
        run(source, &format!("ctl tenant export ada out.db --snapshot late.db --at {seen}"));
        for write in ["put /tenants/ada/b 2", "del /tenants/ada/ --prefix", "del /ten --prefix"] {
            fails(source, &format!("ctl {write}"), "another cluster serves");
        }
        run(source, "ctl put /tenants/adb 1; ctl put /tenants/ada 1");
        run(target, "ctl put /tenants/ada/b 1");
        fails(source, "ctl tenant resume ada", "this copy is stale");
        fails(source, "ctl tenant restore ada --to 3 -y", "is served by another cluster");
    }

    // A forced return ends all sessions, which may have had other keys meanwhile.
    run(&new, "ctl tenant resume ada --force -y");
    assert_eq!(run(&new, "ada get '' --prefix; ada lease list"), "b\n1\nfound 0 leases\n");
}

#[tokio::test]
async fn a_freeze_stops_lease_clocks_and_an_export_then_stops_renewals() {
    let site = with_tenant(&[]).await;
    let lease = run(&site, &format!("printf {GRANT}"));
    run(
        &site,
        "ada put a 1 --lease $(ada lease grant 5 | cut -d' ' -f2); ctl tenant freeze ada; sleep 7",
    );
    assert_eq!(run(&site, "ada get a"), "a\n1\n");
    assert!(renew(&site, &lease).contains(r#""TTL":"600""#));

    run(&site, "ctl tenant export ada out.db; ada get a");
    assert!(renew(&site, &lease).contains("no longer renews"));

    for command in ["resume ada", "import ada out.db"] {
        fails(&site, &format!("ctl tenant {command} < /dev/null"), "nothing was changed");
        assert!(renew(&site, &lease).contains("no longer renews"));
    }
    assert!(
        run(&site, "ctl tenant resume ada -y 2>&1")
            .contains("Warning: tenant ada was frozen and exported")
    );
    assert!(renew(&site, &lease).contains(r#""TTL":"600""#));
    run(&site, &format!("ada put b 1; test {REVISION} -gt 2000000000"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_command_strands_no_tenant() {
    let site = with_tenant(&[]).await;
    run(&site, &format!("ada put a 1; echo {REVISION} > point"));
    abandon(&site, Action::Hold(1)).await;
    site.wait_for("ETCDCTL_USER=ada:pw ctl put a 2");

    abandon(&site, Action::BeginRestore(Empty {})).await;
    run(&site, "ctl tenant list | grep -q importing; ctl tenant restore ada -y --to $(cat point)");
    assert_eq!(run(&site, "ada get a"), "a\n1\n");
}

#[tokio::test]
async fn a_script_needs_yes_for_a_risky_import_into_an_empty_tenant() {
    let site = with_tenant(&[]).await;
    run(
        &site,
        "ctl tenant add bank --quota 1MiB; ctl put /tenants/bank/a 1; ada put a 2
         ctl tenant export ada running.db
         for name in ada bank; do ctl tenant freeze $name; ctl tenant export $name $name.db; done
         ctl tenant remove ada -y; ctl tenant purge ada -y; ctl tenant add ada --quota 1MiB",
    );
    let other = with_tenant(&[]).await;
    let import = |file| format!("ctl tenant import ada {}/{file}", site.dir.path().display());

    for (target, file, risk) in [
        (&site, "bank.db", "contains the data of tenant bank"),
        (&site, "ada.db", "an earlier tenant named ada"),
        (&other, "running.db", "was not stopped for this export"),
    ] {
        fails(target, &format!("{} < /dev/null", import(file)), risk);
        assert_eq!(run(target, "ctl get /tenants/ada/ --prefix"), "", "{file}");
    }

    // A frozen tenant that moves to another cluster has none of these risks.
    run(&other, &format!("{} < /dev/null", import("ada.db")));
    run(&site, &format!("{} --yes", import("ada.db")));
    for target in [&other, &site] {
        assert_eq!(run(target, "ctl get /tenants/ada/a --print-value-only"), "2\n");
    }
}

#[tokio::test]
async fn an_import_checks_whose_data_the_file_has_and_how_far_it_raises_the_revision() {
    let site = with_tenant(&[]).await;
    run(
        &site,
        "ctl tenant add bank --quota 1MiB; ctl put /tenants/bank/a 1; ctl tenant export bank bank.db",
    );
    fails(
        &site,
        "ctl tenant import ada bank.db --bump-revision 9000000000000 < /dev/null",
        "permanently",
    );
    let said = run(&site, "ctl tenant import ada bank.db -y 2>&1");
    assert!(said.contains("data of tenant bank") && said.contains("was not stopped"), "{said}");

    run(
        &site,
        "ctl tenant import bank bank.db -y --bump-revision 900000000000000; ctl tenant export bank high.db",
    );
    let other = with_tenant(&[]).await;
    fails(
        &other,
        &format!("ctl tenant import ada -y {}/high.db", site.dir.path().display()),
        "separate cluster",
    );

    for (setup, key) in [("ctl quota set / 1MB --per-folder", "k"), (":", "namespaces/kube-system")]
    {
        let shared = Site::start(&drystone(), &[]).await;
        shared.run(&format!("{setup}; ctl put /one/{key} 1; ctl snapshot save one.db; ctl put /two/{key} 2; ctl snapshot save two.db"));
        let import = format!("ctl tenant import ada -y {}", shared.dir.path().display());
        run(&other, &format!("{import}/one.db"));
        fails(&other, &format!("{import}/two.db"), "several customers");
        fails(&other, &format!("{import}/two.db --folder /three/"), "has no keys in /three/");
        fails(&other, &format!("{import}/two.db --folder="), "--folder is empty");
        assert!(run(&other, &format!("{import}/two.db --all-folders")).contains("has 2 keys"));
        run(&other, &format!("{import}/two.db --folder /two/"));
        assert_eq!(run(&other, "ada get '' --prefix"), format!("/two/{key}\n2\n"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_move_leaves_the_source_serving_and_a_sealed_copy_is_not_purged_by_accident() {
    let old = with_tenant(&[]).await;
    let new = without_tenant().await;
    abandon_move(&old, &new).await;
    for bytes in [10_000, 700_000] {
        run(&old, &format!("printf %0{bytes}d 0 | ada put big"));
        fails(&old, &move_to(&new), "key big is too large for the target");
    }
    fails(&new, "ctl tenant resume ada --force -y", "only part of the tenant's data");

    abandon(&new, Action::Seal(Empty {})).await;
    fails(
        &new,
        "ctl tenant remove ada -y; ctl tenant purge ada -y",
        "may already have stopped serving the tenant",
    );
    run(&new, "ctl tenant resume ada");
    run(&old, &format!("ada put big small; {}", move_to(&new)));
    assert_eq!(run(&new, "ada get big"), "big\nsmall\n");
}

#[tokio::test]
async fn a_dry_run_refuses_every_move_that_would_fail_and_neither_changes_the_target() {
    let old = with_tenant(&[]).await;
    run(&old, "for n in 1 2 3 4 5 6; do printf %08000d 0 | ada put $n; done");
    let flags = ["--bcrypt-cost=4", "--max-request-bytes=9000", "--quota-backend-bytes=100000"];
    let new = Site::start(&drystone(), &flags).await;
    new.run("ctl user add root:pw; ctl user grant-role root root; ctl auth enable");

    let large = "for n in $(seq 8); do printf %08000d 0 | ctl put large/$n; done";
    let compact =
        "ctl compact $(ctl put b 1 -w fields | awk '/\"Revision\"/ {print $3}') --physical";
    for (site, obstacle, text, remedy) in [
        (&new, "ctl auth disable", "tenants require authentication", "ctl auth enable"),
        (&new, "ctl user add ada:x", "user ada already exists", "ctl user delete ada"),
        (&new, "ctl role add ada", "role ada already exists", "ctl role delete ada"),
        (&new, "ctl put /tenants/ada/a 1", "already exist", "ctl del /tenants/ada/a"),
        (&new, "ctl quota set /tenants/ 1MiB", "overlap", "ctl quota remove /tenants/"),
        (&new, large, "raise --quota-backend-bytes", &format!("ctl del large --prefix; {compact}")),
        (&old, "printf %010000d 0 | ada put big", "key big is too large", "ada del big"),
    ] {
        run(site, obstacle);
        for mode in ["--dry-run", ""] {
            fails(&old, &format!("{} {mode}", move_to(&new)), text);
        }
        run(site, remedy);
        assert!(!run(&new, "ctl tenant list").contains("ada"), "{obstacle}");
    }
    run(&old, &format!("{0} --dry-run; {0}", move_to(&new)));
}

#[tokio::test]
async fn a_restore_overwrites_a_key_that_has_since_lost_its_lease() {
    let site = with_tenant(&[]).await;
    let lease = run(&site, &format!("printf {GRANT}"));
    run(&site, &format!("ada put a 1 --lease {lease}; ctl snapshot save all.db"));
    run(&site, &format!("ada lease revoke {lease}; ada put a 2"));

    run(&site, "ctl tenant restore ada -y --to all.db");
    assert_eq!(run(&site, "ada get a"), "a\n1\n");
}

#[tokio::test]
async fn after_an_export_only_clients_that_ran_elsewhere_must_list_again() {
    for end_freeze in ["resume ada -y", "restore ada -y --to 3"] {
        let site = with_tenant(&[]).await;
        run(&site, "ada put a 1; ada put a 2; ctl tenant freeze ada; ctl tenant export ada out.db");

        run(&site, &format!(
            "watch() {{ ETCDCTL_USER=ada:pw timeout 60 drystone ctl watch a --rev $1 > $2 2>&1 & pids=\"${{pids:-}} $!\"; }}
             see() {{ timeout 30 sh -c \"until grep -q $1 $2; do sleep 0.1; done\"; }}
             trap 'kill $pids 2> /dev/null || true' EXIT
             watch 1000000009 early; watch 2 stayed; see PUT stayed
             ctl tenant {end_freeze}; ada put a last
             watch 1000000009 late; watch 4 resumed
             see compacted early; see compacted late; see last stayed; see last resumed"
        ));
        assert_eq!(run(&site, "ada get a --rev 2"), "a\n1\n");
        fails(&site, "ada get a --rev 1000000008", "compacted");
    }
}

#[tokio::test]
async fn a_cluster_restore_never_changes_where_a_tenant_is_served() {
    let old = with_tenant(&[]).await;
    let new = without_tenant().await;
    let state = |site| run(site, "ctl tenant list | awk '$1 == \"ada\" {printf $2}'");
    run(&old, "ada put a old; ctl snapshot save before.db; printf %020000d 0 | ada put big");
    abandon_move(&old, &new).await;
    run(&new, "ctl put other 1; ctl snapshot save during.db");
    run(
        &old,
        &format!(
            "ada del big; {}; ctl tenant remove ada -y; ctl tenant purge ada -y",
            move_to(&new)
        ),
    );
    run(&new, &format!("ada put a new; ada put l 1 --lease {GRANT}"));
    let pairs = run(&new, PAIRS);

    for flag in ["", "--restore-users"] {
        let plan = run(&new, &format!("ctl cluster restore during.db -y {flag} 2>&1"));
        assert!(plan.contains("keep their current keys"), "{plan}");
        assert_eq!(run(&new, PAIRS), pairs);
        run(&new, &format!("ctl cluster rollback -y {flag}"));
        assert_eq!(run(&new, PAIRS), pairs);
    }

    for (command, expected) in
        [("restore before.db", "moved"), ("rollback", "moved"), ("restore before.db", "moved")]
    {
        run(&old, &format!("ctl cluster {command} -y --restore-users"));
        assert_eq!(state(&old), expected);
    }

    // Once the tenant is back, it is restored like any other.
    run(&new, &move_to(&old));
    assert_eq!(run(&old, PAIRS), pairs);
    run(
        &old,
        "ctl tenant remove ada -y; ctl tenant purge ada -y; ctl cluster restore before.db -y --restore-users",
    );
    assert_eq!(run(&old, "ada get a"), "a\nold\n");
}

#[tokio::test]
async fn a_tenant_that_moved_in_outlasts_the_restore_of_an_earlier_state() {
    let old = with_tenant(&[]).await;
    let new = without_tenant().await;
    run(&new, "ctl put other 1; ctl snapshot save before.db; ctl put other 2");
    run(&new, "ctl role add ada; ctl snapshot save name.db; ctl role delete ada");
    run(&new, "ctl quota set /t 1MiB; ctl snapshot save quota.db; ctl quota remove /t");
    run(&old, &format!("ada put a old; {}", move_to(&new)));
    run(&new, &format!("ada put a new; ada put l 1 --lease {GRANT}"));
    run(&new, "ctl role add extra; ctl user grant-role ada extra");
    // This clears the record of the move.
    run(
        &new,
        "ctl tenant freeze ada; ctl tenant export ada a.db; ctl tenant resume ada --bump-revision 0",
    );
    let state = format!("{PAIRS}; ctl tenant list | awk 'NF {{print $1, $2, $(NF - 2), $NF}}'");
    let expected = run(&new, &state);

    for (command, other) in [
        ("restore before.db --restore-users", 1),
        ("rollback --restore-users", 2),
        ("restore name.db", 2),
    ] {
        run(&new, &format!("ctl cluster {command} -y"));
        assert_eq!(run(&new, &state), expected);
        assert_eq!(run(&new, "ctl get other"), format!("other\n{other}\n"));
    }
    for source in ["quota", "name"] {
        for mode in ["--dry-run", "-y"] {
            fails(
                &new,
                &format!("ctl cluster restore {source}.db --restore-users {mode}"),
                "Pass --keep-users",
            );
        }
        assert_eq!(run(&new, &state), expected);
    }
}

#[tokio::test]
async fn the_largest_value_is_restored_and_moved_and_its_mod_revision_only_rises() {
    let old = with_tenant(&["--max-request-bytes=9000"]).await;
    let new = without_tenant().await;
    run(
        &old,
        "for n in $(seq 8970 -4 8900); do if printf %0${n}d 0 | ada put a; then break; fi; done",
    );
    let pairs = run(&old, PAIRS);
    assert!(pairs.len() > 8900);
    run(&old, &format!("point={REVISION}; ada del a; ctl tenant restore ada -y --to $point"));

    let modified = |site| {
        run(site, "ada get a -w fields | awk '/ModRevision/ {printf $3}'").parse::<i64>().unwrap()
    };
    for (source, target) in [(&old, &new), (&new, &old)] {
        let before = modified(source);
        run(source, &move_to(target));
        assert_eq!(run(target, PAIRS), pairs);
        assert!(modified(target) >= before);
    }
}

#[tokio::test]
async fn an_export_removes_only_the_files_of_killed_exports() {
    let site = with_tenant(&[]).await;
    let left = run(
        &site,
        "ada put a 1 >&2; for name in KILLED ACTIVE -mine; do echo data > .export$name.part; done
        flock .exportACTIVE.part drystone ctl tenant export ada a.db >&2; LC_ALL=C ls .export*",
    );
    assert_eq!(left, ".export-mine.part\n.exportACTIVE.part\n");
}

/// Forwards connections to the member, at this rate in each direction. Returns its endpoint.
async fn slow_link(site: &Site, bytes_per_second: u32) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    let member = site.cluster.endpoints()[0].replace("http://", "");
    let forward = move |mut from: OwnedReadHalf, mut to: OwnedWriteHalf| async move {
        let mut buffer = [0; 8192];
        while let Ok(count @ 1..) = from.read(&mut buffer).await
            && to.write_all(&buffer[..count]).await.is_ok()
        {
            let count = u32::try_from(count).unwrap();
            tokio::time::sleep(Duration::from_secs(1) * count / bytes_per_second).await;
        }
    };
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let client = client.into_split();
            let member = TcpStream::connect(&member).await.unwrap().into_split();
            tokio::spawn(forward(client.0, member.1));
            tokio::spawn(forward(member.0, client.1));
        }
    });
    endpoint
}

/// Imports `new` values of 100 kB over 800 kbit/s with the default timeouts, in place of `old` ones.
async fn import_slowly(old: usize, new: usize) {
    let site = with_tenant(&[]).await;
    let fill = |count| {
        format!(
            "for n in $(seq {count}); do head -c 100000 /dev/zero | tr '\\0' x | ada put $n; done"
        )
    };
    run(
        &site,
        &format!("ctl tenant update ada --quota 20MiB; {}; ctl tenant export ada a.db", fill(new)),
    );
    run(&site, &format!("ada del '' --prefix; {}", fill(old)));

    let link = slow_link(&site, 100_000).await;
    run(
        &site,
        &format!(
            "unset ETCDCTL_COMMAND_TIMEOUT; ETCDCTL_ENDPOINTS={link} ctl tenant import ada a.db -y"
        ),
    );
    assert_eq!(run(&site, "ada get '' --prefix --keys-only | grep -c ."), format!("{new}\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_over_a_slow_link_does_not_time_out() {
    import_slowly(0, 7).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_keeps_its_hold_while_it_slowly_saves_the_old_keys() {
    import_slowly(42, 1).await;
}
