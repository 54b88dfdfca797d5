// Logins, and what the pages show to root, to a reader of one prefix and to a tenant.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { WAIT_MS_MAX, call, eventually, kill } from "./cluster.js";
import { ETCD, anotherTab, suite, test } from "./suite.js";

const JWT_KEY = fileURLToPath(new URL("../../../drystone-auth/testdata/jwt/rsa.pem", import.meta.url));
const TOKENS = { simple: "--auth-token=simple", signed: `--auth-token=jwt,sign-method=RS256,priv-key=${JWT_KEY}` };
const LOGIN_PAGE = "Log in with a user of this cluster";
const LOCKS = "[aria-label='Locks and elections']";

/** Starts a console at which visitors log in. */
async function sharedConsole(store, ...flags) {
  await store.certificate("console");
  return store.ui("--write", "--listen-cert=console.pem", "--listen-key=console-key.pem", ...flags);
}

async function logIn(tab, url, User, ...texts) {
  await tab.open(url, LOGIN_PAGE);
  await tab.submit({ User, Password: "pw" }, "Log in", `${User}, read-write`, ...texts);
}

async function setPassword(store, user, password) {
  const passwd = store.client("ctl", "--user=root:pw", "user", "passwd", user, "--interactive=false");
  passwd.child.stdin.end(`${password}\n`);
  await passwd;
}

async function addTenant(store, name) {
  await store.ctl("tenant", "add", name, "--quota=1MiB");
  await setPassword(store, name, "pw");
}

/** Resolves when the user holds the lock. */
const lock = (store, user, name) => once(store.client("ctl", `--user=${user}:pw`, "lock", name).child.stdout, "data");

/** A request without a browser. With a form, it is a POST. */
async function send(store, url, { cookie = "", form } = {}) {
  const headers = { cookie, origin: new URL(url).origin, "content-type": "application/x-www-form-urlencoded" };
  const options = { method: form ? "POST" : "GET", ca: readFileSync(join(store.folder, "console.pem")), agent: false, headers };
  const [response] = await once(request(url, options).end(form), "response");
  const text = String(Buffer.concat(await response.toArray()));
  return { status: response.statusCode, cookie: response.headers["set-cookie"]?.[0].split(";")[0], text };
}

const cookieOf = async (store, url, user) => (await send(store, url, { form: `user=${user}&password=pw` })).cookie;

/** Waits until the audit log has all earlier entries, and counts the failed logins. */
async function failedLogins(store) {
  const revision = await store.put({ "/mark": "v" });
  return eventually(() => {
    const lines = readFileSync(join(store.folder, "audit0.log"), "utf8").trim().split("\n").map((line) => JSON.parse(line));
    assert(lines.some((line) => line.revision === revision));
    return lines.filter((line) => line.operation === "login_failed").length;
  });
}

/** Ends a session in each way, while its tabs are open. */
async function endSessions(tab, store, context, { hasAudit }) {
  await store.put({ "/own/a": "apples" });
  await store.enableAuth("ann", "shop");
  const url = await sharedConsole(store);
  const second = await anotherTab(context);

  for (const end of [() => setPassword(store, "ann", "other"), () => store.ctl("user", "delete", "ann")]) {
    await setPassword(store, "ann", "pw");
    await logIn(tab, url, "ann", "Members");
    await second.page.context().addCookies(await tab.page.context().cookies());
    await second.open(`${url}key?key=/own/a`, "apples");

    // Any change of users outdates a signed token, but must not end the session.
    await store.ctl("user", "add", "bob:pw");
    await store.ctl("user", "delete", "bob");
    await second.open("key?key=/own/a", "apples");

    const before = hasAudit && (await failedLogins(store));
    await end();
    await Promise.all([tab, second].map((it) => it.see(LOGIN_PAGE, "Your session has ended")));
    await second.lacks("apples");
    if (hasAudit) assert((await failedLogins(store)) <= before + 1, "the old password is tried at most once");
  }
}

suite("visitors", () => {
  for (const [kind, flag] of Object.entries(TOKENS)) {
    test(`a new password or a deletion ends a session in every tab, with ${kind} tokens`, (tab, store, page, context) =>
      endSessions(tab, store, context, { hasAudit: true }), { flags: [flag], hasAudit: true });

    test(`etcd ends a session too, with ${kind} tokens`, (tab, store, page, context) =>
      endSessions(tab, store, context, { hasAudit: false }), { ...ETCD, flags: [flag] });

    test(`a session outlives its ${kind} token, but gets nothing from a new user of the same name`, async (tab, store) => {
      await store.put({ "/own/a": "apples", "/private/a": "classified" });
      await store.enableAuth("ann", "shop");
      const url = await sharedConsole(store);
      const cookies = await Promise.all([1, 2, 3].map(() => cookieOf(store, url, "ann")));

      // No tab is open, so nothing renews the tokens.
      await tab.page.goto("about:blank");
      await setTimeout(4_000);
      assert.match((await send(store, `${url}key?key=/own/a`, { cookie: cookies[0] })).text, /apples/);

      await store.ctl("user", "delete", "ann");
      await store.ctl("user", "add", "ann:pw");
      await store.ctl("user", "grant-role", "ann", "root");
      for (const [cookie, view, form] of [[cookies[0], "key?key=/private/a"], [cookies[1], "tree?prefix=/private/&live=1"], [cookies[2], "new", "key=/b&value=1"]]) {
        assert.equal((await send(store, url + view, { cookie, form })).status, 401, view);
      }
      assert.deepEqual(await store.get("/b"), {});
    }, { flags: kind === "simple" ? ["--auth-token-ttl=3"] : [`${flag},ttl=3s`] });
  }

  test("a session ends when authentication is disabled", async (tab, store) => {
    await store.enableAuth("ann", "shop");
    await logIn(tab, await sharedConsole(store), "ann", "Members");
    await store.ctl("auth", "disable");
    await tab.see(LOGIN_PAGE);
  });

  test("the console's own password is not retried for every request", async (tab, store) => {
    await store.enableAuth("ann", "shop");
    await tab.open(await store.ui("--user=ann:pw"), "Members");
    await setPassword(store, "ann", "pw");
    await tab.open("keys", "/own/ /shared/");

    await setPassword(store, "ann", "other");
    for (const view of ["./", "keys", "leases", "access"]) await tab.open(view, "The console cannot log in", "Restart drystone ui");
    await tab.audit("password-rejected");
    assert((await failedLogins(store)) <= 2);
  }, { hasAudit: true });

  test("one user's logins end only that user's oldest", async (tab, store) => {
    await store.enableAuth("ann", "shop");
    const url = await sharedConsole(store);
    await logIn(tab, url, "root");
    const cookies = [];
    while (cookies.length < 34) cookies.push(await cookieOf(store, url, "ann"));

    await tab.open("help", "root, read-write");
    const statuses = await Promise.all(cookies.slice(0, 3).map(async (cookie) => (await send(store, `${url}help`, { cookie })).status));
    assert.deepEqual(statuses, [401, 401, 200]);
  });

  test("the login form explains a refusal, and always leads to a page", async (tab, store, page, context) => {
    await store.enableAuth("ann", "shop");
    const url = await sharedConsole(store);
    await tab.open(url);
    await tab.submit({ User: "ann", Password: "wrong" }, "Log in", "The user name or password is incorrect");
    assert.equal(await page.inputValue("[name=user]"), "ann");
    await tab.submit({ Password: "pw" }, "Log in", "Members");

    // A page with an editor is not reloaded, so it still has its buttons after the session has ended.
    for (const [button, text] of [["Log out", LOGIN_PAGE], ["Save", "nothing was changed"]]) {
      await tab.open("new");
      await page.getByRole("textbox", { name: "Key", exact: true }).fill(button === "Save" ? "/own/a" : "");
      const [{ name, value }] = await page.context().cookies();
      await send(store, `${url}logout`, { cookie: `${name}=${value}`, form: "a=" });
      await tab.follow(button, text);
      await tab.submit({ User: "ann", Password: "pw" }, "Log in", "ann, read-write");
      await tab.lacks("Not found");
    }

    // The user logs in on one tab, and then on another that still shows the form.
    const second = await anotherTab(context);
    await second.open(`${url}help`, LOGIN_PAGE);
    await second.page.context().addCookies(await page.context().cookies());
    await second.submit({ User: "ann", Password: "pw" }, "Log in", "Keyboard shortcuts");
  });

  test("root sees a tenant's locks, and only the keys of each lock", async (tab, store, page) => {
    const [{ url }] = store.members;
    for (let ID = 1; ID <= 236; ID++) await call(url, "lease/grant", { ID, TTL: 3600 });
    await store.put({ "/members/config": "v" });
    await call(url, "kv/put", { key: btoa("/members/ec"), lease: 236 });
    await store.enableAuth("ann", "shop");
    await addTenant(store, "ada");
    for (const name of ["/locks/deploy", "/locks/deploy/eu", "/jobs/a/b"]) await lock(store, "root", name);
    await lock(store, "ada", "/leader");
    store.client("ctl", "--user=ada:pw", "lock", "/leader");
    store.client("ctl", "--user=root:pw", "lock", "/jobs/a");
    await eventually(async () => assert.equal(Object.keys(await store.get()).length, 8));

    await tab.open(`${await store.ui("--user=root:pw")}leases`, "Leases: 242");
    const rows = await page.locator(`${LOCKS} tbody tr`).allInnerTexts();
    assert.deepEqual(rows.map((row) => row.replace(/\s+/g, " ").replace(/\b[0-9a-f]{10,}\b/g, "ID").trim()), [
      "/jobs/a/ nobody, until /jobs/a/b/ is released ID",
      "/jobs/a/b/ ID nobody",
      "/locks/deploy/ ID nobody",
      "/locks/deploy/eu/ ID nobody",
      "/members/ ec nobody",
      "/tenants/ada//leader/ ID ID",
    ]);
    await tab.audit("locks");
  });

  for (const [server, options] of [["Drystone", {}], ["etcd", ETCD]]) {
    test(`a reader of one prefix finds its own locks and keys in ${server}`, async (tab, store, page) => {
      await store.enableAuth("ann", "shop");
      await store.putWithLease("/private/a", "v");
      const { lease } = await store.putWithLease("/shared/node", "v");
      await store.ctl("put", "/private/b", "v", "--lease", lease);
      await lock(store, "ann", "/own/leader");

      await tab.open(`${await store.ui("--user=ann:pw")}leases`, /\/own\/leader\/ \w+ nobody/, "Leases of your keys: 2", "/shared/node");
      await tab.lacks("/private/");
      await tab.audit("reader-leases");
      await tab.open("key?key=/shared/node");
      await tab.follow(lease, "Filtered by lease", "/shared/node It has keys that you may not read");
      await tab.lacks("/private/", "/own/leader");

      await page.keyboard.press("Control+k");
      await page.keyboard.type("nod");
      await Promise.all([page.waitForEvent("load"), page.keyboard.press("Enter")]);
      await tab.see("All keys/shared/node");
    }, options);
  }

  test("a tenant gets advice that it can follow, and root sees that it is full", async (tab, store, page) => {
    await store.enableAuth("ann", "shop");
    await addTenant(store, "ada");
    for (let at = 0; at < 10; at++) await store.client("ctl", "--user=ada:pw", "put", `/big/${at}`, "x".repeat(99_000));
    await tab.open(`${await store.ui("--user=root:pw")}tenants`, /ada \/tenants\/ada\/ active over 90% full/);
    assert.equal(await page.locator("tbody .tag.good").count(), 0);

    await tab.open(await store.ui("--user=ada:pw"), "over 90% of your quota", "ask the cluster's operator");
    await tab.lacks("--quota-backend-bytes", "is using over 90%");
    await tab.audit("tenant-overview");
    await tab.follow("Access");
    await tab.follow(page.locator("tbody a"), "10 keys");
    await tab.open("tenants", "Permission denied", "root role");

    await kill(store.members[0].child);
    await tab.open("./", "m1 is unreachable", "Contact the cluster's operator");
    await tab.lacks("--endpoints");
  }, { names: ["m1", "m2", "m3"] });

  test("load keeps its filter, leaves out polling, and says what it no longer has", async (tab, store, page) => {
    await tab.open("load", /Measured for ([3-9]|\d\d) s/);
    assert.doesNotMatch(await page.innerText("main .columns"), /Status|MemberList|Recent|Survey/);
    await tab.see("routine status requests");
    await tab.open("load?method=Status", /Clients .*127\.0\.0\.1/);

    await tab.open("load?client=127.0.0.1");
    for (const period of ["Last hour", "Live"]) await tab.follow(period, "Filtered by client");
    await tab.open("load?key=/a");
    await tab.follow("Last hour", "The filter by key applies only to the live view");
    await tab.open("load?from=3h&to=2h", "no records of this period");
    await tab.lacks("No requests");
  });

  test("the audit filter applies the operation to the keys with the prefix", async (tab, store) => {
    await store.put({ "/old/a": "v" });
    await call(store.members[0].url, "kv/txn", { success: [{ requestPut: { key: btoa("/new/a") } }, { requestDeleteRange: { key: btoa("/old/a") } }] });
    await eventually(() => tab.open("audit?operation=delete&prefix=/old/").then(async () => assert.match(await tab.page.innerText("main"), /deleted \/old\/a/)));
    await tab.open("audit?operation=delete&prefix=/new/", "No matching entries");
  }, { hasAudit: true });

  test("every page is right for each visitor, without a quorum and after their access ends", async (tab, store, page, context) => {
    await store.enableAuth("ann", "shop");
    await addTenant(store, "ada");
    await store.ctl("user", "add", "boss:pw");
    await store.ctl("user", "grant-role", "boss", "root");
    await store.putWithLease("/private/secretname", "classified");
    const url = await sharedConsole(store, "--command-timeout=4s");

    // Each has a key `/own/NAME`, a deleted key and a lock. The tenant's are in its own keyspace.
    const visitors = [
      { user: "boss", tab, foreign: [] },
      { user: "ann", tab: await anotherTab(context), foreign: ["secretname", "classified", "value of ada"] },
      { user: "ada", tab: await anotherTab(context), foreign: ["secretname", "classified", "value of ann", "/tenants/ada"] },
    ];
    for (const { user, tab } of visitors) {
      for (const words of [["put", `/own/${user}`, `value of ${user}`], ["put", `/own/gone-${user}`, "v"], ["del", `/own/gone-${user}`]]) {
        await store.client("ctl", `--user=${user}:pw`, ...words);
      }
      const { stdout } = await store.client("ctl", `--user=${user}:pw`, "lease", "grant", "3600");
      const [, lease] = String(stdout).match(/lease 0*(\w+)/);
      await store.client("ctl", `--user=${user}:pw`, "put", `/own/lock-${user}/${lease}`, "v", "--lease", lease);
      await logIn(tab, url, user);
    }

    /** Each page with what it shows, and what it shows without a quorum. */
    const pagesOf = (user) => {
      const [key, value, stale, down] = [`/own/${user}`, `value of ${user}`, "This data may be out of date", "The cluster is not responding"];
      const forRoot = (...texts) => (user === "boss" ? texts : ["Permission denied", /Permission denied|not responding/]);
      return [
        ["./", "The cluster is healthy|Only basic checks", "The cluster has no quorum"], ["member?name=m1", "Applied index", "Applied index"],
        ["keys?prefix=/own/", `lock-${user}/`, stale], [`key?key=${key}`, value, value], [`history?key=${key}`, value, value],
        ["new", "Save", "Save"], [`edit?key=${key}`, "Review", "Review"], [`delete?key=${key}`, "Delete this key", "Delete this key"],
        ["import?prefix=/own/", "File", "File"], ["changes?prefix=/own/", key, stale], ["space?prefix=/own/", "Largest", stale],
        ["deleted?prefix=/own/", `/own/gone-${user}`, `/own/gone-${user}`], ["revert?prefix=/own/&to=1", key, /quorum|not responding/],
        ["reverts", "Reverts", "Reverts"], ["access", user, down], ["help", "Keyboard shortcuts", "Keyboard shortcuts"],
        ["load", ...forRoot("Requests per second", "Data from a member is missing")], ["audit", ...forRoot("user_add", "user_add")],
        ["tenants", ...forRoot("/tenants/ada/", /\/tenants\/ada\/|not responding/)],
        // The last, so that it stays open when the quorum returns.
        ["leases", `/own/lock-${user}/ \\w+ v nobody`, down],
      ].map(([view, ...texts]) => [view, ...texts.map((text) => new RegExp(text))]);
    };
    const openAll = (column) => Promise.all(visitors.map(async ({ user, tab, foreign }) => {
      for (const row of pagesOf(user)) {
        await tab.open(row[0], row[column]);
        await tab.lacks(...foreign, "Invalid request", LOGIN_PAGE);
        if (user !== "boss") await tab.lacks("--endpoints", "--quota-backend-bytes", "utl recover", 'href="load"');
      }
    }));
    await openAll(1);

    // The first member keeps running, and so keeps the simple tokens.
    const stopped = store.members.slice(1).map((member) => member.child);
    await Promise.all(stopped.map(kill));
    await openAll(2);
    const late = await anotherTab(context);
    await late.open(url);
    await late.submit({ User: "ann", Password: "pw" }, "Log in", "Logging in requires a majority");

    for (const { spawnfile, spawnargs } of stopped) store.run(spawnfile, spawnargs.slice(1));
    for (const { user, tab } of visitors) await tab.see(pagesOf(user).at(-1)[1]);

    await eventually(() => setPassword(store, "boss", "other"));
    await store.ctl("user", "delete", "ann");
    for (const command of ["remove", "purge"]) await store.ctl("tenant", command, "ada", "--yes");
    for (const { user, tab } of visitors) {
      await tab.see(LOGIN_PAGE);
      const [{ name, value }] = await tab.page.context().cookies();
      const parts = ["status", "tree", "tail", "progress", "palette?search=own", "reverted", "export?prefix=/own/", `download?key=/own/${user}`];
      for (const view of [...pagesOf(user).map(([view]) => view), ...parts]) {
        assert.equal((await send(store, new URL(view, url).href, { cookie: `${name}=${value}` })).status, 401, view);
      }
    }
  }, { names: ["m1", "m2", "m3"], hasAudit: true, timeout: 15 * WAIT_MS_MAX });
});
