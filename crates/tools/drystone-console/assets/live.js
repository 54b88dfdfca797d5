// Parts of a page that are fetched later, or again and again.

import { NO_ANSWER, all, announce, fetchPart, parse, sleep } from "./dom.js";
import { addRows } from "./tail.js";

const PROGRESS_PAUSE_MS = 700;
const STATUS_PAUSE_MS = 3_000;
/** After a failure, and while nothing is fetched. */
const IDLE_PAUSE_MS = 1_000;

let isPaused = false;
// A click or a drag is lost if its element is replaced.
let isPointerDown = false;
addEventListener("pointerdown", () => (isPointerDown = true));
for (const name of ["pointerup", "pointercancel", "blur"]) addEventListener(name, () => setTimeout(() => (isPointerDown = false)));

/** @param {string} html */
export function showTrouble(html) {
  const [trouble] = all("#trouble");
  // A screen reader would read the same text again.
  if (trouble.dataset.shown !== html) trouble.innerHTML = trouble.dataset.shown = html;
}

/** Replaces a part, and keeps the focus and what is scrolled. @param {HTMLElement} part @param {string} html */
function replace(part, html) {
  const stops = () => all("a, .scroll, .uplot", part);
  const name = (/** @type {Element} */ it) => it.getAttribute("href") ?? it.ariaLabel;
  const before = stops().filter((it) => it.scrollLeft || it === document.activeElement)
    .map((it) => ({ id: name(it), left: it.scrollLeft, hasFocus: it === document.activeElement }));
  part.innerHTML = html;
  announce(part);
  for (const { id, left, hasFocus } of before) {
    const stop = stops().find((it) => name(it) === id);
    stop?.scrollTo({ left });
    if (hasFocus) stop?.focus({ preventScroll: true });
  }
}

/** False if it has failed. @param {HTMLElement} part @param {URL} url */
async function refresh(part, url) {
  const { ok, isRefused, html } = await fetchPart(url);
  if (isRefused) location.reload();
  if (isRefused || isPaused || isPointerDown) return false;
  part.classList.toggle("failed", !ok);
  const answer = parse(html);
  const rows = answer.querySelector("[data-after]");
  if (!ok) {
    showTrouble(html);
    return false;
  }
  if (rows) {
    url.searchParams.set("after", rows.getAttribute("data-after") ?? "");
    addRows(part, all(":scope > li", rows));
    announce(part);
  } else {
    replace(part, html);
  }
  showTrouble((rows && answer.querySelector(".notice")?.outerHTML) ?? "");
  delete part.dataset.atOnce;
  return true;
}

/** @param {HTMLElement} part */
export async function keepLive(part) {
  const url = new URL(part.dataset.live ?? "", location.href);
  const pauseMs = Number(part.dataset.pause);
  const [button] = all("#pause");
  button.hidden = false;
  button.onclick = () => {
    isPaused = !isPaused;
    button.textContent = isPaused ? "Resume" : "Pause";
  };
  if (!part.hasAttribute("data-at-once")) await sleep(pauseMs);
  for (;;) {
    // Text that is selected is about to be copied.
    const isSelected = !getSelection()?.isCollapsed && part.contains(getSelection()?.anchorNode ?? null);
    const isDone = !isPaused && !document.hidden && !isSelected && (await refresh(part, url).catch(() => showTrouble(NO_ANSWER)));
    await sleep(isDone ? pauseMs : Math.max(pauseMs, IDLE_PAUSE_MS));
  }
}

/** Shows the login page when the login has ended, but not over a form that is being filled in. @param {HTMLElement} part */
export async function keepStatus(part) {
  const tag = (/** @type {string} */ text) => `${part.querySelector("strong")?.outerHTML}<span class="tag bad">${text}</span>`;
  for (let shown = ""; ; await sleep(STATUS_PAUSE_MS)) {
    if (document.hidden && shown) continue;
    const answer = await fetchPart("status").catch(() => undefined);
    if (answer?.isRefused && all("form[data-draft]:not([hidden])").length === 0) return location.reload();
    const html = answer?.isRefused ? tag("logged out") : (answer?.html ?? tag("console offline"));
    if (html !== shown && !isPaused) replace(part, (shown = html));
  }
}

/** Replaces a part once, with one that takes long. @param {HTMLElement} part */
export async function loadLater(part) {
  let isLoading = true;
  void showProgress(() => isLoading);
  const answer = await fetchPart(part.dataset.load ?? "").catch(() => undefined);
  isLoading = false;
  while (isPointerDown) await sleep(PROGRESS_PAUSE_MS);
  delete part.dataset.load;
  if (!part.isConnected) return;
  if (answer?.isRefused) return location.reload();
  if (answer?.ok) return replace(part, answer.html);
  part.querySelector(".pending")?.remove();
  showTrouble(answer?.html ?? NO_ANSWER);
}

/** Without `goesOn` it ends when the console has nothing to report. @param {() => boolean} [goesOn] */
export async function showProgress(goesOn) {
  const [busy] = all("#busy");
  do {
    await sleep(PROGRESS_PAUSE_MS);
    busy.textContent = await fetch("progress").then((it) => (it.ok ? it.text() : ""), () => "");
  } while (goesOn ? goesOn() : busy.textContent);
  busy.textContent = "";
}
