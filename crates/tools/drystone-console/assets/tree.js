// The tree of keys. A click in it replaces only the page beside it. After other links it opens as it was.

import { NO_ANSWER, all, announce, fetchPart, parse } from "./dom.js";

const OPEN_FOLDERS_MAX = 30;

const [tree] = all("#tree");
/** The one that was opened last is at the end. @type {Set<string>} */
const opened = new Set(JSON.parse(sessionStorage.getItem("folders") ?? "[]"));
/** Counts the clicks, so that only the last one shows its page. */
let clicks = 0;

/** The key or prefix of the page. */
function current() {
  const params = new URLSearchParams(location.search);
  return params.get("key") ?? params.get("prefix") ?? "";
}

function markCurrent() {
  for (const entry of all(".entry", tree)) entry.querySelector("a")?.setAttribute("aria-current", String(entry.dataset.key === current()));
}

/** Appends the keys from `start` on, and opens the folders that were open. @param {HTMLElement} list @param {string} prefix */
async function load(list, prefix, start = "") {
  const answer = await fetchPart("tree", { prefix, start }).catch(() => undefined);
  if (!answer?.ok) {
    const item = list.appendChild(document.createElement("li"));
    item.className = "muted";
    item.textContent = answer?.isRefused ? "Reload the page." : (parse(answer?.html ?? NO_ANSWER).querySelector("strong, p")?.textContent ?? "");
    return;
  }
  const items = all("body > li", parse(answer.html));
  list.append(...items);
  announce(list);
  markCurrent();
  const folders = items.flatMap((item) => [...item.querySelectorAll("details")]);
  const wanted = folders.filter(({ dataset: { prefix = "" } }) => opened.has(prefix) || current().startsWith(prefix) || items.length === 1);
  await Promise.all(wanted.map(open));
}

/** @param {HTMLDetailsElement} folder */
function open(folder) {
  const [list] = all("ul", folder);
  const prefix = folder.dataset.prefix ?? "";
  folder.open = true;
  opened.add(prefix);
  // Each opening reads the folder anew.
  const fresh = document.createElement("ul");
  list.replaceWith(fresh);
  return load(fresh, prefix);
}

/** @param {string} address */
async function show(address) {
  const click = ++clicks;
  const html = await fetch(address).then((response) => response.text(), () => "");
  if (click !== clicks) return;
  const page = parse(html);
  const [main] = all(".panes main", page);
  if (!main) return location.assign(address);
  history.pushState(null, "", address);
  document.title = page.title;
  all("main")[0].replaceWith(main);
  announce(main);
  markCurrent();
}

/** @param {MouseEvent} event */
function onClick(event) {
  if (!(event.target instanceof Element) || event.ctrlKey || event.metaKey || event.shiftKey) return;
  const target = event.target.closest("a, summary, button");
  const folder = target?.closest("details");
  const prefix = folder?.dataset.prefix ?? "";
  // A page with a form may have text that is not saved yet.
  const hasForm = all("main form[method=post]").length > 0;
  if (target instanceof HTMLAnchorElement && !hasForm) {
    event.preventDefault();
    void show(target.href);
  } else if (target instanceof HTMLButtonElement) {
    const list = target.closest("ul");
    target.parentElement?.remove();
    if (list) void load(list, prefix, target.dataset.start);
  } else if (target?.matches("summary") && folder) {
    event.preventDefault();
    opened.delete(prefix);
    if (folder.open) return void (folder.open = false);
    void open(folder);
    if (!hasForm) void show(`./keys?${new URLSearchParams({ prefix })}`);
  }
}

tree.addEventListener("click", onClick);
addEventListener("popstate", () => clicks > 0 && location.reload());
addEventListener("pagehide", () => {
  sessionStorage.setItem("folders", JSON.stringify([...opened].slice(-OPEN_FOLDERS_MAX)));
  sessionStorage.setItem("treeScroll", String(tree.scrollTop));
});
await load(all("ul", tree)[0], "");
tree.scrollTop = Number(sessionStorage.getItem("treeScroll"));
const shown = tree.querySelector("[aria-current=true]")?.getBoundingClientRect();
const frame = tree.getBoundingClientRect();
if (shown && (shown.top < frame.top || shown.bottom > frame.bottom)) tree.scrollTop += shown.top - frame.top - frame.height / 2;
