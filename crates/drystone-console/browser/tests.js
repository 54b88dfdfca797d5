// Every page and action of the console. Each test has its own cluster and tab.

import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { resolve } from "node:path";
import { after, before, describe, it } from "node:test";
import { Cluster, WAIT_MS_MAX, call, eventually, kill } from "./cluster.js";
import { Tab, launch } from "./tab.js";

const { DRYSTONE_ETCD_BIN } = process.env;
const MARKUP = `"'></textarea></title><marquee><script>alert(1)</script>&amp;`;
const ALL_BYTES = String.fromCharCode(...Array(256).keys());
const CONFIG = '{"replicas": 2, "password": "hunter2"}';

const numbered = (prefix, length) => Array.from({ length }, (_, at) => `${prefix}${1000 + at}`);
const filled = (keys) => Object.fromEntries(keys.map((key) => [key, "v"]));
/** A short field of protobuf. */
const field = (number, bytes) => String.fromCharCode(8 * number + 2, bytes.length) + bytes;

let browser;

/** `body` starts at the overview of a console with `--write`. */
function test(name, body, options = {}) {
  it(name, { skip: options.skip, timeout: 5 * WAIT_MS_MAX }, async (context) => {
    const [store, tab] = [new Cluster(), new Tab()];
    context.after(() => Promise.all([tab.page?.close(), store.stop()]));
    await Promise.all([store.start(options), tab.start(browser)]);
    await tab.open(await store.ui("--write"));
    // A script error comes first, since it explains why a step has failed.
    await body(tab, store, tab.page).finally(() => assert.deepEqual(tab.faults, []));
  });
}

describe("the console", () => {
  before(async () => (browser = await launch()));
  after(() => browser?.close());

  test("the overview is live, pauses, and names problems", async (tab, store, page) => {
    await eventually(async () => {
      await store.put({ a: "1" });
      assert.equal(await page.locator(".chart:has(polyline)").count(), 3);
    });
    await tab.see("The cluster is healthy", "m1 leader Drystone", "Keys 1 ");
    await tab.audit("overview");

    // The answer to a refresh that began before the pause is dropped too.
    const held = await new Promise((hold) => page.route(/live=1/, hold, { times: 1 }));
    await tab.control("Pause").click();
    const paused = await page.innerText("main");
    await store.put({ b: "1" });
    await held.continue();
    await (await held.request().response()).finished();
    assert.equal(await page.innerText("main"), paused);
    await tab.control("Resume").click();
    await tab.see("Keys 2 ");

    // These fill 96 % of the quota. Below 90 % the alarm would end by itself.
    await eventually(() => assert.rejects(store.ctl("put", "a", "x".repeat(120_000)), /space exceeded/));
    await tab.see("NOSPACE", "drystone ctl compaction");
    await tab.audit("nospace");
    await kill(store.consoles[0]);
    await tab.see("The console does not answer");
  }, { flags: ["--quota-backend-bytes=1000000"] });

  test("keys are a tree with pages and a search", async (tab, store) => {
    await tab.follow("Keys", "No key has this prefix");
    await store.put(filled([...numbered("/many/", 130), "/shop/config", "/shop/stock/Apples", "top"]));
    await tab.follow("Keys", "133 keys", "/many/ 130");
    await tab.audit("keys");
    assert.deepEqual(await tab.list("tbody a"), ["/many/", "/shop/", "top"]);
    await tab.follow("All keys");
    await tab.follow("/many/", "Next keys");
    assert.deepEqual(await tab.list("tbody a"), numbered("", 130));
    await tab.submit({ Search: "stock*apple", Prefix: "" }, "Find");
    assert.deepEqual(await tab.list("tbody a"), ["/shop/stock/Apples"]);
    await tab.submit({ Search: "pears" }, "Find", /No key matches|There are no more/);
    await tab.open("nowhere", "There is no such page");
  });

  test("values are decoded, and secrets hidden until asked for", async (tab, store) => {
    const values = [
      ["/empty", "", "The value is empty"],
      ["/binary", "\0\x01\xfe\xff", /00 ?01 fe ?ff/],
      ["/yaml", "a: 1\nb:\n  - c\n", /Value yaml/i],
      ["/registry/secrets/shop/db", "k8s:enc:aescbc:v1:key1:\x80\x81", /encrypted.*aescbc/i],
      ["/registry/pods/shop/web", `k8s\0${field(1, field(1, "v1") + field(2, "Pod"))}${field(2, field(1, field(1, "web")))}`, "metadata: name: web"],
      ["/config", CONFIG, '"replicas": 2'],
    ];
    await store.put(Object.fromEntries(values));
    for (const [key, , shown] of values) await tab.open(`key?key=${key}`, shown);
    await tab.audit("key");
    for (const view of ["key?key=/config", "history?key=/config", "changes?prefix=/config&from=1"]) {
      await tab.open(view, "replicas");
      await tab.follow("Show secrets", "hunter2");
      await tab.follow("Hide secrets", "replicas");
      await tab.lacks("hunter2");
    }
    for (const view of ["delete", "edit"]) {
      await tab.open(`${view}?key=/config`, "/config");
      await tab.lacks("hunter2");
    }
    await tab.follow("Show secrets");
    assert.equal(await tab.page.inputValue("textarea"), CONFIG);
  });

  test("create, edit and delete never overwrite another's change", async (tab, store) => {
    const { lease } = await store.putWithLease("/a", "first");
    await tab.follow("Keys");
    await tab.follow("New key");
    await tab.submit({ Key: "/a", Value: "\none\ntwo\n" }, "Save", "exists already");
    await tab.audit("new");
    await tab.submit({ Key: "/b" }, "Save", "Saved");
    assert.deepEqual(await store.get(), { "/a": "first", "/b": "\none\ntwo\n" });

    await tab.open("key?key=/a", lease);
    await tab.follow("Edit");
    await store.ctl("put", "/a", "theirs", "--ignore-lease");
    await tab.submit({ Value: "mine" }, "Save", "Someone else has changed", "theirs");
    await tab.audit("edit");
    assert.deepEqual(await store.get("/a"), { "/a": "theirs" });
    await tab.follow("Save", "Saved");
    assert.deepEqual(await store.get("/a"), { "/a": "mine" });
    assert.match(await store.ctl("lease", "timetolive", lease, "--keys"), /\[\/a\]/);

    await tab.follow("Delete");
    await store.put({ "/a": "newer" });
    await tab.follow("Delete this key", "It was not deleted", "newer");
    await tab.audit("delete");
    await tab.follow("Delete this key", "Deleted");
    assert.deepEqual(await store.get("/a"), {});
    await tab.follow("Value", "This key does not exist");

    await tab.open("edit?key=/b");
    await store.ctl("del", "/b");
    await tab.follow("Save", "Someone else has deleted");
    assert.deepEqual(await store.get(), {});
    assert.match(await tab.page.innerText("main"), /\/b/);
  });

  test("a key goes back to a version of its history", async (tab, store) => {
    for (const value of numbered("v", 22)) await store.put({ "/a": value, "/ab": value });
    await tab.open("history?key=/a", /- ?v1020 \+ ?v1021/);
    await tab.follow("Older versions", "added Revision 2 ");
    await tab.audit("history");
    await tab.follow("Revert to this");
    await tab.follow("Revert 1 key", "Reverted 1 of 1");
    assert.deepEqual(await store.get(), { "/a": "v1000", "/ab": "v1021" });
  });

  test("the tail shows changes as they come, and a difference has pages", async (tab, store) => {
    await tab.follow("Changes");
    await tab.submit({ Prefix: "/shop/" }, "Show", "No change in the last");
    const keys = numbered("/shop/", 110);
    await store.put(filled([...keys, "/other"]));
    await tab.see("added /shop/1000", "and 106 more");
    await store.ctl("del", "/shop/1000");
    await tab.see("deleted /shop/1000");
    assert.deepEqual(await tab.list(".tail li > a"), ["revision 3", "revision 2"]);
    await tab.audit("tail");
    await tab.follow("revision 2", "Next changes");
    assert.deepEqual(await tab.list(".change a"), keys);
    await tab.submit({ Patterns: "*/1001, */1003" }, "Show");
    assert.deepEqual(await tab.list(".change a"), ["/shop/1001", "/shop/1003"]);
    await tab.submit({ From: "some day" }, "Show", "This cannot be", "some day");
    await tab.audit("error");
  });

  test("a revert follows its plan, and can be undone", async (tab, store) => {
    await store.put({ "/changed": "old", "/deleted": "old", "/raced": "old" });
    const { lease, revision } = await store.putWithLease("/leased", "old");
    await store.ctl("lease", "revoke", lease);
    await store.ctl("del", "/deleted");
    await store.put({ "/added": "new", "/changed": "new", "/raced": "new" });
    await tab.open(`changes?prefix=/&from=${revision}`, "added /added");
    await tab.audit("difference");
    await tab.follow("Plan a revert", "delete /added", "update /changed", "create /deleted");
    await tab.audit("plan");
    await store.put({ "/raced": "theirs" });
    await tab.follow("Revert 4 keys", "Reverted 3 of 5", "(lease is gone) /leased", "(changed since) /raced");
    await tab.audit("reverted");
    assert.deepEqual(await store.get(), { "/changed": "old", "/deleted": "old", "/raced": "theirs" });
    await tab.follow("Undo");
    await tab.follow("Revert 3 keys", "Reverted 3 of 4", "(changed since) /raced");
    assert.deepEqual(await store.get(), { "/added": "new", "/changed": "new", "/raced": "theirs" });

    await tab.open(`revert?prefix=/leased&to=${revision}`);
    await tab.follow("Include keys whose lease is gone");
    await tab.follow("Revert 1 key");
    await tab.follow("Show the changes", "added /leased");
    assert.deepEqual(await store.get("/leased"), { "/leased": "old" });
  });

  test("load names hot keys and watchers", async (tab, store, page) => {
    store.client("ctl", "watch", `/watched${MARKUP}`);
    await tab.follow("Load");
    await tab.follow("By bytes");
    await eventually(async () => {
      await store.ctl("put", "/hot/<marquee>", "v");
      assert.match(await page.innerText("main"), /127\.0\.0\.1.*Put.*\/hot\/<marquee>.*\/watched"'></s);
    });
    await tab.audit("load");
  });

  test("the treemap leads to what fills the store", async (tab, store, page) => {
    await tab.follow("Space", "No key has this prefix");
    await store.put(filled([...numbered("/pods/", 50), ...numbered("/events/", 40), ...numbered("/nodes/", 12), "/config"]));
    await store.put(filled(numbered("/nodes/", 12)));
    await tab.follow("Space", "Keys 103 ", "Versions 115 ", /Most rewritten keys.*\/nodes\//);
    await tab.audit("space");
    await tab.follow(page.locator(".treemap a", { hasText: "pods/" }), "Keys 50 ");
  });

  test("a lock shows who holds it and who waits", async (tab, store, page) => {
    await tab.follow("Leases and locks", "There are no leases");
    const leader = store.client("ctl", "elect", "/scheduler", "first");
    await once(leader.child.stdout, "data");
    store.client("ctl", "elect", "/scheduler", MARKUP);
    const { lease } = await store.putWithLease("/nodes/a", "up");
    await tab.see(/\/scheduler\/ \w+ first \w+ "'>/, new RegExp(`${lease} \\w+ 1h0m0s /nodes/a`));
    await tab.audit("leases");
    await tab.control("/nodes/a").focus();
    leader.child.kill("SIGINT");
    await tab.see(`${MARKUP} nobody`);
    assert.equal(await page.innerText(":focus"), "/nodes/a", "a refresh keeps the focus");
  });

  test("leases and roles have pages", async (tab, store) => {
    const [{ url }] = store.members;
    const [ids, roles] = [numbered("", 101), numbered("role", 51)];
    await Promise.all(ids.map((id) => call(url, "lease/grant", { ID: parseInt(id, 16), TTL: 3600 })));
    await Promise.all(roles.map((name) => call(url, "auth/role/add", { name })));
    await tab.follow("Leases and locks", "Next leases");
    assert.deepEqual(await tab.list("td code"), ids);
    await tab.follow("Access", "Next users and roles");
    assert.deepEqual(await tab.list("td strong"), roles);
  });

  test("markup and binary bytes stay text", async (tab, store, page) => {
    const tail = `${MARKUP}%41+#?,${"w".repeat(80)}`;
    const [key, shown] = [`\0\xff\n\\${tail}`, String.raw`\x00\xff\x0a\\` + tail];
    await tab.open("new");
    await page.getByRole("checkbox").check();
    await tab.submit({ Key: shown, Value: shown }, "Save", "Saved");
    assert.deepEqual(await store.get(), { [key]: key });
    for (const value of [ALL_BYTES, "a\r\nb\r", `\n${MARKUP}`]) {
      await store.put({ [key]: value });
      await tab.follow("Edit");
      await tab.follow("Save", "Saved");
      assert.deepEqual(await store.get(), { [key]: value });
    }
    await tab.see(`text ${MARKUP}`);
    await tab.follow("History", MARKUP);
    await tab.audit("markup-history");
    await tab.follow("Revert to this", shown);
    await tab.audit("markup-plan");
    await tab.follow("Revert 1 key", "Reverted 1 of 1");
    assert.deepEqual(await store.get(), { [key]: key });
    for (const view of [`keys?${new URLSearchParams({ search: MARKUP })}`, "changes", "changes?from=1", "space"]) {
      await tab.open(view, shown);
      assert.equal(await page.locator("marquee").count(), 0);
    }
    await tab.audit("markup-space");
  });

  test("a user sees and does only what its roles allow", async (tab, store) => {
    await tab.follow("Access", "Auth is off", "There are no users");
    const pairs = { "/own/a": "mine", "/shared/a": "ours", "/private/a": "classified" };
    await store.put(pairs);
    await store.enableAuth(`u\x01${MARKUP}`, `r\x1b${MARKUP}`);
    const row = `u\\x01${MARKUP} r\\x1b${MARKUP} read, write the prefix /own/ read the prefix /shared/`;
    await tab.open(`${await store.ui("--user=root:pw")}access`, row, "root root everything");
    await tab.audit("access");

    await tab.open(await store.ui("--write", `--user=u\x01${MARKUP}:pw`), "Members");
    await tab.follow("Access", "Only a user with the role root", row);
    for (const view of ["space", "changes", "changes?from=1", "revert?to=1", "key?key=/private/a", "history?key=/private/a", "keys"]) {
      await tab.open(view, "Not allowed");
      await tab.lacks("classified");
    }
    await tab.audit("denied");
    await tab.follow("/own/", "1 key");
    await tab.follow("Space", "Keys 1 ");
    for (const [key, answer] of [["/own/a", "Saved"], ["/shared/a", "Not allowed"]]) {
      await tab.open(`edit?key=${key}`);
      await tab.submit({ Value: "edited" }, "Save", answer);
    }
    assert.deepEqual(await store.get(), { ...pairs, "/own/a": "edited" });
    await store.putWithLease("/private/b", "v");
    await tab.follow("Leases and locks", /not allowed/i);
    await tab.lacks("/private/b");
    await tab.follow("Load", "Not allowed");
  });

  test("with TLS, visitors log in", async (tab, store, page) => {
    await store.put({ "/own/a": "apples" });
    await store.run("openssl", "req -x509 -newkey rsa:2048 -nodes -subj /CN=console -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem".split(" "));
    await tab.open(`${await store.ui("--listen-cert=cert.pem", "--listen-key=key.pem", "--user=root:pw")}key?key=/own/a`);
    await tab.submit({ User: "ann", Password: "pw" }, "Log in", /not enabled|auth is off/i);
    await store.enableAuth("ann", "shop");
    await tab.submit({ User: "ann", Password: "wrong" }, "Log in", "invalid user ID or password");
    await tab.audit("login");
    await tab.submit({ User: "ann", Password: "pw" }, "Log in", "apples", "ann, read-only");
    await tab.follow("Keys", "Not allowed");
    const cookies = await page.context().cookies();
    assert.deepEqual(cookies.map((cookie) => cookie.secure && cookie.httpOnly), [true]);
    await tab.follow("Log out", "Log in");
    await page.context().addCookies(cookies);
    await tab.open("key?key=/own/a", "Log in");
  });

  test("a write needs the secret, the right Host and Origin, and --write", async (tab, store, page) => {
    const post = async (url, headers) => {
      headers = { origin: new URL(url).origin, "content-type": "application/x-www-form-urlencoded", ...headers };
      const [response] = await once(request(`${url}new`, { method: "POST", headers, agent: false }).end("key=a&value=1"), "response");
      assert.match(response.headers["content-security-policy"], /default-src 'none'/);
      return response.resume().statusCode;
    };
    const [url, readOnly] = [page.url(), await store.ui()];
    assert.equal(await post(new URL(`/${"0".repeat(32)}/`, url)), 403);
    assert.equal(await post(url, { host: "other.test", origin: "http://other.test" }), 403);
    assert.equal(await post(url, { origin: new URL(readOnly).origin }), 403);
    assert.equal(await post(readOnly), 403);
    assert.deepEqual(await store.get(), {});
    assert.equal(await post(url), 303);
    assert.deepEqual(await store.get(), { a: "1" });

    for (const view of ["keys", "key?key=a", "new", "edit?key=a", "delete?key=a", "revert?to=1"]) {
      await tab.open(readOnly + view, "read-only");
      assert.equal(await tab.control(/^(New key|Edit|Delete|Save|Revert)/).count(), 0);
    }
  });

  test("a snapshot and a backup have what was compacted", async (tab, store) => {
    // The backup begins with its first base image.
    const archived = (revision) => eventually(() => store.ctl("du", `--snapshot=backup:${revision}`, `--backup=${store.backup}`));
    await archived("now");
    const revision = await store.put({ "/a": "apples" });
    await store.ctl("snapshot", "save", "before.db");
    await store.ctl("del", "/a");
    const last = await store.put({ "/b": "pears" });
    await archived(last);
    await store.ctl("compaction", "--physical", String(last));
    const changes = `changes?prefix=/a&from=${revision}`;
    await tab.open(changes, "That state is not kept");
    for (const source of ["before.db", `backup:${revision}`]) {
      await tab.open(await store.ui(`--snapshot=${source}`, `--backup=${store.backup}`), "No cluster is asked");
      await tab.follow("Space", "Keys 1 ");
      await tab.follow("Keys");
      await tab.follow("/a", "apples");
    }
    await tab.follow("Overview");
    await tab.audit("snapshot");
    await tab.open(`${await store.ui("--write", `--backup=${store.backup}`)}history?key=/a`, "is compacted");
    await tab.follow("Older versions from the backup", "apples");
    await tab.open(changes, "deleted /a");
    await tab.follow("Plan a revert");
    await tab.follow("Revert 1 key", "Reverted 1 of 1");
    assert.deepEqual(await store.get(), { "/a": "apples", "/b": "pears" });
  }, { hasBackup: true });

  test("etcd has all pages but load", async (tab, store) => {
    await tab.see("m1 leader etcd 3.");
    const { lease } = await store.putWithLease("/a", "apples");
    await tab.follow("Load", /Load .*Drystone/);
    await tab.follow("Leases and locks", lease);
    await tab.follow("Access", "Auth is off");
    await tab.follow("Space", "Keys 1 ");
    await tab.follow("Keys");
    await tab.follow("/a", "apples");
    await tab.follow("Delete");
    await tab.follow("Delete this key", "Deleted");
    await tab.follow("Changes");
    await tab.follow("revision 3", "deleted /a");
    await tab.follow("Plan a revert");
    await tab.follow("Revert 1 key", "Reverted 1 of 1");
    assert.deepEqual(await store.get(), { "/a": "apples" });
  }, DRYSTONE_ETCD_BIN ? { program: resolve(DRYSTONE_ETCD_BIN, "etcd") } : { skip: "needs DRYSTONE_ETCD_BIN" });

  test("without a quorum, pages show what one member has", async (tab, store) => {
    await eventually(() => store.put({ "/a": "apples" }));
    await eventually(() => store.ctl("endpoint", "health")); // each member has applied the put
    await tab.see(/<marquee>m3 (leader|follower)/);
    await Promise.all(store.members.slice(1).map((member) => kill(member.child)));
    await tab.see("The cluster has no leader", "2 of its 3 voters", "Member <marquee>m3 does not answer");
    await tab.audit("no-quorum");
    await tab.follow("Load", "A member is not included", "<marquee>m3");
    for (const view of ["keys", "key?key=/a", "space", "changes?from=1", "changes"]) await tab.open(view, "This may be out of date", "/a");
    await tab.audit("stale");
    await tab.open(`${await store.ui("--write", "--command-timeout=1s")}new`);
    await tab.submit({ Key: "/b", Value: "pears" }, "Save", "The cluster does not answer");
    assert.equal(await tab.page.inputValue("textarea"), "pears");
    await tab.follow("Access", "The cluster does not answer");
  }, { names: ["m1", "m2", "<marquee>m3"] });

  test("the keyboard reaches pages, rows and fields, and the theme is kept", async (tab, store, page) => {
    await store.put({ a: "apples", b: "pears" });
    const leaveBy = (key) => Promise.all([page.waitForEvent("load"), page.keyboard.press(key)]);
    await page.keyboard.press("Tab");
    assert.equal(await page.innerText(":focus"), "Skip to the content");
    await leaveBy("2");
    await page.keyboard.type("/1j");
    assert.equal(await page.inputValue("[name=search]"), "1j");
    for (const key of ["Escape", "j", "j", "k"]) await page.keyboard.press(key);
    await leaveBy("Enter");
    await tab.see("apples");

    const colour = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
    const light = await colour();
    await tab.control("Light or dark").click();
    await page.reload();
    assert.notEqual(await colour(), light);
    await page.emulateMedia({ colorScheme: "dark" });
    await tab.control("Light or dark").click();
    assert.equal(await colour(), light);
  });

  test("these tests notice faults", async (tab, store, page) => {
    await tab.open("new");
    await page.evaluate(() => {
      document.body.insertAdjacentHTML("beforeend", '<img src="icon.svg" width="2000" style="color: red">');
      alert("hello");
    });
    await tab.audit("planted");
    const faults = tab.faults.splice(0).join();
    for (const fault of [/Content Security Policy/, /dialog/, /sideways/, /Images must have/]) assert.match(faults, fault);
  });
});
