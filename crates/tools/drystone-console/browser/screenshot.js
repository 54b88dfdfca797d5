// Writes a picture of the overview of three members under a light load to the given file.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { Cluster, call } from "./cluster.js";
import { Tab, launch } from "./tab.js";

const LOAD_MS = 45_000;
const KEYS = 2_400;
const IMAGE_BYTES_MAX = 150_000;

/** Puts and reads in waves, until `signal` ends it. */
async function load({ url }, signal) {
  for (let turn = 0; !signal.aborted; turn++) {
    const key = btoa(`/registry/pods/shop/web-${turn % KEYS}`);
    await call(url, "kv/put", { key, value: btoa("x".repeat(900)) });
    await call(url, "kv/range", { key });
    await setTimeout(28 + 11 * Math.sin(performance.now() / 4_300) + 6 * Math.sin(performance.now() / 1_700));
  }
}

const [browser, store, tab] = [await launch(), new Cluster(), new Tab()];
try {
  await store.start({ names: ["m1", "m2", "m3"], hasBackup: true });
  await tab.start(browser, { viewport: { width: 1200, height: 760 } });
  await tab.open(await store.ui("--write"));
  await Promise.all(store.members.map((member) => load(member, AbortSignal.timeout(LOAD_MS))));
  await tab.see("The cluster is healthy");
  const image = await tab.page.screenshot();
  assert(image.length < IMAGE_BYTES_MAX, `the image has ${image.length} bytes`);
  writeFileSync(process.argv[2], image);
} finally {
  await Promise.all([browser.close(), store.stop()]);
}
