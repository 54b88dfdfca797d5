// Real members and consoles on loopback, with their files in a temporary folder.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";

/** Only a failing test waits so long. */
export const WAIT_MS_MAX = 60_000;
const POLL_MS = 50;
const TXN_PUTS_MAX = 128;

const DRYSTONE = resolve(process.env.DRYSTONE_BIN ?? assert.fail("set DRYSTONE_BIN, or run `cargo xtask console`"));
// `ETCD_*` and `ETCDCTL_*` are meant for another cluster.
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("ETCD")));

/** Repeats `attempt` until it does not throw. */
export async function eventually(attempt) {
  for (const end = performance.now() + WAIT_MS_MAX; ; await setTimeout(POLL_MS)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > end) throw error;
    }
  }
}

// Below the ports that the system gives to connections, which could take one before the member does.
let nextPort = randomInt(13_000, 30_000);

export function freeUrl() {
  return eventually(async () => {
    const port = nextPort++;
    const server = createServer().listen(port, "127.0.0.1");
    await once(server, "listening");
    await once(server.close(), "close");
    return `http://127.0.0.1:${port}`;
  });
}

/** A call of the JSON gateway, where a `ctl` for each would take long. */
export async function call(url, path, body) {
  const response = await fetch(`${url}/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
  assert(response.ok, await response.text());
}

export async function kill(child) {
  if (child.pid && child.kill("SIGKILL")) await once(child, "exit");
}

export class Cluster {
  folder = mkdtempSync(join(tmpdir(), "drystone-console-"));
  backup = `file://${this.folder}/backup`;
  members = [];
  consoles = [];
  /** What the consoles have logged. */
  actions = [];
  #runs = [];
  #root = [];

  async start({ names = ["m1"], program = DRYSTONE, flags = [], hasBackup = false, hasAudit = false } = {}) {
    // A second call restarts the members with other flags.
    for (const name of names.slice(this.members.length)) this.members.push({ name, url: await freeUrl(), peer: await freeUrl() });
    const runs = this.members.map((member, at) => {
      const run = this.run(program, [
        `--name=${member.name}`, `--data-dir=data${at}`, "--log-level=error", "--bcrypt-cost=4",
        `--listen-client-urls=${member.url}`, `--advertise-client-urls=${member.url}`,
        `--listen-peer-urls=${member.peer}`, `--initial-advertise-peer-urls=${member.peer}`,
        `--initial-cluster=${this.members.map((it) => `${it.name}=${it.peer}`)}`,
        ...(hasBackup ? [`--backup-url=${this.backup}`, "--backup-interval=1s"] : []),
        ...(hasAudit ? [`--audit-log-path=audit${at}.log`] : []), ...flags,
      ]);
      member.child = run.child;
      return run;
    });
    await Promise.race([...runs, eventually(() => this.ctl("endpoint", "health"))]);
  }

  async stop() {
    await Promise.all(this.#runs.map((run) => kill(run.child)));
    rmSync(this.folder, { recursive: true });
  }

  /** A promise of the program's output, with the process as `child`. */
  run(program, args) {
    const run = promisify(execFile)(program, args, { cwd: this.folder, env: { ...env, XDG_STATE_HOME: this.folder }, encoding: "buffer" });
    run.catch(() => {}); // nobody waits for those that run until they are killed
    this.#runs.push(run);
    return run;
  }

  client(command, ...args) {
    const waits = ["dial", "command", "keepalive"].map((name) => `--${name}-timeout=${WAIT_MS_MAX}ms`);
    return this.run(DRYSTONE, [command, `--endpoints=${this.members.map((it) => it.url)}`, ...waits, ...args]);
  }

  async ctl(...args) {
    return String((await this.client("ctl", ...this.#root, ...args)).stdout).trim();
  }

  /** Starts a console, and returns its address. */
  async ui(...flags) {
    const run = this.client("ui", ...flags);
    this.consoles.push(run.child);
    createInterface(run.child.stderr).on("line", (line) => line.startsWith("{") && this.actions.push(JSON.parse(line)));
    return String(await Promise.race([run, once(run.child.stdout, "data")])).trim();
  }

  /** Each character of keys and values is one byte, here and in `get`. Returns the revision. */
  async put(pairs) {
    const quote = (text) => `"${Buffer.from(text, "latin1").toString("hex").replace(/../g, "\\x$&")}"`;
    const puts = Object.entries(pairs).map((pair) => `put ${pair.map(quote).join(" ")}\n`);
    for (;;) {
      const run = this.client("ctl", ...this.#root, "txn", "-w", "json");
      run.child.stdin.end(`\n${puts.splice(0, TXN_PUTS_MAX).join("")}\n\n`);
      const { header } = JSON.parse((await run).stdout);
      if (puts.length === 0) return header.revision;
    }
  }

  /** Writes `/many/DIGIT/NUMBER` for each number below `total`. */
  async fill(total) {
    const put = (number) => ({ requestPut: { key: btoa(`/many/${number % 10}/${number}`), value: btoa("v") } });
    for (let first = 0; first < total; first += TXN_PUTS_MAX) {
      const success = Array.from({ length: Math.min(TXN_PUTS_MAX, total - first) }, (_, at) => put(first + at));
      await call(this.members[0].url, "kv/txn", { success });
    }
  }

  async get(prefix = "") {
    const { kvs = [] } = JSON.parse(await this.ctl("get", "--prefix", prefix, "-w", "json"));
    return Object.fromEntries(kvs.map(({ key, value = "" }) => [atob(key), atob(value)]));
  }

  /** Compacts all history, once the backup has it. */
  async compact() {
    const revision = await this.put({ compacted: "1" });
    await this.archived(revision);
    await this.ctl("compaction", "--physical", String(revision));
  }

  /** The backup begins with its first base image, so wait for "now" before the first write. */
  archived(revision) {
    return eventually(() => this.ctl("du", `--snapshot=backup:${revision}`, `--backup=${this.backup}`));
  }

  async putWithLease(key, value) {
    const [, lease] = (await this.ctl("lease", "grant", "3600")).match(/lease 0*(\w+)/);
    return { lease, ...JSON.parse(await this.ctl("put", key, value, "--lease", lease, "-w", "json")).header };
  }

  /** Writes NAME.pem, which signs itself, and NAME-key.pem. */
  certificate(name) {
    return this.run("openssl", `req -x509 -newkey rsa:2048 -nodes -subj /CN=${name} -addext subjectAltName=IP:127.0.0.1 -keyout ${name}-key.pem -out ${name}.pem`.split(" "));
  }

  /** Every password is `pw`. `user` may write `/own/` and read `/shared/`. */
  async enableAuth(user, role) {
    await this.ctl("role", "add", role);
    await this.ctl("role", "grant-permission", role, "readwrite", "/own/", "--prefix");
    await this.ctl("role", "grant-permission", role, "read", "/shared/", "--prefix");
    for (const pair of [["root", "root"], [user, role]]) {
      await this.ctl("user", "add", `${pair[0]}:pw`);
      await this.ctl("user", "grant-role", ...pair);
    }
    await this.ctl("auth", "enable");
    this.#root = ["--user=root:pw"];
  }
}
