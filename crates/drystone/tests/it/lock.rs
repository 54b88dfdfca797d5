//! The command of `ctl lock`: it never runs beside the next holder's, and behaves as if it had been started directly.

use crate::{DRYSTONE, path_with_drystone, program, stdout_of};
use drystone_api::etcdserverpb::StatusRequest;
use drystone_client::Keys;
use drystone_cluster::{Cluster, Launch, Stop};
use drystone_process::{Process, Signal, awaited};
use std::fs;
use std::io::Write as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// Records that it works until the file `work` is gone, which also ends it after a failed test.
const WORKER: &str = "touch work; while [ -e work ]; do echo first >> work; sleep 0.05; done";
/// Long enough for a first command that is still running to show.
const SECOND: &str = "echo second >> work; sleep 1";

/// A cluster, and a directory in which commands run.
struct Site {
    cluster: Cluster,
    dir: TempDir,
}

impl Site {
    async fn start(members: usize) -> Site {
        let cluster = Cluster::start(&program(), &Launch::of(members)).await.unwrap();
        let site = Site { cluster, dir: tempfile::tempdir().unwrap() };
        fs::write(site.dir.path().join("worker"), WORKER).unwrap();
        site
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.dir).env("PATH", path_with_drystone());
        command.env("ETCDCTL_ENDPOINTS", self.cluster.endpoints().join(","));
        command
    }

    /// Starts `ctl lock` with a shell script as its command.
    fn lock(&self, name: &str, flags: &[&str], script: &str) -> Process {
        let mut lock = self.command(DRYSTONE);
        lock.args(["ctl", "lock", "job"]).args(flags).args(["--", "sh", "-c", script]);
        Process::start(&mut lock, &self.dir.path().join(format!("{name}.log"))).unwrap()
    }

    /// A holder whose script has started the worker, and a waiter behind it.
    async fn holder_and_waiter(&self, flags: &[&str], script: &str) -> (Process, Process) {
        let holder = self.lock("holder", flags, script);
        self.wait_for("work", "first");
        let mut waiter = self.lock("waiter", &["--ttl=60"], SECOND);
        let kv = self.cluster.client().kv();
        while kv.range(Keys::prefix("job/")).await.map_or(true, |found| found.count < 2) {
            assert_eq!(waiter.ended(), None, "{}", waiter.log());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        (holder, waiter)
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.dir.path().join(file)).unwrap_or_default()
    }

    fn wait_for(&self, file: &str, text: &str) {
        awaited(|| {
            let found = self.read(file);
            if found.contains(text) { Ok(()) } else { Err(format!("{file} lacks {text}: {found}")) }
        });
    }

    fn assert_no_overlap(&self, mut waiter: Process) {
        assert!(waiter.wait_for_end().success(), "{}", waiter.log());
        assert_eq!(self.read("work").split_once("second\n").unwrap().1, "");
    }

    async fn leader(&self) -> usize {
        let leader = self.cluster.client().status(StatusRequest {}).await.unwrap().leader;
        self.cluster.members().iter().position(|it| it.id() == leader).unwrap()
    }
}

fn assert_fails(mut lock: Process, code: i32, cause: &str) {
    assert_eq!(lock.wait_for_end().code(), Some(code), "{}", lock.log());
    assert!(lock.log().contains(cause), "{}", lock.log());
}

/// Regression: the holder gave up its lease during the outage, but its command kept running.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_quorum_stops_the_command_although_the_cluster_keeps_the_lease() {
    let mut site = Site::start(3).await;
    let script = "trap 'echo TERM > signals' TERM; (trap '' TERM; . ./worker) & wait; wait";
    let (holder, waiter) = site.holder_and_waiter(&["--ttl=8"], script).await;

    let leader = site.leader().await;
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    for follower in followers {
        site.cluster.member_mut(follower).stop(Stop::Kill).await.unwrap();
    }
    assert_fails(holder, 1, "the command was stopped, because the lock could not be renewed");
    assert_eq!(site.read("signals"), "TERM\n");

    followers.into_iter().for_each(|it| site.cluster.member_mut(it).spawn().unwrap());
    site.assert_no_overlap(waiter);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_holder_that_is_cut_off_stops_its_command_before_the_lease_expires() {
    // `timeout` leaves the script's process group.
    for script in [
        "trap '' TERM; . ./worker",
        "timeout 600 sh -c \"trap '' TERM; . ./worker\"; true",
        "drystone ctl lock inner --ttl=60 -- sh -c \"trap '' TERM; . ./worker\"",
    ] {
        let site = Site::start(3).await;
        let member = (site.leader().await + 1) % 3;
        let endpoint = format!("--endpoints={}", site.cluster.endpoints()[member]);
        let (holder, waiter) = site.holder_and_waiter(&["--ttl=8", &endpoint], script).await;

        site.cluster.members()[member].signal(Signal::STOP).unwrap();
        assert_fails(holder, 1, "the command was stopped");
        site.cluster.members()[member].signal(Signal::CONT).unwrap();
        site.assert_no_overlap(waiter);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_does_not_outlive_the_lease_of_a_killed_or_suspended_holder() {
    // Only the second worker leaves the script's process group.
    let script = "trap '' TERM; . ./worker & timeout 600 sh -c \"trap '' TERM; . ./worker\"; wait";
    // Here, that worker has also lost its parent.
    let orphan = "(timeout 600 sh -c \"trap '' TERM; sleep 2; . ./worker\" &); sleep 600";
    // Here, it has a session of its own, as under `su -c`.
    let session = "setsid --wait --fork sh -c \"trap '' TERM; . ./worker\"";
    for (signal, script) in [
        (Signal::KILL, script),
        (Signal::STOP, script),
        (Signal::KILL, orphan),
        (Signal::STOP, session),
    ] {
        let site = Site::start(1).await;
        let (holder, waiter) = site.holder_and_waiter(&["--ttl=6"], script).await;

        holder.signal(signal).unwrap();
        site.assert_no_overlap(waiter);
        if signal == Signal::STOP {
            holder.signal(Signal::CONT).unwrap();
            assert_fails(holder, 1, "the command was stopped");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_leader_and_a_paused_member_stop_no_command() {
    let mut site = Site::start(3).await;
    let (mut holder, waiter) = site.holder_and_waiter(&["--ttl=12"], ". ./worker").await;

    let leader = site.leader().await;
    site.cluster.member_mut(leader).restart(Stop::Kill).await.unwrap();
    let leader = site.leader().await;
    site.cluster.members()[leader].signal(Signal::STOP).unwrap();
    tokio::time::sleep(Duration::from_secs(13)).await;
    site.cluster.members()[leader].signal(Signal::CONT).unwrap();

    assert_eq!(holder.ended(), None, "{}", holder.log());
    holder.signal(Signal::TERM).unwrap();
    assert_fails(holder, 255, "SIGTERM");
    site.assert_no_overlap(waiter);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_key_stops_the_command_and_is_a_failure() {
    let site = Site::start(1).await;
    let delete = "drystone ctl del $ETCD_LOCK_KEY";
    for script in [format!("{delete}; . ./worker"), delete.to_owned()] {
        assert_fails(
            site.lock("holder", &[], &script),
            1,
            "the lock was lost while the command ran",
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_command_keeps_the_lock_until_its_children_have_cleaned_up() {
    let site = Site::start(1).await;
    let script =
        "(trap 'sleep 1; echo first >> work; touch cleaned; exit' TERM; . ./worker) & wait";
    let (holder, waiter) = site.holder_and_waiter(&["--ttl=60"], script).await;

    holder.signal(Signal::TERM).unwrap();
    assert_fails(holder, 255, "SIGTERM");
    site.assert_no_overlap(waiter);
    assert!(site.dir.path().join("cleaned").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupt_spares_a_step_that_the_command_runs_in_another_group() {
    let site = Site::start(1).await;
    let script = "exec 2> /dev/null; trap 'touch interrupted' INT
        timeout 600 sh -c 'echo first >> work; until [ -e interrupted ]; do sleep 0.05; done; sleep 1; touch done' &
        wait; wait";
    let (mut holder, waiter) = site.holder_and_waiter(&["--ttl=60"], script).await;

    holder.signal(Signal::INT).unwrap();
    holder.wait_for_end();
    site.assert_no_overlap(waiter);
    assert!(site.dir.path().join("done").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_gets_signals_but_not_those_that_nohup_ignores() {
    let site = Site::start(1).await;
    let script = "for name in HUP USR1 USR2 WINCH; do trap \"echo $name >> signals\" $name; done
        trap 'exit 7' TERM; touch work; while [ -e work ]; do echo first >> work; sleep 0.05 & wait; done";
    let mut nohup = site.command("nohup");
    nohup.args([DRYSTONE, "ctl", "lock", "job", "--ttl=60", "--", "sh", "-c", script]);
    let holder = Process::start(&mut nohup, &site.dir.path().join("log")).unwrap();
    site.wait_for("work", "first\nfirst");

    holder.signal(Signal::HUP).unwrap();
    for (signal, name) in [(Signal::USR1, "USR1"), (Signal::USR2, "USR2"), (Signal::WINCH, "WINCH")]
    {
        holder.signal(signal).unwrap();
        site.wait_for("signals", name);
    }
    holder.signal(Signal::TERM).unwrap();
    assert_fails(holder, 7, "exit status 7");
    assert_eq!(site.read("signals"), "USR1\nUSR2\nWINCH\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_succeeds_may_leave_a_background_process() {
    let site = Site::start(1).await;
    let script = "(while [ -e worker -a ! -e released ]; do sleep 0.05; done; echo alive > after) >&- 2>&- &";
    stdout_of(site.command(DRYSTONE).args(["ctl", "lock", "job", "--", "sh", "-c", script]));

    fs::write(site.dir.path().join("released"), "").unwrap();
    site.wait_for("after", "alive");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_fails_leaves_no_worker_beside_the_next_holder() {
    let site = Site::start(1).await;
    let script = ". ./worker & while [ -e worker -a ! -e fail ]; do sleep 0.05; done; exit 3";
    let (holder, waiter) = site.holder_and_waiter(&["--ttl=60"], script).await;

    fs::write(site.dir.path().join("fail"), "").unwrap();
    assert_fails(holder, 3, "exit status 3");
    site.assert_no_overlap(waiter);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_fails_spares_a_daemon() {
    let site = Site::start(1).await;
    let script = "setsid --fork sh worker; until [ -e work ]; do sleep 0.05; done; exit 3";
    assert_fails(site.lock("holder", &[], script), 3, "exit status 3");

    fs::write(site.dir.path().join("work"), "").unwrap();
    site.wait_for("work", "first");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_starts_a_session_keeps_the_lock() {
    let site = Site::start(1).await;
    let (holder, waiter) = site.holder_and_waiter(&["--ttl=60"], "exec setsid sh worker").await;

    holder.signal(Signal::TERM).unwrap();
    assert_fails(holder, 255, "SIGTERM");
    site.assert_no_overlap(waiter);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_guard_ends_the_command() {
    let site = Site::start(1).await;
    let script = "echo $PPID > guard; (timeout 600 sh worker &); setsid --wait --fork sh worker";
    let (holder, waiter) = site.holder_and_waiter(&["--ttl=60"], script).await;

    stdout_of(site.command("kill").args(["-KILL", site.read("guard").trim()]));
    assert_fails(holder, 1, "lock-guard, was killed");
    site.assert_no_overlap(waiter);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_fails_spares_the_children_that_lock_has_inherited() {
    let site = Site::start(1).await;
    let script = "(until [ -e started ]; do sleep 0.05; done; timeout 600 sh worker) >&- 2>&- &
        exec drystone ctl lock job -- sh -c 'touch started; until [ -e work ]; do sleep 0.05; done; exit 3'";
    let log = site.dir.path().join("log");
    let mut holder = Process::start(site.command("sh").args(["-c", script]), &log).unwrap();
    assert_eq!(holder.wait_for_end().code(), Some(3));

    fs::write(site.dir.path().join("work"), "").unwrap();
    site.wait_for("work", "first");
}

/// An interactive shell on a terminal of its own.
struct Terminal(Child);

impl Terminal {
    fn open(site: &Site) -> Terminal {
        let mut script = site.command("script");
        script.args(["--quiet", "--flush", "--command", "bash --norc -i", "screen"]);
        script.env("SHELL", "/bin/sh").env("HISTFILE", "");
        Terminal(script.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap())
    }

    fn press(&mut self, keys: &str) {
        self.0.stdin.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_keeps_the_terminal_at_a_prompt_and_in_a_script() {
    for line in [
        "drystone ctl lock job --ttl=60 -- sh ask",
        "bash -c 'drystone ctl lock job --ttl=60 -- sh ask; echo ended $?'",
        // Here, the terminal stops only the command's child.
        "bash -c 'drystone ctl lock job --ttl=60 -- timeout --foreground 600 sh ask; echo ended $?'",
    ] {
        let site = Site::start(1).await;
        let ask = "echo ready > state; while read answer < /dev/tty; do echo $answer > state; done";
        fs::write(site.dir.path().join("ask"), ask).unwrap();
        let mut terminal = Terminal::open(&site);
        terminal.press(&format!("{line}\n"));
        site.wait_for("state", "ready");
        terminal.press("before\n");
        site.wait_for("state", "before");

        // Ctrl-Z returns to the prompt, and `fg` to the command.
        terminal.press("\x1a");
        site.wait_for("screen", "Stopped");
        terminal.press("echo at the prompt > state; fg\n");
        site.wait_for("state", "at the prompt");
        terminal.press("after\n");
        site.wait_for("state", "after");

        // Ctrl-C ends the command, which releases the lock.
        terminal.press("\x03");
        site.wait_for("screen", "Error: ");
        terminal.press("drystone ctl get job/ --prefix --count-only -w fields > keys\n");
        site.wait_for("keys", "\"Count\" : 0");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pager_gets_the_terminal_back_and_a_background_job_can_be_killed() {
    let site = Site::start(1).await;
    let ask = "echo ready > state; read answer < /dev/tty; echo $answer; . ./worker";
    let pager =
        "read answer; echo $answer > state; read key < /dev/tty; echo $key > state; rm work";
    fs::write(site.dir.path().join("ask"), ask).unwrap();
    fs::write(site.dir.path().join("pager"), pager).unwrap();
    let mut terminal = Terminal::open(&site);

    terminal
        .press("set -b; drystone ctl lock job --ttl=60 -- sh ask | sh pager; echo ended > state\n");
    site.wait_for("state", "ready");
    terminal.press("answer\n");
    site.wait_for("state", "answer");
    site.wait_for("work", "first");
    terminal.press("quit\n");
    site.wait_for("state", "ended");
    assert!(!site.read("screen").contains("Stopped"), "{}", site.read("screen"));

    terminal.press("drystone ctl lock job --ttl=60 -- sh ask &\n");
    site.wait_for("screen", "Stopped");
    terminal.press("kill %%\n");
    site.wait_for("screen", "SIGTERM");
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_terminal_each_signal_arrives_once_and_an_interrupted_command_leaves_no_worker() {
    let site = Site::start(1).await;
    let count = "for name in INT USR1 USR2; do trap \"echo $name >> signals\" $name; done
        trap 'exit 0' QUIT; ps -o ppid= -p $PPID > lock; ps -o pgid= -p $$ > group
        (trap '' USR1 USR2; . ./worker) & while [ -e worker ]; do wait; done";
    fs::write(site.dir.path().join("count"), count).unwrap();
    let mut terminal = Terminal::open(&site);
    terminal.press("drystone ctl lock job --ttl=60 -- sh count\n");
    site.wait_for("work", "first");

    let lock = site.read("lock").trim().to_owned();
    let group = format!("-{}", site.read("group").trim());
    let lock_group = stdout_of(site.command("ps").args(["-o", "pgid=", "-p", &lock]));
    assert_ne!(lock_group.trim(), site.read("group").trim());

    let mut expected = String::new();
    for (name, target) in [("INT", None), ("USR1", Some(&group)), ("INT", Some(&lock))] {
        match target {
            Some(target) => drop(stdout_of(site.command("kill").args(["-s", name, "--", target]))),
            None => terminal.press("\x03"),
        }
        expected += &format!("{name}\n");
        site.wait_for("signals", &expected);

        // A duplicate would arrive before this signal.
        stdout_of(site.command("kill").args(["-USR2", &lock]));
        expected += "USR2\n";
        site.wait_for("signals", &expected);
    }
    assert_eq!(site.read("signals"), expected);

    stdout_of(site.command("kill").args(["-QUIT", &lock]));
    site.assert_no_overlap(site.lock("waiter", &["--ttl=60"], SECOND));
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_terminal_no_worker_outlives_a_killed_or_suspended_job() {
    for keys in ["kill -KILL %%\n", "kill -KILL $!\n", "kill -STOP %%\n"] {
        let site = Site::start(1).await;
        let script =
            "trap '' TERM; . ./worker & timeout 600 sh -c \"trap '' TERM; . ./worker\"; wait";
        fs::write(site.dir.path().join("script"), script).unwrap();
        let mut terminal = Terminal::open(&site);
        terminal.press("drystone ctl lock job --ttl=6 -- sh script &\n");
        site.wait_for("work", &"first\n".repeat(10));

        terminal.press(keys);
        site.assert_no_overlap(site.lock("waiter", &["--ttl=60"], SECOND));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_leaves_no_worker_beside_the_next_holder() {
    for command in ["timeout 600 sh worker", "sh -c \"trap 'exit 0' INT; sh worker & wait\""] {
        let site = Site::start(1).await;
        let mut terminal = Terminal::open(&site);
        terminal.press(&format!("drystone ctl lock job --ttl=60 -- {command}\n"));
        site.wait_for("work", &"first\n".repeat(3));

        terminal.press("\x03");
        site.assert_no_overlap(site.lock("waiter", &["--ttl=60"], SECOND));
    }
}
