// A write carries what the user saw, and a count or an empty result is a promise.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { call, eventually, kill } from "./cluster.js";
import { behindProxy } from "./proxy.js";
import { ETCD, anotherTab, suite, test } from "./suite.js";

const numbered = (prefix, length) => Array.from({ length }, (_, at) => `${prefix}${1000 + at}`);
const filled = (keys, value = "v") => Object.fromEntries(keys.map((key) => [key, value]));
const box = (page, key) => page.getByRole("checkbox", { name: key, exact: true });
const restoreLink = (page, text) => page.locator("tr", { hasText: text }).getByRole("link", { name: "Restore" });

/** Replaces the text in the editor. */
async function type(tab, text) {
  await tab.edited();
  await tab.page.getByRole("textbox", { name: "Value", exact: true }).press("ControlOrMeta+a");
  await tab.page.keyboard.insertText(text);
  await eventually(async () => assert.equal(await tab.edited(), text));
}

async function upload(tab, prefix, name, pairs) {
  const kvs = Object.entries(pairs).map(([key, value]) => ({ key: btoa(key), value: btoa(value) }));
  await tab.open(`import?prefix=${prefix}`);
  const file = { name, mimeType: "application/json", buffer: Buffer.from(JSON.stringify({ kvs })) };
  await Promise.all([tab.page.waitForEvent("load"), tab.page.getByLabel("File").setInputFiles(file)]);
}

/** An address of the member that delays its responses, so that a search needs several pages. */
async function slowly(context, url) {
  const DELAY_MS = 300;
  const server = createServer((client) => {
    const member = connect(new URL(url).port, "127.0.0.1");
    client.pipe(member).on("data", (bytes) => setTimeout(() => client.write(bytes), DELAY_MS));
    for (const socket of [client, member]) socket.on("error", () => {}).on("close", () => [client, member].forEach((it) => it.destroy()));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => server.close());
  return `http://127.0.0.1:${server.address().port}`;
}

/** Sends the form that has this button, and clicks the button while that request is under way. */
async function submitTwice(tab, name, ...texts) {
  await tab.control(name).evaluate(({ form }) => {
    void fetch(form.action, { method: "POST", body: new URLSearchParams(new FormData(form)), keepalive: true }).catch(() => {});
  });
  await tab.follow(name, ...texts);
}

/**
 * Every form that writes. Each has its own folder `at`, whose key `raced` someone else changes while the user is elsewhere.
 * `open` fills in the form, `check` finds the input still there, `submit` is asked again, and `confirm` sends the form twice.
 * `after` is the folder at the end.
 */
function formsThatWrite(tab, store, page) {
  const put = (at, value) => store.put(filled(["a", "kept", "late", "raced"].map((name) => at + name), value));
  const hasText = async () => assert.equal(await tab.edited(), "mine");
  const plan = (verb, pastVerb, after, open) => ({
    open: async (at) => {
      await open(at);
      await box(page, `${at}kept`).uncheck();
    },
    check: async (at) => {
      assert.deepEqual([await box(page, `${at}a`).isChecked(), await box(page, `${at}kept`).isChecked()], [true, false]);
      await tab.see(`${verb} 2 keys`, `skip (changed since) 1 key ${at}raced`);
    },
    submit: async (at) => {
      await store.put({ [`${at}late`]: "theirs" });
      await tab.follow(`${verb} 2 keys`, "Nothing was changed", `Different since you opened the plan Key ${at}late`);
    },
    confirm: () => submitTwice(tab, `${verb} 1 key`, `${pastVerb} 1 of 3`),
    after: { ...after, late: "theirs", raced: "theirs" },
  });

  return {
    edit: {
      open: async (at) => {
        await store.put({ [`${at}raced`]: "old" });
        await tab.open(`edit?key=${at}raced`);
        await type(tab, "mine");
      },
      check: hasText,
      submit: () => tab.follow("Review", "Someone else has changed", /- ?theirs \+ ?mine/),
      confirm: () => tab.follow("Review").then(() => submitTwice(tab, "Save", "Saved")),
      after: { raced: "mine" },
    },
    review: {
      open: async (at) => {
        await store.put({ [`${at}raced`]: "old" });
        await tab.open(`edit?key=${at}raced`);
        await tab.submit({ Value: "mine" }, "Review", "Changes to be saved");
      },
      check: hasText,
      submit: async () => {
        await tab.follow("Review", "Someone else has changed");
        // The reloaded page no longer shows the other version, so it must ask again.
        await page.reload();
        await tab.follow("Review", "Someone else has changed");
      },
      confirm: () => tab.follow("Review").then(() => submitTwice(tab, "Save", "Saved")),
      after: { raced: "mine" },
    },
    new: {
      open: async (at) => {
        await tab.open("new");
        await page.getByLabel("Key", { exact: true }).fill(`${at}raced`);
        await type(tab, "mine");
      },
      check: hasText,
      submit: () => tab.follow("Save", "This key already exists"),
      confirm: (at) => page.getByLabel("Key", { exact: true }).fill(`${at}other`).then(() => submitTwice(tab, "Save", "Saved")),
      after: { other: "mine", raced: "theirs" },
    },
    delete: {
      open: (at) => store.put({ [`${at}raced`]: "old" }).then(() => tab.open(`delete?key=${at}raced`)),
      check: () => tab.see("theirs"),
      submit: () => tab.follow("Delete this key", "The key was not deleted"),
      confirm: () => submitTwice(tab, "Delete this key", /Deleted|already deleted/),
      after: {},
    },
    folder: plan("Delete", "Deleted", { kept: "old" }, (at) => put(at, "old").then(() => tab.open(`revert?prefix=${at}&delete=1`))),
    import: plan("Import", "Imported", { a: "file", kept: "old" }, async (at) => {
      await put(at, "old");
      await upload(tab, at, "file.json", filled(Object.keys(await store.get(at)), "file"));
    }),
    revert: plan("Revert", "Reverted", { a: "old", kept: "new" }, async (at) => {
      const revision = await put(at, "old");
      await put(at, "new");
      await tab.open(`revert?prefix=${at}&to=${revision}`);
    }),
    restore: plan("Revert", "Reverted", { a: "old" }, async (at) => {
      await put(at, "old");
      await store.ctl("del", "--prefix", at);
      await tab.open(`deleted?prefix=${at}`);
      await tab.follow("Restore");
    }),
    undo: plan("Revert", "Reverted", { a: "old" }, async (at) => {
      await put(at, "old");
      await tab.open(`revert?prefix=${at}&delete=1`);
      await tab.follow("Delete 4 keys");
      await tab.follow("Undo");
    }),
  };
}

suite("editing", () => {
  test("every form that writes survives Back, Forward, a reload and a double submit", async (tab, store, page, context) => {
    const home = page.url();
    for (const [name, form] of Object.entries(formsThatWrite(tab, store, page))) {
      await context.test(name, async () => {
        const at = `/${name}/`;
        // After a failure, the browser may still be loading its error page.
        await eventually(() => tab.open(`${home}help`));
        await form.open(at);
        await tab.follow(page.locator(".sidebar a[href=help]"));
        await store.put({ [`${at}raced`]: "theirs" });
        for (const moves of [["goBack"], ["goBack", "goForward"], ["reload"]]) {
          for (const move of moves) await page[move]();
          await form.check(at);
        }

        const logged = store.actions.length;
        await form.submit(at);
        assert.equal((await store.get(at))[`${at}raced`], "theirs");
        await form.confirm(at);
        assert.deepEqual(await store.get(at), Object.fromEntries(Object.entries(form.after).map(([key, value]) => [at + key, value])));
        const writes = store.actions.slice(logged).filter((line) => line.revision || line.action.endsWith("_end"));
        assert.equal(writes.length, 1, JSON.stringify(writes));
      });
    }
  }, { timeout: 900_000 });

  test("after Back, a save does not overwrite someone else's change", async (tab, store, page) => {
    await store.put({ "/cfg/b": '{"replicas":2,"image":"v1"}' });
    await tab.open("edit?key=/cfg/b");
    await tab.submit({ Value: '{"replicas":3,"image":"v1"}' }, "Review");
    await store.put({ "/cfg/b": '{"replicas":2,"image":"v2"}' });
    await page.goBack();
    assert.match(await tab.edited(), /"replicas":3/);
    await tab.follow("Review");
    assert.match(await page.innerText("main"), /Someone else has changed/);
    await tab.audit("conflict");
    assert.deepEqual(await store.get(), { "/cfg/b": '{"replicas":2,"image":"v2"}' });
  });

  test("a reload keeps the text, also of a key that is gone", async (tab, store, page) => {
    await store.put({ "/a": '{"n":1}' });
    await tab.open("edit?key=/a");
    await type(tab, '{ "n": 2 }');
    await page.reload();
    assert.equal(await tab.edited(), '{ "n": 2 }');
    await store.ctl("del", "/a");
    await page.reload();
    await tab.follow("Review", "Someone else has deleted");
    await tab.save(undefined, "Saved");
    assert.deepEqual(await store.get(), { "/a": '{"n":2}' });
  });

  test("a draft outlasts a login, but reaches no other user and stores no secret", async (tab, store, page, context) => {
    await store.put({ "/own/a": "old", "/own/secret": '{"password":"hunter2"}' });
    await store.enableAuth("ann", "shop");
    const { url } = await behindProxy(context, store, (path, headers) => ({ path, headers }), "--write");
    const logIn = (User) => tab.submit({ User, Password: "pw" }, "Log in");
    const stored = () => page.evaluate(() => JSON.stringify(sessionStorage));
    await tab.open(`${url}edit?key=/own/a`);
    await logIn("root");
    await type(tab, "root's text");
    for (const [user, text] of [["root", "root's text"], ["ann", "old"]]) {
      await page.context().clearCookies();
      await tab.follow("Review", "Log in");
      await logIn(user);
      assert.equal(await tab.edited(), text);
    }
    assert.doesNotMatch(await stored(), /root's text/);

    await type(tab, "ann's text");
    await tab.follow("Log out");
    assert.doesNotMatch(await stored(), /ann's text/);
    await logIn("ann");
    await tab.open("edit?key=/own/secret&secrets=1");
    await type(tab, '{"password":"hunter3"}');
    assert.doesNotMatch(await stored(), /hunter/);
    await page.evaluate(() => location.reload());
    await eventually(() => assert.deepEqual(tab.faults, ["dialog: "]));
    tab.faults.length = 0;
    const cookies = await page.context().cookies();
    await page.context().clearCookies();
    await tab.control("Review").click();
    await tab.see("Your session has ended", "hunter3");
    await page.context().addCookies(cookies);
    await tab.save(undefined, "Saved");
  });

  test("an edit does not make a leased key permanent", async (tab, store, page) => {
    const { lease } = await store.putWithLease("/a", "first");
    await tab.open("edit?key=/a");
    await store.ctl("lease", "revoke", lease);
    await tab.submit({ Value: "mine" }, "Review", "Nothing was saved");
    await tab.follow("Review");
    assert.equal(await tab.control("Save").count(), 0, "saving again needs an explicit choice");
    await tab.audit("lease-lost");
    await page.getByLabel("Create the key without a lease").check();
    await tab.follow("Review", "will never expire");
    await tab.follow("Save", "Saved");

    await store.putWithLease("/b", "first");
    await tab.open("edit?key=/b");
    await store.put({ "/b": "theirs" });
    await tab.submit({ Value: "mine" }, "Review", "no longer has a lease");
  });

  test("after Back, a plan spares the key that was unchecked, and keys that are new", async (tab, store, page) => {
    await store.put(filled(["/u/a", "/u/b", "/u/c", "/u/keep"]));
    await tab.open("keys?prefix=/u/");
    await tab.follow("Delete folder");
    await box(page, "/u/keep").uncheck();
    await tab.follow(page.locator("main").getByRole("link", { name: "/u/c" }));
    await store.ctl("del", "/u/b");
    await store.put({ "/u/new": "v" });
    await page.goBack();
    await tab.follow(page.locator("button.danger"), "Deleted");
    assert.deepEqual(await store.get(), filled(["/u/keep", "/u/new"]));
  });

  test("a plan's own buttons keep the exclusions", async (tab, store, page) => {
    // Once it is included, the lock pushes the last key out of the 200 that are listed.
    await store.putWithLease("/u/lock", "mine");
    await store.put({ "/u/0": '{"password":"hunter2"}', ...filled(numbered("/u/", 199)) });
    await tab.open("revert?prefix=/u/&delete=1");
    await box(page, "/u/1198").uncheck();
    for (const button of ["Show secrets", "Hide secrets", "Include keys owned by programs"]) {
      await tab.follow(button);
      assert.equal(await box(page, "/u/1198").isChecked(), false, button);
    }
    await page.reload();
    await tab.follow("Show secrets", "Delete 200 keys");
    await tab.submit({ "This deletes 200 keys. Type that number to confirm": "200" }, "Delete 200 keys", "Deleted 200 of 200");
    assert.deepEqual(await store.get(), { "/u/1198": "v" });
  });

  test("a second tab does not report the first tab's result once a key has changed again", async (tab, store, page, context) => {
    const second = await anotherTab(context);
    // The URL that the console prints has its secret.
    const url = await store.ui("--write");
    await Promise.all([tab.open(url), second.open(url)]);
    // The plan lists only the first 200 keys.
    for (const [prefix, changed] of [["/listed/", 1000], ["/unlisted/", 1200]]) {
      const revision = await store.put(filled(numbered(prefix, 201), "good"));
      await store.put(filled(numbered(prefix, 201), "bad"));
      await tab.open(`revert?prefix=${prefix}&to=${revision}`);
      await second.open(new URL(await page.getAttribute("form.plan", "action"), page.url()).href);
      await tab.follow("Revert 201 keys", "Reverted 201 of 201");
      await store.put({ [prefix + changed]: "bad" });
      await second.follow("Revert 201 keys", "Nothing was changed this time", `skip (changed since) 1 key ${prefix}${changed}`);
      await second.follow("See its result", "Reverted 201 of 201");
    }
  });

  test("a form that is sent again with other checkboxes links to its first result", async (tab, store, page, context) => {
    await store.put(filled(["/u/a", "/u/b"]));
    const second = await anotherTab(context);
    const url = await store.ui("--write");
    await Promise.all([tab, second].map((it) => it.open(`${url}revert?prefix=/u/&delete=1`)));
    await box(second.page, "/u/b").uncheck();
    await tab.follow("Delete 2 keys", "Deleted 2 of 2");
    await second.follow("Delete 1 key", "This plan has already been confirmed");
    await second.follow("See its result", "Deleted 2 of 2");
  });

  test("a form that does not say what the user saw writes nothing", async (tab, store, page) => {
    await store.put({ "/x/a": "v", "/x/keep": "v" });
    await tab.open("revert?prefix=/x/&delete=1");
    await page.evaluate(() => document.querySelector("input[name=unlisted]").remove());
    await tab.follow("Delete 2 keys", "does not include a plan");
    assert.deepEqual(await store.get(), { "/x/a": "v", "/x/keep": "v" });
  });

  test("a plan asks again if a lease has ended since", async (tab, store) => {
    const { lease, revision } = await store.putWithLease("/leased", "old");
    await store.ctl("del", "/leased");
    await store.put({ "/added": "v" });
    await tab.open(`revert?to=${revision}&detach=1`, "owned by a running program");
    await store.ctl("lease", "revoke", lease);
    await tab.follow("Revert 1 key");
    assert.deepEqual(await store.get(), { "/added": "v" });
    await tab.see("Nothing was changed", "put without lease");
  });

  for (const [where, options] of [["with authors", { hasAudit: true }], ["without authors", {}], ["in etcd", ETCD]]) {
    test(`a deleted folder is one row, and is restored whole, ${where}`, async (tab, store, page) => {
      const pairs = filled(["config", "jobs", "users"].flatMap((name) => numbered(`/prod/${name}/`, 100)));
      await store.put({ ...pairs, ...filled(numbered("/test/", 2)) });
      await tab.open("revert?prefix=/prod/&delete=1");
      await tab.submit({ "This deletes 300 keys. Type that number to confirm": "300" }, "Delete 300 keys", "Deleted 300 of 300");
      await store.ctl("del", "--prefix", "/test/");
      const recreated = { "/prod/config/1000": "theirs", "/prod/users/1050": "v" };
      await store.put(recreated);

      await tab.open("deleted");
      assert.deepEqual(await tab.list("td.wide strong"), ["2 keys", "300 keys"]);
      await tab.see("300 keys in /prod/ /prod/config/1000 re-created /prod/config/1001 /prod/config/1002 and 297 more");
      await tab.follow(restoreLink(page, "300 keys"), "skip (re-created) 2 keys /prod/config/1000 /prod/users/1050");
      await tab.follow("Revert 298 keys", "Reverted 298 of 300");
      assert.deepEqual(await store.get(), { ...pairs, ...recreated });
    }, options);
  }

  test("a restore leaves out what others deleted between its transactions", async (tab, store, page, context) => {
    const pairs = filled([...numbered("/p/a/", 128), ...numbered("/p/b/", 5)]);
    await store.put(pairs);
    const [{ url }] = store.members;
    store.members[0].url = await slowly(context, url);
    await tab.open(await store.ui("--write"));
    store.members[0].url = url;
    await tab.open("revert?prefix=/p/&delete=1");
    await store.put({ "/p/a/theirs": "v" });

    const interfere = async () => {
      await eventually(async () => assert.deepEqual(await store.get("/p/a/1000"), {}));
      await call(url, "kv/deleterange", { key: btoa("/p/a/theirs") });
    };
    const confirmation = { "This deletes 133 keys. Type that number to confirm": "133" };
    await Promise.all([interfere(), tab.submit(confirmation, "Delete 133 keys", "Deleted 133 of 134")]);

    await tab.open(await store.ui("--write"));
    await tab.open("deleted?prefix=/p/b/", "5 keys in /p/b/");
    await tab.follow("Restore", "only part of a larger deletion", "Revert 5 keys");
    await tab.open("deleted", "/p/a/theirs");
    assert.deepEqual(await tab.list("td.wide strong"), ["133 keys"]);
    await tab.follow(restoreLink(page, "133 keys"), "for example /p/a/theirs");
    await tab.follow("Revert 133 keys", "Reverted 133 of 133");
    assert.deepEqual(await store.get(), pairs);
  });

  test("separate deletions have separate rows, unless the row says so", async (tab, store, page) => {
    const [{ url }] = store.members;
    const remove = (keys) => call(url, "kv/txn", { success: keys.map((key) => ({ requestDeleteRange: { key: btoa(key) } })) });
    const [full, sibling, single] = [numbered("/p/a/", 128), numbered("/p/b/", 5), numbered("/single/", 3)];
    await store.put(filled([...full, ...sibling, ...single]));
    await remove(full);
    await remove(sibling);
    for (const length of [7, 6]) {
      await store.put(filled(numbered("/refilled/", length)));
      await remove(numbered("/refilled/", length));
    }
    for (const key of single) await remove([key]);

    await tab.open("deleted", "3 separate deletions");
    assert.deepEqual(await tab.list("td.wide strong"), ["3 keys", "6 keys", "7 keys", "5 keys", "128 keys"]);
    await tab.follow(restoreLink(page, "separate deletions"), "They come from separate deletions", "Revert 3 keys");

    await tab.open("deleted");
    await tab.follow(restoreLink(page, "6 keys"), "Revert 6 keys", "for example /refilled/1006");
    await tab.follow("plan to restore all of them", "They come from separate deletions");
    await tab.follow("Revert 7 keys", "Reverted 7 of 7");
  }, { hasAudit: true });

  test("a restore of a subfolder leads to the rest of its transaction", async (tab, store) => {
    const pairs = filled(["/p/a/x/0", "/p/a/x/1", "/p/b/x/1"]);
    await store.put(pairs);
    await store.ctl("del", "--prefix", "/p/");
    await store.put(filled(["/p/a/x/0"]));
    await tab.open("deleted?prefix=/p/b/");
    await tab.follow("Restore");
    await tab.follow("Revert 1 key", "Reverted 1 of 1", "Keys outside this folder", "for example /p/a/x/1");
    await tab.follow("plan to restore all of them");
    await tab.follow("Revert 1 key");
    assert.deepEqual(await store.get(), pairs);
  });

  for (const [where, options] of [["in Drystone", {}], ["in etcd", ETCD]]) {
    test(`a restore says that more keys in its folder were deleted, ${where}`, async (tab, store, page) => {
      const pairs = filled(["/p/single", ...numbered("/p/", 3)]);
      await store.put(pairs);
      await store.ctl("del", "/p/single");
      await store.ctl("del", "--prefix", "/p/");
      const warning = "More keys in this folder were deleted just before or after";

      await tab.open("deleted");
      await tab.follow(restoreLink(page, "/p/single"), warning, "for example /p/1000");
      await tab.open("deleted");
      await tab.follow(restoreLink(page, "3 keys"), warning, "for example /p/single");
      await tab.follow("Revert 3 keys", "Reverted 3 of 3", warning);

      await tab.open("deleted");
      await tab.follow(restoreLink(page, "/p/single"));
      await tab.lacks(warning);
      await tab.follow("Revert 1 key", "Reverted 1 of 1");
      assert.deepEqual(await store.get(), pairs);
    }, options);
  }

  test("a search finds text that is in the stored value", async (tab, store) => {
    await store.put({
      "/json": '{"id":4987,"on":true}',
      "/app": '{"id":4987,"password":"hunter2"}',
      "/binary": "\0\xff0123456789 crosses a row",
      "/path": String.raw`C:\data`,
      "/word": Buffer.from("GRÖSSE").toString("latin1"),
    });
    const searches = [['"id":4987', "/app", "/json"], ["crosses a row", "/binary"], [String.raw`\xff01`, "/binary"], [String.raw`C:\data`, "/path"], ["größe", "/word"], ["hunter"]];
    for (const [search, ...keys] of searches) {
      await tab.open(`keys?${new URLSearchParams({ search, values: "on" })}`);
      assert.deepEqual(await tab.list("tbody a"), keys, search);
    }
    await tab.see("No matching keys", "Searched only in part: 1 key", "Hidden secrets");
    await tab.open(String.raw`keys?search=a&prefix=C:\data`, "invalid escape sequence", "Also search values");
  });

  test("a search that finds nothing on several pages says so", async (tab, store, page, context) => {
    await store.fill(1_000);
    store.members[0].url = await slowly(context, store.members[0].url);
    await tab.open(`${await store.ui()}keys?search=nothing`);
    assert.deepEqual(await tab.list("tbody a"), []);
    assert.match(tab.page.url(), /start=/);
    assert.match(await tab.page.innerText("main"), /No matching keys/);
  });

  test("the live list folds only routine updates, and expands them", async (tab, store, page) => {
    const [{ url }] = store.members;
    const nodes = numbered("/own/nodes/", 30);
    for (let version = 0; version < 20; version++) {
      for (const key of ["/own/first", "/own/second"]) await call(url, "kv/put", { key: btoa(key) });
    }
    for (const key of Array(5).fill(nodes).flat()) await call(url, "kv/put", { key: btoa(key) });
    await store.enableAuth("ann", "shop");
    await store.client("ctl", "--user=ann:pw", "put", "/own/first", "ann's");
    await store.ctl("put", "/own/second", "root's");

    await tab.open(`${await store.ui("--user=root:pw")}changes`, /changed \/own\/second .*by root/);
    assert.match(await page.innerText(".tail"), /changed \/own\/first\s+by ann/);
    assert.equal(await page.locator(".tail > li:has(> div a[href*=nodes]):has(> div .changed)").count(), 1);
    await page.locator("summary", { hasText: "and 18 similar earlier updates" }).first().click();
    assert.equal(await page.locator("details[open] .folded").count(), 18);
    await tab.audit("tail-expanded");
  }, { hasAudit: true });

  test("the list of reverts says what each did, and which are undone", async (tab, store, page) => {
    await store.put(filled(["/u/a", "/u/b"]));
    await upload(tab, "/i/", "last week.json", filled(["/i/a", "/i/b"]));
    await tab.follow("Import 2 keys");
    await tab.follow("Undo");
    await box(page, "/i/b").uncheck();
    await tab.follow("Revert 1 key");
    await tab.open("revert?prefix=/u/&delete=1");
    await tab.follow("Delete 2 keys");
    await tab.follow("Undo");
    await tab.follow("Revert 2 keys");
    await tab.open("reverts");
    const text = (await page.innerText("main")).replace(/\s+/g, " ");
    assert.match(text, /\/u\/ undid (\w+), .* \/u\/ deleted, record \1 2 undone /);
    assert.match(text, /imported from last week\.json .* 1 of 2 keys undone 2 Undo/);
    await tab.audit("reverts-undone");

    await tab.follow(tab.control("Undo").first());
    await tab.follow("Revert 2 keys", "Reverted 2 of 2", "from the console's machine");
    await tab.open("reverts", /undid (\w+), record \w+ 2 undone .* \/u\/ deleted, record \1 2 Undo/, "listed only for that tenant");
    await tab.follow(page.locator("tr", { hasText: "deleted, record" }).getByRole("link", { name: "Undo" }));
    await tab.follow("Revert 2 keys", "Reverted 2 of 2");
    assert.deepEqual(await store.get("/u/"), filled(["/u/a", "/u/b"]));
  });

  test("only an operator is told to run a command on the console's machine", async (tab, store) => {
    await store.put({ "/own/a": "v" });
    await store.enableAuth("ann", "shop");
    await tab.open(await store.ui("--write", "--user=ann:pw"));
    await tab.open("revert?prefix=/own/&delete=1");
    await tab.follow("Delete 1 key", "Deleted 1 of 1");
    await tab.lacks("--record-dir");
  });

  test("placeholders fit their fields", async (tab, store, page) => {
    for (const view of ["keys", "changes"]) {
      await tab.open(view);
      const cut = await page.$$eval(".filter input[placeholder]", (fields) => fields.filter((field) => {
        field.value = field.placeholder;
        return field.scrollWidth > field.clientWidth;
      }).map((field) => field.placeholder));
      assert.deepEqual(cut, []);
    }
  });

  test("a history that ends with the backup shows its command as code", async (tab, store) => {
    await store.put({ "/a": "v" });
    await tab.page.goto("about:blank");
    await kill(store.members[0].child);
    await store.start({ hasBackup: true });
    await store.archived("now");
    await store.compact();
    await tab.open(`${await store.ui(`--backup=${store.backup}`)}history?key=/a&backup=1`, "drystone utl backup list");
    await tab.lacks("`");
  });
});
