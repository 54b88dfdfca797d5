// Gives each test its own cluster and tab, in one browser per file.

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { after, before, describe, it } from "node:test";
import { Cluster, WAIT_MS_MAX } from "./cluster.js";
import { Tab, launch } from "./tab.js";

const { DRYSTONE_ETCD_BIN } = process.env;
assert(DRYSTONE_ETCD_BIN || !process.env.CI, "DRYSTONE_ETCD_BIN must be set in CI, where no test may be skipped");

/** The options of a test whose members run etcd. */
export const ETCD = DRYSTONE_ETCD_BIN ? { program: resolve(DRYSTONE_ETCD_BIN, "etcd") } : { skip: "needs DRYSTONE_ETCD_BIN" };

let browser;

export function suite(name, addTests) {
  describe(name, { concurrency: 2 }, () => {
    before(async () => (browser = await launch()));
    after(() => browser?.close());
    addTests();
  });
}

/** `body` starts at the overview of a console with `--write`. */
export function test(name, body, options = {}) {
  it(name, { skip: options.skip, timeout: options.timeout ?? 5 * WAIT_MS_MAX }, async (context) => {
    const [store, tab] = [new Cluster(), new Tab()];
    context.after(() => Promise.all([tab.page?.close(), store.stop()]));
    await Promise.all([store.start(options), tab.start(browser, options.tab)]);
    await tab.open(await store.ui("--write"));
    // A script error comes first, since it explains why a step has failed.
    await body(tab, store, tab.page, context).finally(() => assert.deepEqual(tab.faults, []));
  });
}

/** Another window, with its own cookies. */
export async function anotherTab(context) {
  const tab = new Tab();
  await tab.start(browser);
  context.after(() => tab.page.close().then(() => assert.deepEqual(tab.faults, [])));
  return tab;
}
