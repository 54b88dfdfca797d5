// A tab of Chromium, and what must hold on every page.

import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";
import axe from "axe-core";
import { chromium } from "playwright-core";
import { WAIT_MS_MAX, eventually } from "./cluster.js";

const { DRYSTONE_CHROMIUM, DRYSTONE_SCREENSHOTS, DRYSTONE_FRESH_ASSETS, PATH } = process.env;
const ASSETS = fileURLToPath(new URL("../assets", import.meta.url));
const WIDE = { width: 1280, height: 800 };
const NARROW = { width: 375, height: 700 };

export function launch() {
  const executablePath = DRYSTONE_CHROMIUM ?? PATH.split(delimiter).map((it) => join(it, "chromium")).find(existsSync);
  assert(executablePath, "install chromium, or set DRYSTONE_CHROMIUM");
  // Without the rule Chromium looks up its maker's hosts.
  const args = ["--disable-gpu", "--disable-quic", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
  return chromium.launch({ executablePath, args });
}

export class Tab {
  /** Script errors, violations of the policy, dialogs, foreign requests, and what `audit` finds. */
  faults = [];
  #origins = new Set();

  async start(browser, options) {
    const page = (this.page = await browser.newPage({ viewport: WIDE, ignoreHTTPSErrors: true, ...options }));
    page.setDefaultTimeout(WAIT_MS_MAX);
    page.on("pageerror", (error) => this.faults.push(error.stack || error.message));
    page.on("console", (message) => {
      // Pages that explain a refusal have its status, which Chromium logs.
      if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) this.faults.push(message.text());
    });
    page.on("dialog", (dialog) => {
      this.faults.push(`dialog: ${dialog.message()}`);
      return dialog.dismiss();
    });
    page.on("request", (request) => {
      if (!this.#origins.has(new URL(request.url()).origin)) this.faults.push(`request to ${request.url()}`);
    });
    for (const name of DRYSTONE_FRESH_ASSETS ? readdirSync(ASSETS) : []) {
      await page.route(`**/${name}`, (route) => route.fulfill({ path: join(ASSETS, name) }));
    }
  }

  /** Opens an address, which may be relative to the current one. */
  async open(address, ...texts) {
    const url = new URL(address, this.page.url());
    this.#origins.add(url.origin);
    await this.page.goto(url.href);
    await this.see(...texts);
  }

  /** A link or a button, but none in the tree of keys. */
  control(name) {
    const [link, button] = ["link", "button"].map((role) => this.page.locator("header, main").getByRole(role, { name, exact: true }));
    return link.or(button);
  }

  /** The text of the editor, once it has replaced the text area. */
  async edited() {
    await this.page.locator(".cm-editor").last().waitFor();
    return this.page.inputValue("textarea");
  }

  /** Types a value, looks at the difference, and saves it. */
  async save(value, ...texts) {
    await this.submit(value === undefined ? {} : { Value: value }, "Review", "Changes to be saved");
    await this.follow("Save", ...texts);
  }

  /** Clicks what leads to another page, by its name or locator. */
  async follow(target, ...texts) {
    const control = typeof target === "string" ? this.control(target).last() : target;
    await Promise.all([this.page.waitForEvent("load"), control.click()]);
    await this.see(...texts);
  }

  async submit(fields, button, ...texts) {
    if ("Value" in fields) await this.edited();
    for (const [name, text] of Object.entries(fields)) {
      await this.page.getByRole("textbox", { name, exact: true }).press("ControlOrMeta+a");
      await (text ? this.page.keyboard.insertText(text) : this.page.keyboard.press("Backspace"));
    }
    await this.follow(button, ...texts);
  }

  /** Waits until the page shows all these strings and patterns, with white space as one blank. */
  see(...texts) {
    return eventually(async () => {
      const shown = (await this.page.evaluate(() => document.body.innerText)).replace(/\s+/g, " ");
      for (const text of texts) assert(text.test?.(shown) ?? shown.includes(text), `no "${text}" at ${this.page.url()}: ${shown}`);
    });
  }

  /** Not in hidden parts either. */
  async lacks(...texts) {
    const html = await this.page.content();
    for (const text of texts) assert(!html.includes(text), `"${text}" at ${this.page.url()}`);
  }

  /** The texts of elements on this page and the next ones. A slow page may end after any row. */
  async list(selector) {
    const { texts, next } = await eventually(() => this.page.evaluate((selector) => {
      if (document.readyState !== "complete" || document.querySelector("[data-follow], [data-load]")) throw new Error("still loading");
      const texts = [...document.querySelectorAll(selector)].map((it) => it.textContent);
      return { texts, next: document.querySelector("[rel=next]")?.href };
    }, selector));
    if (!next) return texts;
    await this.open(next); // a click is lost if a refresh replaces the link
    return [...texts, ...(await this.list(selector))];
  }

  /** Checks accessibility and width: dark in a narrow window, and light in a wide one. */
  async audit(name) {
    const { page } = this;
    // Live parts must not be replaced while axe reads them.
    const togglePause = () => page.evaluate(() => document.querySelector("#pause")?.click());
    await togglePause();
    await page.evaluate(`${axe.source}; 0`);
    for (const [colorScheme, size] of [["dark", NARROW], ["light", WIDE]]) {
      await Promise.all([page.emulateMedia({ colorScheme }), page.setViewportSize(size)]);
      // Charts get their new width with the next frame.
      await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
      this.faults.push(...(await page.evaluate(findFaults)).map((fault) => `${name}, ${colorScheme}: ${fault}`));
      if (DRYSTONE_SCREENSHOTS) await page.screenshot({ path: join(DRYSTONE_SCREENSHOTS, `${name}-${colorScheme}.png`), fullPage: true });
    }
    await togglePause();
  }
}

/** Runs in the page. */
async function findFaults() {
  const { violations } = await window.axe.run({ preload: false, resultTypes: ["violations"] });
  const faults = violations.filter((it) => ["serious", "critical"].includes(it.impact)).map((it) => `${it.help}: ${it.nodes[0].html}`);
  const { scrollWidth, clientWidth } = document.documentElement;
  if (scrollWidth > clientWidth) faults.push("the page scrolls sideways");
  if (document.querySelector("marquee, body script")) faults.push("text became markup");
  return faults;
}
