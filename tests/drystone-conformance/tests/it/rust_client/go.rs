//! Against a Go program that uses etcd's own packages.

use super::{session, start, until_count};
use crate::clients::go_program;
use drystone_client::Kv;
use drystone_cluster::Program;

/// Turns of both programs together, for the lock and again for the election. Also in `contend/main.go`.
const TURNS: i64 = 1_000;

/// Each program writes the key `turns` when it gets its turn, waits until the other is in line, and
/// writes it again. If the two ever overlap or skip the line, its version is wrong.
async fn take_turn(kv: &Kv, name: &str, turn: i64) {
    let write =
        async || kv.put("turns", "").prev_kv().await.unwrap().prev_kv.map_or(0, |it| it.version);
    assert_eq!(write().await, 2 * turn, "{name}");
    if turn % TURNS == 0 {
        kv.barrier(format!("start-{name}")).release().await.unwrap();
    }
    until_count(kv, &format!("{name}/"), 2).await;
    assert_eq!(write().await, 2 * turn + 1, "{name}");
}

pub(super) async fn go_and_rust_take_turns(program: &Program) {
    let Some(contend) = go_program("./contend".as_ref()).await else { return };
    let (cluster, kv) = start(program).await;
    for name in ["start-lock", "start-election"] {
        kv.barrier(name).hold().await.unwrap();
    }
    let go = async {
        let mut command = tokio::process::Command::new(&contend);
        let output = command.args(cluster.endpoints()).kill_on_drop(true).output().await.unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    let rust = async {
        let session = session(&kv).await;
        for turn in (0..TURNS).step_by(2) {
            let lock = session.lock("lock").await.unwrap();
            take_turn(&kv, "lock", turn).await;
            lock.unlock().await.unwrap();
        }
        kv.queue("to-go").push("item").await.unwrap();
        assert_eq!(kv.queue("to-rust").pop().await.unwrap(), "item");
        for turn in (TURNS..2 * TURNS).step_by(2) {
            let leadership = session.campaign("election", "rust").await.unwrap();
            assert_eq!(kv.leader("election").await.unwrap().unwrap(), "rust");
            take_turn(&kv, "election", turn).await;
            leadership.resign().await.unwrap();
        }
        session.enter_barrier("end", 2).await.unwrap().leave().await.unwrap();
    };
    tokio::join!(go, rust);
    assert_eq!(kv.get("turns").await.unwrap().unwrap().version, 4 * TURNS);
}
