// What all scripts use. All markup comes from the console's templates.

/** @param {string} selector @param {ParentNode} root @returns {HTMLElement[]} */
export const all = (selector, root = document) => [...root.querySelectorAll(selector)].filter((it) => it instanceof HTMLElement);

/** @param {number} ms */
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** @param {string} html */
export const parse = (html) => new DOMParser().parseFromString(html, "text/html");

/** Tells `script.js` that there is new markup. @param {HTMLElement} root */
export const announce = (root) => root.dispatchEvent(new Event("markup", { bubbles: true }));

/**
 * A part of a page. `isRefused` says that the login has ended, or that the console has another secret now.
 * @param {string | URL} address
 * @param {Record<string, string>} params
 */
export async function fetchPart(address, params = {}) {
  const url = new URL(address, location.href);
  for (const [name, text] of Object.entries({ ...params, live: "1" })) url.searchParams.set(name, text);
  const response = await fetch(url);
  const isRefused = response.status === 401 || (response.status === 403 && !response.headers.get("content-type")?.includes("html"));
  // A proxy answers for a console that is down.
  if (!isRefused && response.headers.get("cross-origin-resource-policy") === null) throw new Error(`status ${response.status}`);
  return { ok: response.ok, isRefused, html: await response.text() };
}

export const NO_ANSWER = '<p class="notice bad">The console is not responding, so this page is out of date. Is drystone ui still running?</p>';
