//! Two members and a proxy that require client certificates. Each call has its own connection, so its address
//! identifies it in the logs.

use drystone_api::etcdserverpb::StatusResponse;
use drystone_api::methods::{Maintenance, Method};
use drystone_process::{Process, Urls, awaited};
use drystone_tls::testing::{Authority, Order};
use prost::Message;
use serde_json::Value;
use std::fs;
use std::process::Command;

const PROXY: usize = 3;
const TLS: &str = "--cert-file=server.crt --key-file=server.key --trusted-ca-file=ca.crt";
/// Every call claims to come from mallory, which neither a member nor the proxy may believe.
const FORGED: &str = "drystone-client: 192.0.2.1:1,bWFsbG9yeQ==,";

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Route {
    Leader,
    Follower,
    /// To the follower.
    Proxy,
}

struct Call {
    method: Method,
    address: String,
    operation: String,
    label: String,
}

pub(super) struct Rig {
    pub(super) urls: [Urls; 4],
    pub(super) leader: u64,
    pub(super) token: String,
    route: Route,
    /// The member that gets the calls, and where they are sent.
    member: usize,
    target: usize,
    calls: Vec<Call>,
    processes: Vec<Process>,
    dir: tempfile::TempDir,
}

impl Rig {
    pub(super) fn start(route: Route) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let ca = Authority::new("ca");
        fs::write(dir.path().join("ca.crt"), &ca.pem).unwrap();
        for (file, common_name) in [("server", ""), ("alice", "alice")] {
            let _ = ca.issue(&Order { common_name, ..Order::default() }).write(dir.path(), file);
        }

        let urls = std::array::from_fn(|_| Urls::free());
        let (token, calls, processes) = Default::default();
        let mut rig =
            Self { urls, leader: 0, token, route, member: 0, target: 0, calls, processes, dir };
        (0..2).for_each(|n| rig.start_member(n));
        awaited(|| rig.send(Method::Maintenance(Maintenance::Status), &()));
        let status = rig.response::<StatusResponse>();
        rig.leader = status.leader;
        let first_leads = status.header.unwrap().member_id == status.leader;
        rig.member = usize::from(first_leads != (route == Route::Leader));

        rig.target = if route == Route::Proxy { PROXY } else { rig.member };
        let [member, own] = [rig.member, PROXY].map(|n| rig.urls[n].client_address());
        rig.spawn(&format!(
            "grpc-proxy start --endpoints=https://{member} --listen-addr={own} {TLS} \
             --cert=server.crt --key=server.key --cacert=ca.crt"
        ));
        rig
    }

    pub(super) fn start_member(&mut self, n: usize) {
        let members = (0..=n.max(1)).map(|n| format!("m{n}={}", self.urls[n].peer));
        let [client, peer] = [self.urls[n].client_address(), &self.urls[n].peer];
        self.spawn(&format!(
            "--name=m{n} --initial-cluster={} --initial-cluster-state={} {TLS} --client-cert-auth \
             --listen-client-urls=https://{client} --advertise-client-urls=https://{client} \
             --listen-peer-urls={peer} --initial-advertise-peer-urls={peer} --bcrypt-cost=4 \
             --strict-reconfig-check=false --audit-log-path=audit{n} --drystone-access-log=access{n}",
            Vec::from_iter(members).join(","),
            if n < 2 { "new" } else { "existing" },
        ));
    }

    fn spawn(&mut self, args: &str) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_drystone"));
        command.env_clear().current_dir(&self.dir).args(args.split(' '));
        let log = self.dir.path().join(format!("log{}", self.processes.len()));
        self.processes.push(Process::start(&mut command, &log).unwrap());
    }

    fn curl(&self, n: usize, path: &str, args: &[&str]) -> String {
        let mut curl = Command::new("curl");
        curl.args(
            "-s -m 20 --noproxy * --cacert ca.crt --cert alice.crt --key alice.key".split(' '),
        );
        curl.args(args).arg(format!("https://{}{path}", self.urls[n].client_address()));
        String::from_utf8(curl.current_dir(&self.dir).output().unwrap().stdout).unwrap()
    }

    /// Returns the client's address.
    pub(super) fn send(&self, method: Method, message: &impl Message) -> Result<String, String> {
        let length = u32::try_from(message.encoded_len()).unwrap().to_be_bytes();
        let frame = [&[0], &length[..], &message.encode_to_vec()].concat();
        fs::write(self.dir.path().join("request"), frame).unwrap();

        let token = format!("token:{}", self.token);
        let grpc =
            "--http2 -H content-type:application/grpc --data-binary @request -o response -D -";
        let own = ["-H", &token, "-H", FORGED, "-w", "\n%{local_ip}:%{local_port}"];
        let head =
            self.curl(self.target, method.path(), &Vec::from_iter(grpc.split(' ').chain(own)));

        // As in etcd, only the leader accepts this call.
        let is_refused = method.name() == "MoveLeader" && self.route != Route::Leader;
        let status = if is_refused { "grpc-status: 9" } else { "grpc-status: 0" };
        let address = head.lines().last().unwrap().to_owned();
        head.contains(status).then_some(address).ok_or(format!("{method:?}: {head}"))
    }

    pub(super) fn response<T: Message + Default>(&self) -> T {
        T::decode(&fs::read(self.dir.path().join("response")).unwrap()[5..]).unwrap()
    }

    /// Calls the method whose path ends with `name`. `operation` is its name in the audit log, and `label` in the
    /// apply metric. They are empty where there is none.
    pub(super) fn call(
        &mut self,
        name: &str,
        operation: &str,
        label: &str,
        message: &impl Message,
    ) {
        let method = *Method::ALL.iter().find(|it| it.path().ends_with(name)).unwrap();
        let address = awaited(|| self.send(method, message));
        self.calls.push(Call { method, address, operation: operation.into(), label: label.into() });
    }

    fn expect_line(&self, file: &str, fields: [(&str, &str); 3]) {
        let has_fields = |line: &Value| fields.iter().all(|(name, value)| line[name] == *value);
        let line = awaited(|| {
            let text = fs::read_to_string(self.dir.path().join(file)).unwrap();
            let found = text.lines().flat_map(serde_json::from_str).find(has_fields);
            found.ok_or(format!("{file} lacks {fields:?}:\n{text}"))
        });
        assert_eq!(line["proxy"].is_string(), self.route == Route::Proxy, "{line}");
    }

    /// Checks what the calls have left behind, and returns their methods.
    pub(super) fn check(self) -> Vec<Method> {
        let metrics = self.curl(self.member, "/metrics", &[]);
        let count = |parts: &[&str]| -> usize {
            let line = metrics.lines().find(|line| parts.iter().all(|part| line.contains(part)));
            line.map_or(0, |line| line.rsplit(' ').next().unwrap().parse().unwrap())
        };

        for Call { method, address, operation, label } in &self.calls {
            let access = [("method", method.path()), ("peer", address), ("user", "alice")];
            self.expect_line(&format!("access{}", self.member), access);
            let name = format!("grpc_method=\"{}\"", method.name());
            let started = count(&["grpc_server_started_total", method.service(), &name]);
            assert!(
                started >= self.calls.iter().filter(|it| it.method == *method).count(),
                "{name}"
            );

            if !operation.is_empty() {
                let audit = [("operation", &**operation), ("address", address), ("user", "alice")];
                ["audit0", "audit1"].into_iter().for_each(|file| self.expect_line(file, audit));
            }
            if !label.is_empty() {
                let op = format!("op=\"{label}\"");
                let applied = count(&["etcd_server_apply_duration_seconds_count", &op, "true"]);
                assert_eq!(
                    applied,
                    self.calls.iter().filter(|it| it.label == *label).count(),
                    "{op}"
                );
            }
        }
        self.calls.iter().map(|call| call.method).collect()
    }
}
