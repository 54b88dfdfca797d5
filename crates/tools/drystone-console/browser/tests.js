// Every page and action of the console. Each test has its own cluster and tab.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { get } from "node:https";
import { join } from "node:path";
import { WAIT_MS_MAX, call, eventually, kill } from "./cluster.js";
import { behindProxy } from "./proxy.js";
import { ETCD, suite, test } from "./suite.js";

const { DRYSTONE_MANY_KEYS } = process.env;
const MARKUP = `"'></textarea></title><marquee><script>alert(1)</script>&amp;`;
const ALL_BYTES = String.fromCharCode(...Array(256).keys());
const CONFIG = '{"replicas": 2, "password": "hunter2"}';

const numbered = (prefix, length) => Array.from({ length }, (_, at) => `${prefix}${1000 + at}`);
const filled = (keys) => Object.fromEntries(keys.map((key) => [key, "v"]));
/** A short field of protobuf. */
const field = (number, bytes) => String.fromCharCode(8 * number + 2, bytes.length) + bytes;

const POD = `k8s\0${field(1, field(1, "v1") + field(2, "Pod"))}${field(2, field(1, field(1, "web")))}`;
/** An object as Kubernetes stores it in JSON. */
const object = (kind, metadata = {}) => JSON.stringify({ apiVersion: "example.com/v1", kind, metadata });

suite("the console", () => {
  test("the overview is live, pauses, and names problems", async (tab, store, page) => {
    await store.put({ a: "1" });
    await eventually(async () => assert.equal(await page.locator(".chart canvas").count(), 4));
    await tab.see("The cluster is healthy", "m1 leader Drystone", "Keys 1 ", /Cluster \w+ healthy tolerates no failures/);
    await tab.audit("overview");

    // The answer to a refresh that began before the pause is dropped too.
    const held = await new Promise((hold) => page.route(/\/\?live=1/, hold, { times: 1 }));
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
    await tab.see("NOSPACE", "drystone ctl du");
    await tab.audit("nospace");
    await kill(store.consoles[0]);
    await tab.see("The console is not responding");
  }, { flags: ["--quota-backend-bytes=1000000"] });

  test("charts have the past when they open, and lead to its changes", async (tab, store, page) => {
    await eventually(async () => {
      await store.ctl("compaction", String(await store.put({ "/a": "new" })));
      await tab.open(await store.ui());
      const { times, lines, marks } = JSON.parse(await page.getAttribute("[data-name=Latency]", "data-chart"));
      // A page that is still loading its charts would fail without its console.
      await page.goto("about:blank");
      await kill(store.consoles.pop());
      assert(times.length > 1 && lines[0].some((p99) => p99 > 0) && marks.some(([, kind]) => kind === "compaction"));
    });
    await tab.open(await store.ui("--cluster-name=prod <marquee>"), "prod <marquee> healthy");
    await tab.follow("m1", "Applied index", "Slow requests", /Clock offset from console [+-]\d+ ms/);
    await tab.audit("member");
    const chart = page.locator(".uplot").first();
    await eventually(async () => {
      await chart.press("Home");
      assert.match(await chart.locator(".u-legend").innerText(), /\d\d:\d\d:\d\d/);
    });
    const { x, y, width } = await eventually(async () => (await page.locator(".u-over").first().boundingBox()) ?? assert.fail());
    await page.mouse.move(x + width - 30, y + 20);
    await page.mouse.down();
    await page.mouse.move(x + width - 2, y + 20, { steps: 5 });
    await Promise.all([page.waitForEvent("load"), page.mouse.up()]);
    const ageMs = Date.now() - Date.parse(await page.inputValue("[name=from]"));
    assert(ageMs > 0 && ageMs < 5 * WAIT_MS_MAX, page.url());
    await tab.follow("Help", "Recover from permanent quorum loss");
    await tab.audit("help");
    await tab.follow("their licenses", "Permission is hereby granted");
  });

  test("the tree stays open beside the chosen key, and a palette jumps", async (tab, store, page) => {
    await store.put({ ...filled(numbered("/many/", 130)), "/shop/config": CONFIG, "/shop/stock/apples": "12", [`/${"long".repeat(900)}`]: "v" });
    await store.putWithLease("/shop/lock", "mine");
    await tab.follow("Keys");
    const tree = page.locator("#tree");
    await page.evaluate(() => (window.isSamePage = true));
    for (const name of ["/shop/", "stock/", "apples"]) await tree.getByText(name, { exact: true }).click();
    await tab.see("Value text", /config \d+ B, \d+ s ago/, /lock TTL \w+, 4 B/);
    assert(await page.evaluate(() => window.isSamePage));
    await tab.audit("tree");
    await tree.getByText("/many/", { exact: true }).click();
    await tree.getByText("More keys").click();
    await tree.getByText("1129", { exact: true }).click();
    await tab.see("All keys/many/1129");
    await tab.follow("History", "added");
    await tree.getByText("apples", { exact: true }).waitFor({ state: "attached" });

    for (const [text, shown] of [["/shop/con", "replicas"], ["APPLE", "All keys/shop/stock/apples"], ["recently", "Last hour"]]) {
      await page.keyboard.press("Control+k");
      await page.keyboard.type(text);
      await Promise.all([page.waitForEvent("load"), page.keyboard.press("Enter")]);
      await tab.see(shown);
    }
    await tab.open("keys", "…");
    assert((await page.locator("tbody tr", { hasText: "long" }).boundingBox()).height < 200, "a long key is cut");
    await page.getByLabel("Also search values").check();
    await tab.submit({ Search: "REPLICAS" }, "Find");
    assert.deepEqual(await tab.list("tbody a"), ["/shop/config"]);
    await tab.submit({ Search: "hunter" }, "Find", "No matching keys");
  });

  test("a folder has pages and a search", async (tab, store) => {
    await tab.follow("Keys", "No keys have this prefix");
    await store.put(filled([...numbered("/many/", 130), "/shop/config", "/shop/stock/Apples", "top"]));
    await tab.follow("Keys", "133 keys", "/many/ 130");
    await tab.audit("keys");
    assert.deepEqual(await tab.list("tbody a"), ["/many/", "/shop/", "top"]);
    await tab.follow("All keys");
    await tab.follow("/many/", "Next page");
    assert.deepEqual(await tab.list("tbody a"), numbered("", 130));
    await tab.submit({ Search: "stock*apple", Prefix: "" }, "Find");
    assert.deepEqual(await tab.list("tbody a"), ["/shop/stock/Apples"]);
    await tab.submit({ Search: "pears" }, "Find", "No matching keys");
    await tab.open("nowhere", "This page does not exist");
  });

  test("values are decoded, and secrets hidden until asked for", async (tab, store) => {
    const values = [
      ["/empty", "", "The value is empty"],
      ["/binary", "\0\x01\xfe\xff", /00 ?01 fe ?ff/],
      ["/yaml", "a: 1\nb:\n  - c\n", /Value yaml/i],
      ["/registry/secrets/shop/db", "k8s:enc:aescbc:v1:key1:\x80\x81", /encrypted.*aescbc/i],
      ["/registry/pods/shop/web", POD, "metadata: name: web"],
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
    assert.equal((await tab.edited()).trim(), JSON.stringify(JSON.parse(CONFIG), null, 2));
    await tab.save(undefined, "Saved");
    assert.deepEqual(await store.get("/config"), { "/config": CONFIG }, "only white space was changed");
  });

  test("the viewer colours, folds, reads other formats, copies and downloads", async (tab, store, page) => {
    const large = JSON.stringify(numbered("item", 90_000));
    await store.put({ "/object": object("Widget", { managedFields: [{ manager: "kubectl" }], name: "w" }), "/milvus": field(1, "segment") + field(2, "\xff"), "/config": CONFIG });
    await store.put({ "/large": large });
    await tab.open("key?key=/object", '"managedFields": […]', '"name": "w"');
    assert.equal(await page.locator(".tok-propertyName").first().innerText(), '"apiVersion"');
    await tab.audit("viewer");
    await tab.control("Copy").click();
    await tab.see("Copied");
    assert.match(await page.evaluate(() => navigator.clipboard.readText()), /"manager": "kubectl"/);
    await tab.open("key?key=/milvus", "Value binary");
    await tab.follow("Protobuf", /1"?: segment/);
    await tab.follow("Text", "cannot be read in this format");
    await tab.open("key?key=/large", "item1000");
    await page.locator(".cm-editor").waitFor();
    assert((await page.evaluate(() => document.body.scrollHeight)) < 2_000);
    const [download] = await Promise.all([page.waitForEvent("download"), tab.control("Download").click()]);
    assert.deepEqual([download.suggestedFilename(), readFileSync(await download.path(), "utf8")], ["large", large]);
    for (const view of ["download?key=/config", "key?key=/config&as=hex", "key?key=/config&as=text"]) {
      await tab.open(view, /secrets/);
      await tab.lacks("hunter2", "68 75 6e");
    }
  }, { tab: { permissions: ["clipboard-read", "clipboard-write"] } });

  test("nothing is saved that no longer decodes", async (tab, store) => {
    const pairs = { "/route": '{"id":"1"}', "/yaml": "a: 1\nb:\n  - c\n", "/registry/pods/shop/web": POD, "/registry/secrets/shop/db": "k8s:enc:aescbc:v1:key1:\x80", "/registry/example.com/widgets/w": object("Widget", { name: "w", uid: "1" }) };
    await store.put(pairs);
    for (const key of Object.keys(pairs).slice(2)) {
      await tab.open(`key?key=${key}`);
      assert.equal(await tab.control("Edit").count(), 0);
      await tab.open(`edit?key=${key}`, "cannot be edited here", "kubectl edit");
    }
    for (const [key, broken, format] of [["/yaml", "a: [1", "YAML"], ["/route", '{"id":"1",', "JSON"]]) {
      await tab.open(`edit?key=${key}`);
      await tab.submit({ Value: broken }, "Review", `no longer valid ${format}`);
      assert.equal(await tab.edited(), broken);
    }
    await tab.audit("broken");
    await tab.submit({ Value: '{\n  "id": "2"\n}' }, "Review", /- +"id": "1" \+ +"id": "2"/);
    await tab.audit("review");
    await tab.follow("Edit again");
    assert.deepEqual([await tab.edited(), await store.get()], ['{\n  "id": "2"\n}', pairs]);
    await tab.save(undefined, "Saved");
    assert.deepEqual(await store.get("/route"), { "/route": '{"id":"2"}' });
  });

  test("no other value gets into a folder of Kubernetes", async (tab, store, page) => {
    const pairs = { "/k8s/prod/namespaces/shop": object("Namespace") };
    const key = "/k8s/prod/configmaps/shop/a";
    await store.put(pairs);
    await tab.open("new");
    await tab.submit({ Key: key, Value: "garbage" }, "Save", "belongs to Kubernetes");
    await tab.submit({ Key: "/registry/services/web/a" }, "Save", "Saved");
    await tab.open("import?prefix=/k8s/");
    const buffer = Buffer.from(JSON.stringify({ kvs: [{ key: btoa(key), value: btoa("garbage") }] }));
    await Promise.all([page.waitForEvent("load"), page.getByLabel("File").setInputFiles({ name: "a.json", mimeType: "application/json", buffer })]);
    await tab.see("1 to skip", "no API server has validated");
    assert.deepEqual(await store.get("/k8s/"), pairs);
  });

  test("a backup that began late hides no deletion", async (tab, store) => {
    await store.put({ "/early": "v", "/late": "v" });
    await store.ctl("del", "/early");
    await tab.page.goto("about:blank");
    await kill(store.members[0].child);
    await store.start({ hasBackup: true });
    await store.archived("now");
    await store.ctl("del", "/late");
    await store.archived(4);
    await tab.open(`${await store.ui(`--backup=${store.backup}`)}deleted?backup=1`, /\/late .* \/early /);
  });

  test("create, edit and delete never overwrite another's change", async (tab, store) => {
    const { lease } = await store.putWithLease("/a", "first");
    await tab.follow("Keys");
    await tab.follow("New key");
    await tab.submit({ Key: "/a", Value: "\none\ntwo\n" }, "Save", "already exists");
    await tab.audit("new");
    await tab.submit({ Key: "/b" }, "Save", "Saved");
    assert.deepEqual(await store.get(), { "/a": "first", "/b": "\none\ntwo\n" });

    await tab.open("key?key=/a", lease);
    await tab.follow("Edit");
    await store.ctl("put", "/a", "theirs", "--ignore-lease");
    await tab.submit({ Value: "mine" }, "Review", "Someone else has changed", "theirs");
    await tab.audit("edit");
    assert.deepEqual(await store.get("/a"), { "/a": "theirs" });
    await tab.save(undefined, "Saved");
    assert.deepEqual(await store.get("/a"), { "/a": "mine" });
    assert.match(await store.ctl("lease", "timetolive", lease, "--keys"), /\[\/a\]/);

    await tab.follow(lease, "Filtered by lease", "/a");
    await tab.follow("/a");
    await tab.follow("Delete", "This key has a lease");
    await store.put({ "/a": "newer" });
    await tab.follow("Delete this key", "The key was not deleted", "newer");
    await tab.audit("delete");
    await tab.follow("Delete this key", "Deleted");
    assert.deepEqual(await store.get("/a"), {});
    await tab.follow("Value", "This key does not exist");

    await tab.open("edit?key=/b");
    await tab.follow("Review");
    await store.ctl("del", "/b");
    await tab.follow("Save", "Someone else has deleted");
    assert.deepEqual(await store.get(), {});
    assert.match(await tab.page.innerText("main"), /\/b/);
    const written = store.actions.filter((line) => line.revision).map(({ action, key }) => `${action} ${key}`);
    assert.deepEqual(written, ["put /b", "put /a", "delete /a"]);
  });

  test("a key goes back to a version of its history", async (tab, store) => {
    // No byte of this key is a wildcard or a separator.
    for (const value of numbered("v", 22)) await store.put({ "/a,*": value, "/a,*b": value });
    await tab.open("history?key=/a,*", /- ?v1020 \+ ?v1021/);
    await tab.follow("Older versions", "added Revision 2 ");
    await tab.audit("history");
    await tab.follow("Revert to this version");
    await tab.follow("Revert 1 key", "Reverted 1 of 1");
    assert.deepEqual(await store.get(), { "/a,*": "v1000", "/a,*b": "v1021" });
  });

  test("times are shown and read in the browser's zone, with their authors", async (tab, store, page) => {
    await store.enableAuth("ann", "shop");
    await store.client("ctl", "--user=ann:pw", "put", "/own/a", "1");
    await tab.open(`${await store.ui("--user=root:pw")}history?key=/own/a`, /\d\d:\d\d:\d\d GMT\+5:45 by ann from 127\.0\.0\.1:/);
    const written = Date.parse(await page.getAttribute("main time", "datetime"));
    const local = (ms) => new Date(ms).toLocaleString("sv-SE", { timeZone: "Asia/Kathmandu" });
    await tab.see(local(written));
    await eventually(() => assert(Date.now() > written + 3_000));
    await store.client("ctl", "--user=ann:pw", "del", "/own/a");
    await tab.open("changes", "deleted /own/a by ann");
    await tab.submit({ From: local(written + 2_000) }, "Show", /deleted \/own\/a .* by ann/);
    await tab.open(`changes?from=${local(written + 2_000)}`, "deleted /own/a");
  }, { hasAudit: true, tab: { timezoneId: "Asia/Kathmandu" } });

  test("a deleted namespace comes back after a compaction, and nothing else is touched", async (tab, store, page) => {
    await store.archived("now");
    await store.enableAuth("ann", "shop");
    const namespace = { "/registry/namespaces/shop": object("Namespace"), "/registry/configmaps/shop/a": object("ConfigMap") };
    await store.put({ ...namespace, ...filled(numbered("/own/jobs/", 5)), "/own/single": "v", "/registry/example.com/shop/other/old": object("Shop") });
    await store.put({ "/registry/namespaces/shop": object("Namespace", { deletionTimestamp: "2026-01-31T12:00:00Z" }) });
    for (const key of [...Object.keys(namespace).reverse(), "/registry/example.com/shop/other/old"]) await store.ctl("del", key);
    for (const prefix of ["/own/jobs/", "/own/single"]) await store.client("ctl", "--user=ann:pw", "del", "--prefix", prefix);
    const added = { "/registry/example.com/shop/other/new": object("Shop") };
    await store.put(added);
    await store.compact();
    await tab.open(`${await store.ui("--user=root:pw")}deleted`, "may be missing", "--backup");
    await tab.open(await store.ui("--write", "--user=root:pw", `--backup=${store.backup}`));
    await tab.follow("Recently deleted", /Namespace shop .* by root/, /5 keys in \/own\/jobs\/ .* by ann/);
    await tab.audit("deleted");
    const restore = (text) => tab.follow(page.locator("tr", { hasText: text }).getByRole("link", { name: "Restore" }));
    await restore("Namespace shop");
    await tab.audit("restore");
    await tab.follow("Revert 2 keys", "Reverted 2 of 2");
    assert.deepEqual(await store.get("/registry/"), { ...namespace, ...added });
    await tab.follow("Recently deleted", "re-created");
    await restore("5 keys");
    await tab.follow("Revert 5 keys", "Reverted 5 of 5");
    assert.deepEqual(await store.get("/own/"), filled(numbered("/own/jobs/", 5)));
    await tab.open("history?key=/own/single", /deleted Revision \d+ .* by ann/);
  }, { hasBackup: true });

  test("a row of deletions names its own author and restores its own keys", async (tab, store, page) => {
    await store.enableAuth("ann", "shop");
    await store.put(filled([...numbered("/own/jobs/", 4), "/single"]));
    await store.ctl("del", "/single");
    const [{ url }] = store.members;
    await store.ctl("del", "/own/jobs/1000");
    await store.put({ "/own/jobs/1001": "paid", "/own/jobs/new": "v" });
    const before = await store.get();
    await store.client("ctl", "--user=ann:pw", "del", "--prefix", "/own/jobs/");

    // These would fill the page if they shared a limit with the other rows.
    await store.ctl("auth", "disable");
    for (const ID of numbered("", 110)) {
      await call(url, "lease/grant", { ID, TTL: 3600 });
      await call(url, "kv/put", { key: btoa(`/leased/${ID}/a`), lease: ID });
      await call(url, "lease/revoke", { ID });
    }
    await tab.open(`${await store.ui("--write")}deleted`, /4 keys in \/own\/jobs\/ .*? by ann .* \/own\/jobs\/1000 .*? by root .* \/single .* Keys that had a lease/);
    await tab.follow(page.locator("tr", { hasText: "4 keys" }).getByRole("link", { name: "Restore" }));
    await tab.audit("restore-row");
    await tab.follow("Revert 4 keys", "Reverted 4 of 4");
    assert.deepEqual(await store.get(), before);
  }, { hasAudit: true });

  test("an encrypted namespace says that its restore point is inferred", async (tab, store, page) => {
    const [namespace, config] = ["/k8s/prod/namespaces/shop", "/k8s/prod/configmaps/shop/a"];
    const encrypted = (text) => `k8s:enc:aescbc:v1:key1:${text}`;
    const before = { [namespace]: encrypted("active"), [config]: encrypted("a") };
    await store.put(before);
    await store.put({ [namespace]: encrypted("marked") });
    await store.ctl("del", config);
    await store.put({ [namespace]: encrypted("emptied") });
    await store.ctl("del", namespace);
    await tab.follow("Recently deleted", "Namespace shop", "is inferred", "before revision 6 before revision 5");
    await tab.audit("deleted-encrypted");
    await tab.follow("Restore");
    await tab.follow("Revert 2 keys", "Reverted 2 of 2");
    assert.deepEqual(await store.get(), before);
    assert.equal(await page.locator("marquee").count(), 0);
  });

  test("the audit page filters, folds heartbeats and has pages", async (tab, store, page) => {
    const [{ url }] = store.members;
    for (const key of numbered("/paged/", 120)) await call(url, "kv/put", { key: btoa(`${key}/a`) });
    for (const value of numbered("", 8)) await call(url, "kv/put", { key: btoa("/nodes/a"), value: btoa(value) });
    await store.enableAuth("ann", "shop");
    await store.put(filled([...numbered("/own/", 9), `/own/${MARKUP}`]));
    await store.client("ctl", "--user=ann:pw", "del", "--prefix", "/own/");

    await tab.open(await store.ui("--user=root:pw"));
    await tab.follow("Audit", /delete \/own\/"'>.* and 6 more .* ann/, "and 7 similar earlier entries", "user_add");
    await tab.submit({ Prefix: "/paged/" }, "Search", "Older changes");
    assert.deepEqual(await tab.list("td.wide a"), numbered("/paged/", 120).map((key) => `${key}/a`).reverse());
    await tab.submit({ Prefix: "", User: "ann", From: "1h" }, "Search", "login");
    assert.deepEqual(await tab.list("td .tag"), ["delete", "login"]);
    await tab.audit("audit");
    await tab.submit({ Operation: "put" }, "Search", "No matching entries");
    await tab.submit({ Operation: "deleet" }, "Search", 'unknown operation "deleet"');
    await tab.open("audit?prefix=/nodes/");
    await tab.follow("and 7 similar earlier entries");
    assert.equal(await page.locator("tbody tr").count(), 8);
  }, { hasAudit: true });

  test("a folder is exported, deleted and imported, with a plan and an undo", async (tab, store, page) => {
    const pairs = { "/app/a": "1", "/app/\xff": ALL_BYTES, "/app/empty": "", "/other": "v" };
    await store.put(pairs);
    await tab.open("keys?prefix=/app/");
    await tab.audit("folder");
    const [download] = await Promise.all([page.waitForEvent("download"), tab.control("Export").click()]);
    await tab.follow("Delete folder", "All keys in /app/ will be deleted");
    const stale = await page.$eval("form.plan", (it) => it.outerHTML);
    await tab.audit("folder-delete");
    await tab.follow("Delete 3 keys", "Deleted 3 of 3");
    assert.deepEqual(await store.get(), { "/other": "v" });
    await tab.follow("Undo");
    await tab.follow("Revert 3 keys", "Reverted 3 of 3");
    await page.$eval("main", (main, html) => main.insertAdjacentHTML("beforeend", html), stale);
    await tab.follow("Delete 3 keys", "Nothing was changed", "3 to skip");
    assert.deepEqual(await store.get(), pairs);

    await store.ctl("del", "--prefix", "/app/");
    const changed = { "/app/a": "2", "/app/new": "v", "/other": "v" };
    await store.put(changed);
    const choose = (buffer) => page.getByLabel("File").setInputFiles({ name: "app.json", mimeType: "application/json", buffer });
    await tab.open("import?prefix=/app/");
    await choose(Buffer.from("{"));
    await tab.see("cannot import this file");
    await tab.audit("import");
    await Promise.all([page.waitForEvent("load"), choose(readFileSync(await download.path()))]);
    await tab.audit("import-plan");
    await tab.follow("Import 3 keys", "Imported 3 of 3");
    assert.deepEqual(await store.get(), { ...changed, ...pairs });
    await tab.follow("Undo");
    await tab.follow("Revert 3 keys", "Reverted 3 of 3");
    assert.deepEqual(await store.get(), changed);
    assert.deepEqual(store.actions.map(({ action }) => action).filter((it) => !it.endsWith("_end")), ["delete_folder", "undo", "import", "undo"]);
  });

  test("root sees the tenants, and a tenant its own deletions without an error", async (tab, store) => {
    await store.archived("now");
    await store.enableAuth("ann", "shop");
    await store.ctl("tenant", "add", "ada", "--quota=1MiB");
    const passwd = store.client("ctl", "--user=root:pw", "user", "passwd", "ada", "--interactive=false");
    passwd.child.stdin.end("pw\n");
    await passwd;
    for (const words of ["put /kept v", "put /a v", "del /a"]) await store.client("ctl", "--user=ada:pw", ...words.split(" "));

    await tab.open(await store.ui("--user=root:pw"));
    await tab.follow("Tenants", /ada \/tenants\/ada\/ active/);
    await tab.audit("tenants");
    await tab.follow("Deleted", "/tenants/ada//a");

    await tab.open(`${await store.ui("--write", "--user=ada:pw", `--backup=${store.backup}`)}deleted`, /\/a \d+ s ago/);
    await tab.lacks("Invalid request", "by ada");
    await tab.audit("tenant-deleted");
    await tab.follow("Restore");
    await tab.follow("Revert 1 key", "Reverted 1 of 1");
  }, { hasBackup: true, hasAudit: true });

  test("a click on a chart leads to the clients and prefixes of that time", async (tab, store, page) => {
    const [{ url }] = store.members;
    // The console's own requests can make an earlier point just as high. A point covers ten seconds.
    const firstFullPoint = Date.now() + 10_000;
    await eventually(async () => {
      for (const key of numbered("/spike/", 50)) await call(url, "kv/put", { key: btoa(key) });
      await tab.open("./");
      // Before the chart is read: a refresh could add a later point, which the click would then hit.
      await tab.control("Pause").click();
      const { times, lines } = JSON.parse(await page.getAttribute("[data-name=Requests]", "data-chart"));
      assert(times.length > 1 && times.at(-1) >= firstFullPoint && lines.some((line) => line.at(-1) > 10));
    });
    const plot = page.locator("[data-name=Requests] .u-over");
    await plot.waitFor();
    await Promise.all([page.waitForEvent("load"), plot.click({ position: { x: (await plot.boundingBox()).width - 2, y: 20 } })]);
    await tab.see(/Clients .*127\.0\.0\.1.* Put .* \/spike\//, "Audit log for this period");
    await tab.audit("load-past");
  });

  test("the tail folds heartbeats", async (tab, store) => {
    await store.put({ "/nodes/a": "0" });
    for (const value of "123") await store.put({ "/nodes/a": value });
    await tab.follow("Changes", "and 2 similar earlier updates");
    await store.put({ "/nodes/a": "4" });
    await tab.see("and 3 similar earlier updates");
    assert.deepEqual(await tab.list(".tail li > a"), ["revision 6", "revision 2"]);
    await tab.audit("tail-folded");
  });

  test("the tail shows changes as they come, and a difference has pages", async (tab, store) => {
    await tab.follow("Changes");
    await tab.submit({ Prefix: "/shop/" }, "Show", "No changes in the last");
    const keys = numbered("/shop/", 110);
    await store.put(filled([...keys, "/other"]));
    await tab.see("added /shop/1000", "and 106 more");
    await store.ctl("del", "/shop/1000");
    await tab.see("deleted /shop/1000");
    assert.deepEqual(await tab.list(".tail li > a"), ["revision 3", "revision 2"]);
    await tab.audit("tail");
    await tab.follow("revision 2", "More changes");
    assert.deepEqual(await tab.list(".change a"), keys);
    await tab.submit({ Patterns: "*/1001\n*/1003\n*/1005,*" }, "Show");
    assert.deepEqual(await tab.list(".change a"), ["/shop/1001", "/shop/1003"]);
    await tab.submit({ From: "some day" }, "Show", "Invalid request", "some day");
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
    await tab.follow("Plan a revert", /\d+ s ago.* delete 1 key \/added .* create 1 key \/deleted .* update 2 keys/);
    await tab.audit("plan");
    await store.put({ "/raced": "theirs" });
    await tab.follow("Revert 4 keys", "Nothing was changed", "Different since you opened the plan Key /raced");
    await tab.audit("plan-changed");
    await tab.follow("Revert 3 keys", "Reverted 3 of 5", "(lease is gone) /leased", "(changed since) /raced");
    await tab.audit("reverted");
    assert.deepEqual(await store.get(), { "/changed": "old", "/deleted": "old", "/raced": "theirs" });
    await tab.follow("Show the changes");
    await tab.page.goBack();
    await tab.follow("Undo");
    await tab.follow("Revert 3 keys", "Reverted 3 of 3");
    assert.deepEqual(await store.get(), { "/added": "new", "/changed": "new", "/raced": "theirs" });

    await tab.open(`revert?prefix=/leased&to=${revision}`);
    await tab.follow("Include keys with expired leases");
    await tab.follow("Revert 1 key");
    await tab.follow("Show the changes", "added /leased");
    assert.deepEqual(await store.get("/leased"), { "/leased": "old" });
  });

  test("keys can be left out of a plan, many deletions are typed, and an undo needs no history", async (tab, store, page) => {
    const revision = await store.put({ "/kept": "v" });
    await store.put(filled([...numbered("/a/", 22), ...numbered("/b/", 3)]));
    await store.putWithLease("/lock", "mine");
    const before = await store.get();
    await tab.open(`revert?to=${revision}`, "All keys will be reverted to", "This deletes 25 keys", "skip (owned by a running program) 1 key /lock");
    await page.getByLabel("/b/ 3 keys").uncheck();
    await page.getByLabel("/a/1000").uncheck();
    await tab.audit("plan-many");
    await tab.submit({ "This deletes 21 keys. Type that number to confirm": "25" }, "Revert 21 keys", "Nothing was changed", "4 keys excluded");
    assert.deepEqual(await store.get(), before);
    await tab.submit({ "This deletes 21 keys. Type that number to confirm": "21" }, "Revert 21 keys", "Reverted 21 of 22", "--undo --record");
    assert.deepEqual(Object.keys(await store.get()), ["/a/1000", ...numbered("/b/", 3), "/kept", "/lock"]);
    assert.deepEqual(store.actions.map(({ action, keys }) => [action, keys]), [["revert", 21], ["revert_end", 21]]);

    await store.ctl("compaction", "--physical", String(await store.put({ "/a/1001": "theirs" })));
    await tab.open(await store.ui("--write"));
    assert.match(await page.getAttribute("[data-name=Requests]", "data-chart"), /"revert"/);
    await tab.follow("Reverts", / 21 Undo/);
    await tab.audit("reverts");
    await tab.follow("Undo", "skip (changed since) 1 key /a/1001");
    await tab.follow("Revert 20 keys", "Reverted 20 of 21");
    assert.deepEqual(await store.get(), { ...before, "/a/1001": "theirs" });
  });

  test("a long plan says what it does not list, and a second tab keeps its result", async (tab, store, page) => {
    const revision = await store.put({ "/kept": "v" });
    for (const folder of ["/a/", "/b/", "/c/"]) await store.put(filled(numbered(folder, 70)));
    const plan = `revert?to=${revision}&since=${revision + 3}`;
    await tab.open(plan, "Not listed, but also affected: 10 keys", "/c/ 60 keys listed");
    assert.equal(await page.locator("[data-all]").count(), 0);
    const form = await page.$eval("form.plan", (it) => it.outerHTML);
    await tab.submit({ "This deletes 210 keys. Type that number to confirm": "210" }, "Revert 210 keys", "Reverted 210 of 210", "--record-dir=");
    await page.$eval("main", (main, html) => main.insertAdjacentHTML("beforeend", html), form);
    await tab.submit({ "This deletes 210 keys. Type that number to confirm": "210" }, "Revert 210 keys", "Reverted 210 of 210");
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
    await tab.follow("5m", "/hot/<marquee>");
    await tab.control("Pause").click();
    await tab.follow("/hot/<marquee>", "Filtered by key", /Clients .*127\.0\.0\.1.* Methods .* Put /, "No active watches");
    await tab.follow("Open key", "Value text");
  });

  test("the treemap leads to what fills the store", async (tab, store, page) => {
    await tab.follow("Space", "No keys have this prefix");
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
    await tab.follow("Leases and locks", "More leases");
    assert.deepEqual(await tab.list("td code"), ids);
    await tab.follow("Access", "More users and roles");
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
      await tab.save(undefined, "Saved");
      assert.deepEqual(await store.get(), { [key]: value });
    }
    await tab.see("Value text", MARKUP);
    await tab.follow("History", MARKUP);
    await tab.audit("markup-history");
    await tab.follow("Revert to this version", shown);
    await tab.audit("markup-plan");
    await tab.follow("Revert 1 key", "Reverted 1 of 1");
    assert.deepEqual(await store.get(), { [key]: key });
    for (const view of [`keys?${new URLSearchParams({ search: MARKUP })}`, "changes", "changes?from=1", "space"]) {
      await tab.open(view, shown);
      assert.equal(await page.locator("marquee").count(), 0);
    }
    await tab.audit("markup-space");
    await store.ctl("del", "", "--prefix");
    for (const view of ["reverts", "deleted"]) {
      await tab.open(view, shown);
      assert.equal(await page.locator("marquee").count(), 0);
    }
    await tab.follow("Restore");
    await tab.follow("Revert 1 key");
    assert.deepEqual(await store.get(), { [key]: key });
  });

  test("a user sees and does only what its roles allow", async (tab, store) => {
    await tab.follow("Access", "Authentication is disabled", "There are no users");
    const pairs = { "/own/a": "mine", "/shared/a": "ours", "/private/a": "classified" };
    await store.put(pairs);
    await store.enableAuth(`u\x01${MARKUP}`, `r\x1b${MARKUP}`);
    const row = `u\\x01${MARKUP} r\\x1b${MARKUP} read, write prefix /own/ read prefix /shared/`;
    await tab.open(`${await store.ui("--user=root:pw")}access`, row, "root root full access");
    await tab.audit("access");

    await tab.open(await store.ui("--write", `--user=u\x01${MARKUP}:pw`), "Members");
    await tab.follow("Access", "Only a user with the root role", row);
    assert.equal(await tab.control(/^(Load|Audit|Tenants)/).count(), 0);
    for (const view of ["keys", "space", "changes", "changes?from=1", "deleted"]) {
      await tab.open(view, "/own/ /shared/");
      assert.equal(new URL(tab.page.url()).searchParams.get("prefix"), "/own/");
      await tab.lacks("Permission denied", "classified");
    }
    await tab.audit("landing");
    const forbidden = ["space", "changes", "deleted", "export", "keys"].map((page) => `${page}?prefix=/private/`);
    for (const view of ["audit", "load", "revert?to=1", "download?key=/private/a", "key?key=/private/a", "history?key=/private/a", ...forbidden]) {
      await tab.open(view, "Permission denied");
      await tab.lacks("classified");
    }
    await tab.audit("denied");
    await tab.follow("Keys", "1 key");
    await tab.follow("Space", "Keys 1 ");
    for (const [key, answer] of [["/own/a", "Saved"], ["/shared/a", "Permission denied"]]) {
      await tab.open(`edit?key=${key}`);
      await tab.save("edited", answer);
    }
    assert.deepEqual(await store.get(), { ...pairs, "/own/a": "edited" });
    await store.putWithLease("/private/b", "v");
    await tab.follow("Leases and locks", "Leases of your keys");
    await tab.lacks("/private/b");
  });

  test("with TLS, visitors log in", async (tab, store, page) => {
    await store.put({ "/own/a": "apples" });
    await store.certificate("console");
    await tab.open(`${await store.ui("--listen-cert=console.pem", "--listen-key=console-key.pem", "--user=root:pw")}key?key=/own/a`);
    await tab.submit({ User: "ann", Password: "pw" }, "Log in", /not enabled|auth is off/i);
    await store.enableAuth("ann", "shop");
    await tab.submit({ User: "ann", Password: "wrong" }, "Log in", "user name or password is incorrect");
    await tab.audit("login");
    await tab.submit({ User: "ann", Password: "pw" }, "Log in", "apples", "ann, read-only");
    await tab.open("key?key=/private/a", "Permission denied");
    const cookies = await page.context().cookies();
    assert.deepEqual(cookies.map((cookie) => cookie.secure && cookie.httpOnly), [true]);
    await tab.follow("Log out", "Log in");
    await page.context().addCookies(cookies);
    await tab.open("key?key=/own/a", "Log in");
    await tab.submit({ User: "ann", Password: "pw" }, "Log in", "apples");
    await store.ctl("user", "delete", "ann");
    await tab.open("key?key=/own/a", "Log in");
    assert.deepEqual(store.actions.map(({ action, user, error }) => `${action} ${user}${error ? " failed" : ""}`),
      ["login ann failed", "login ann failed", "login ann", "logout ann", "login ann"]);
  });

  test("behind a proxy, visitors log in at a fixed address", async (tab, store, page, context) => {
    await store.enableAuth("ann", "shop");
    const passes = (path, headers) => ({ path, headers });
    const strips = (path, headers) => ({ path: path.replace(/^\/team\/console\/?/, "/"), headers: { ...headers, host: "upstream" } });
    for (const [key, rewrite] of [["/own/a", passes], ["/own/b", strips]]) {
      const { url } = await behindProxy(context, store, rewrite, "--write");
      await tab.open(`${rewrite === passes ? url.slice(0, -1) : url}`, "Log in");
      await tab.submit({ User: "ann", Password: "pw" }, "Log in", "Members");
      await tab.open("new");
      await tab.submit({ Key: key, Value: "v" }, "Save", "Saved");
      assert.equal(page.url(), `${url}key?key=${key}&done=saved`);
    }
    assert.deepEqual(await store.get(), { "/own/a": "v", "/own/b": "v" });
  });

  test("a proxy or a certificate names the visitor, and nobody else gets in", async (tab, store, page, context) => {
    const secret = "0123456789abcdef";
    writeFileSync(join(store.folder, "secret"), `\ufeff${secret}\r\n`);
    assert.match(await store.ui("--secret-file=secret"), new RegExp(`/${secret}/$`));
    const named = (path, headers) => ({ path, headers: { ...headers, "x-user": "eve", "x-drystone-secret": secret } });
    await assert.rejects(behindProxy(context, store, named, "--user-header=X-User"), /requires --public-url and --secret-file/);
    const { url, direct } = await behindProxy(context, store, named, "--write", "--user-header=X-User", "--secret-file=secret");
    await tab.open(`${url}new`, "eve, read-write");
    await tab.submit({ Key: "/a", Value: "v" }, "Save", "Saved");
    assert.deepEqual(store.actions.map(({ action, user }) => [action, user]), [["put", "eve"]]);
    for (const headers of [{ "x-user": "eve" }, { "x-drystone-secret": secret }, { "x-user": "eve", "x-drystone-secret": secret, origin: "https://other.test" }]) {
      assert.equal((await fetch(`${direct}keys`, { headers })).status, 403);
    }

    await Promise.all(["console", "bob", "stranger"].map((name) => store.certificate(name)));
    const own = await store.ui("--listen-cert=console.pem", "--listen-key=console-key.pem", "--listen-client-ca=bob.pem");
    const read = (name) => readFileSync(join(store.folder, name));
    const visit = async (options) => String(Buffer.concat(await (await once(get(own, { ca: read("console.pem"), agent: false, ...options }), "response"))[0].toArray()));
    assert.match(await visit({ cert: read("bob.pem"), key: read("bob-key.pem") }), /bob, read-only/);
    await assert.rejects(visit({ cert: read("stranger.pem"), key: read("stranger-key.pem") }));
    await assert.rejects(visit({}));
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
      assert.equal(await tab.control(/^(New key|Edit|Delete|Save|Review|Revert \d.*|Delete this key)$/).count(), 0);
    }
  });

  test("a snapshot and a backup have what was compacted", async (tab, store) => {
    await store.archived("now");
    const revision = await store.put({ "/a": "apples" });
    await store.ctl("snapshot", "save", "before.db");
    await store.ctl("del", "/a");
    const last = await store.put({ "/b": "pears" });
    await store.archived(last);
    await store.ctl("compaction", "--physical", String(last));
    const changes = `changes?prefix=/a&from=${revision}`;
    await tab.open(changes, "That state is no longer available");
    for (const source of ["before.db", `backup:${revision}`]) {
      await tab.open(await store.ui(`--snapshot=${source}`, `--backup=${store.backup}`), "not connected to a cluster");
      await tab.follow("Space", "Keys 1 ");
      await tab.follow("Keys");
      await tab.follow("/a", "apples");
    }
    await tab.follow("Overview");
    await tab.audit("snapshot");
    await tab.open(`${await store.ui("--write", `--backup=${store.backup}`)}history?key=/a`, /deleted Revision 3 .* added Revision 2 .*apples/);
    await tab.open(changes, "deleted /a");
    await tab.follow("Plan a revert");
    await tab.follow("Revert 1 key", "Reverted 1 of 1");
    assert.deepEqual(await store.get(), { "/a": "apples", "/b": "pears" });
  }, { hasBackup: true });

  test("etcd has all pages but load", async (tab, store) => {
    await tab.see("m1 leader etcd 3.", "These charts start when you open the console");
    await tab.audit("etcd");
    await tab.follow("m1", "Applied index");
    const { lease } = await store.putWithLease("/a", "apples");
    await tab.follow("Load", /Load .*Drystone/);
    await tab.follow("Leases and locks", lease);
    await tab.follow("Access", "Authentication is disabled");
    await tab.follow("Space", "Keys 1 ");
    await tab.follow("Keys");
    await tab.follow("/a", "apples");
    await tab.follow("Delete");
    await tab.follow("Delete this key", "Deleted");
    await tab.follow("Recently deleted", /\/a revision 3 unknown Restore/);
    await tab.follow("Changes");
    await tab.follow("revision 3", "deleted /a");
    await tab.follow("Plan a revert", "owned by a running program");
    await tab.follow("Include keys owned by programs");
    await tab.follow("Revert 1 key", "Reverted 1 of 1");
    assert.deepEqual(await store.get(), { "/a": "apples" });
  }, ETCD);

  test("without a quorum, pages show what one member has", async (tab, store) => {
    await eventually(() => store.put({ "/a": "apples" }));
    await eventually(() => store.ctl("endpoint", "health")); // each member has applied the put
    await tab.see(/<marquee>m3 (leader|follower)/);
    await tab.see("healthy tolerates 1 failure");
    await kill(store.members[1].child);
    await tab.see("The cluster can lose quorum if one more member fails", "m2 is unreachable", "tolerates no failures", "m2 down");
    await kill(store.members[2].child);
    await tab.see("The cluster has no quorum", "1 of 3 voters responded", "<marquee>m3 is unreachable");
    await tab.audit("no-quorum");
    await tab.follow("Load", "Data from a member is missing", "<marquee>m3");
    for (const view of ["keys", "key?key=/a", "space", "changes?from=1", "changes"]) await tab.open(view, "This data may be out of date", "/a");
    await tab.audit("stale");
    await tab.open(`${await store.ui("--write", "--command-timeout=1s")}new`);
    await tab.submit({ Key: "/b", Value: "pears" }, "Save", "The cluster is not responding");
    assert.equal(await tab.edited(), "pears");
    await tab.follow("Access", "The cluster is not responding");
  }, { names: ["m1", "m2", "<marquee>m3"] });

  test("members that only their peers reach do not count as down", async (tab, store) => {
    await eventually(() => store.put({ "/a": "apples" }));
    store.members.splice(1);
    await tab.open(await store.ui(), "m2 is unreachable from the console", "healthy tolerates 1 failure");
    await tab.lacks("Start it");
  }, { names: ["m1", "m2", "m3"], flags: ["--advertise-client-urls=unix://nowhere:0"] });

  test("every page works with very many keys", async (tab, store, page) => {
    const total = Number(DRYSTONE_MANY_KEYS ?? 20_000);
    await store.fill(total);
    const revision = await store.put({ "/last": "v" });
    await store.ctl("del", "--prefix", "/many/3/");
    const shown = (number) => number.toLocaleString("en-US");
    const views = [
      ["./", "The cluster is healthy"], ["member?name=m1", "Applied index"], ["keys", `${shown(0.9 * total + 1)} keys`], ["keys?prefix=/many/7/", "More keys"],
      ["keys?search=last&values=on", "All keys"], ["key?key=/many/7/7", "Value text"], ["history?key=/many/3/3", "deleted"], ["edit?key=/last", "Review"],
      ["changes", `and ${shown(total / 10 - 4)} more`], ["changes?from=1", "More changes"], ["load", "Requests per second"], ["space", "Largest prefixes and keys"],
      ["leases", "There are no leases"], ["access", "Authentication is disabled"], ["revert?to=1", `This deletes ${0.9 * total + 1} keys`], ["deleted", `${shown(total / 10)} keys in /many/3/`],
    ];
    for (const [at, [view, text]] of views.entries()) {
      await tab.open(view, text);
      if (view.includes("search")) assert.deepEqual(await tab.list("tbody a"), ["/last"]);
      assert((await page.content()).length < 500_000, view);
      if (DRYSTONE_MANY_KEYS) await tab.audit(`many-${at}`);
    }
    await tab.follow("Restore", `revision ${revision}`);
    await tab.follow(`Revert ${shown(total / 10)} keys`, `Reverted ${shown(total / 10)} of`);
    await tab.follow("Reverts", `${shown(total / 10)} Undo`);
  }, { timeout: 30 * WAIT_MS_MAX });

  test("the keyboard reaches pages, rows and fields, and the theme is kept", async (tab, store, page) => {
    await store.put({ a: "apples", b: "pears" });
    const leaveBy = (key) => Promise.all([page.waitForEvent("load"), page.keyboard.press(key)]);
    await page.keyboard.press("Tab");
    assert.equal(await page.innerText(":focus"), "Skip to content");
    await leaveBy("2");
    await page.keyboard.type("/1j");
    assert.equal(await page.inputValue("[name=search]"), "1j");
    for (const key of ["Escape", "j", "j", "k"]) await page.keyboard.press(key);
    await leaveBy("Enter");
    await tab.see("apples");

    const colour = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
    const light = await colour();
    await tab.control("Toggle theme").click();
    await page.reload();
    assert.notEqual(await colour(), light);
    await page.emulateMedia({ colorScheme: "dark" });
    await tab.control("Toggle theme").click();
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
