// Live parts, progress, the keyboard and the theme. All markup comes from the console's templates.

const TAIL_ROWS_MAX = 500;
const PROGRESS_PAUSE_MS = 700;

let isPaused = false;

/** @param {string} selector @returns {HTMLElement[]} */
const all = (selector) => [...document.querySelectorAll(selector)].filter((it) => it instanceof HTMLElement);

/** @param {number} ms */
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** @param {string} html */
function showTrouble(html) {
  const [trouble] = all("#trouble");
  // A screen reader would read the same text again.
  if (trouble.dataset.shown !== html) trouble.innerHTML = trouble.dataset.shown = html;
}

/** Replaces a part, and keeps the focus and what is scrolled. @param {HTMLElement} part @param {string} html */
function replace(part, html) {
  const stops = () => all("[data-live] :is(a, .scroll)");
  const name = (/** @type {Element} */ it) => it.getAttribute("href") ?? it.ariaLabel;
  const before = stops().filter((it) => it.scrollLeft || it === document.activeElement)
    .map((it) => ({ id: name(it), left: it.scrollLeft, hasFocus: it === document.activeElement }));
  part.innerHTML = html;
  for (const { id, left, hasFocus } of before) {
    const stop = stops().find((it) => name(it) === id);
    stop?.scrollTo({ left });
    if (hasFocus) stop?.focus({ preventScroll: true });
  }
}

/** @param {HTMLElement} part @param {URL} url */
async function refresh(part, url) {
  const response = await fetch(url);
  const html = await response.text();
  // The login has ended, or the console was started again.
  if (response.status === 401 || !response.headers.get("content-type")?.includes("html")) return location.reload();
  if (isPaused) return;
  part.classList.toggle("failed", !response.ok);
  if (!response.ok) return showTrouble(html);
  const answer = new DOMParser().parseFromString(html, "text/html");
  const rows = answer.querySelector("[data-after]");
  if (rows) {
    url.searchParams.set("after", rows.getAttribute("data-after") ?? "");
    part.prepend(...rows.children);
    while (part.children.length > TAIL_ROWS_MAX) part.lastElementChild?.remove();
  } else {
    replace(part, html);
  }
  showTrouble((rows && answer.querySelector(".notice")?.outerHTML) ?? "");
  delete part.dataset.atOnce;
}

/** @param {HTMLElement} part */
async function keepLive(part) {
  const url = new URL(part.dataset.live ?? "", location.href);
  const [button] = all("#pause");
  button.hidden = false;
  button.onclick = () => {
    isPaused = !isPaused;
    button.textContent = isPaused ? "Resume" : "Pause";
  };
  for (let isDue = part.hasAttribute("data-at-once"); ; isDue = true) {
    // Text that is selected is about to be copied.
    const isSelected = !getSelection()?.isCollapsed && part.contains(getSelection()?.anchorNode ?? null);
    if (isDue && !isPaused && !document.hidden && !isSelected) {
      await refresh(part, url).catch(() => {
        showTrouble('<p class="notice bad">The console does not answer, so this is out of date. Is drystone ui still running?</p>');
      });
    }
    await sleep(Number(part.dataset.pause));
  }
}

/** Runs while the next page is being made, and ends if that is cancelled. */
async function showProgress() {
  const [busy] = all("#busy");
  do {
    await sleep(PROGRESS_PAUSE_MS);
    busy.textContent = await fetch("progress").then((it) => (it.ok ? it.text() : ""), () => "");
  } while (busy.textContent);
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  const focused = document.activeElement;
  if (event.ctrlKey || event.metaKey || event.altKey || !(focused instanceof HTMLElement)) return;
  if (focused.matches("input, textarea")) {
    if (event.key === "Escape") focused.blur();
  } else if (event.key === "/") {
    event.preventDefault();
    all(".filter input")[0]?.focus();
  } else if (event.key === "j" || event.key === "k") {
    const links = all(":is(tbody, .tail, .change) a, [rel=next]");
    links[links.indexOf(focused) + (event.key === "j" ? 1 : -1)]?.focus();
  } else {
    all("nav a").find((link) => link.ariaKeyShortcuts === event.key)?.click();
  }
}

function switchTheme() {
  const { style } = document.documentElement;
  const isDark = style.colorScheme ? style.colorScheme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  style.colorScheme = isDark ? "light" : "dark";
  localStorage.setItem("theme", style.colorScheme);
}

addEventListener("DOMContentLoaded", () => {
  const [theme] = all("#theme");
  if (!theme) return; // the login page
  theme.onclick = switchTheme;
  addEventListener("keydown", onKey);
  addEventListener("beforeunload", () => void showProgress());
  all("[data-live]").forEach(keepLive);
  for (const link of all("[data-follow]")) location.replace(link.getAttribute("href") ?? "");
});

// Before the page is drawn.
document.documentElement.style.colorScheme = localStorage.getItem("theme") ?? "";
