// Starts the scripts that a page needs, and handles the keyboard and the theme.

import { all } from "./dom.js";
import { keepDraft, restoreFields } from "./draft.js";
import { followFile } from "./import.js";
import { keepLive, keepStatus, loadLater, showProgress } from "./live.js";
import { openPalette } from "./palette.js";
import { followBoxes, restoreBoxes } from "./plan.js";
import { addZoneToAddress, localize, updateAges } from "./times.js";

const AGES_PAUSE_MS = 10_000;

/** The libraries are loaded only for pages that use them. @type {typeof import("./charts.js") | undefined} */
let charts;

/** @param {HTMLElement} root */
async function enhance(root) {
  localize(root);
  all("[data-load]", root).forEach(loadLater);
  all("form.plan", root).forEach(followBoxes);
  all("[data-upload]", root).forEach(followFile);
  for (const link of all("[data-follow]", root)) location.replace(link.getAttribute("href") ?? "");
  // Without a wait after the first time, so that a refresh draws no empty chart.
  for (const place of all("[data-chart]", root)) (charts ??= await import("./charts.js")).draw(place);
  for (const place of all("[data-language]", root)) (await import("./editor.js")).attach(place);
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  const focused = document.activeElement;
  if ((event.ctrlKey || event.metaKey) && event.key === "k" && !event.defaultPrevented) {
    event.preventDefault();
    return openPalette();
  }
  if (event.ctrlKey || event.metaKey || event.altKey || !(focused instanceof HTMLElement) || focused.closest("dialog")) return;
  if (focused.matches("input:not([type=checkbox]), textarea, .cm-content")) {
    if (event.key === "Escape") focused.blur();
  } else if (event.key === "/") {
    event.preventDefault();
    all(".filter input")[0]?.focus();
  } else if (event.key === "j" || event.key === "k") {
    const rows = focused.closest("#tree") ? "#tree :is(a, summary, button)" : "main :is(tbody, .tail, .change) a, [rel=next]";
    const stops = all(rows).filter((it) => it.checkVisibility());
    stops[stops.indexOf(focused) + (event.key === "j" ? 1 : -1)]?.focus();
  } else {
    all("nav a").find((link) => link.ariaKeyShortcuts === event.key)?.click();
  }
}

function switchTheme() {
  const { style } = document.documentElement;
  const isDark = style.colorScheme ? style.colorScheme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  style.colorScheme = isDark ? "light" : "dark";
  localStorage.setItem("theme", style.colorScheme);
  dispatchEvent(new Event("theme"));
}

// In a narrow window the menu is one row that scrolls.
all(".sidebar nav [aria-current]").forEach((link) => link.parentElement?.scrollTo({ left: link.offsetLeft - innerWidth / 3 }));
all("#theme")[0].onclick = switchTheme;
Object.assign(all("#jump")[0], { hidden: false, onclick: openPalette });
addEventListener("keydown", onKey);
addEventListener("beforeunload", () => void showProgress());
addEventListener("markup", ({ target }) => target instanceof HTMLElement && enhance(target));
setInterval(updateAges, AGES_PAUSE_MS);
all("[data-live]").forEach(keepLive);
all("#status").forEach(keepStatus);
if (all("#tree").length > 0) void import("./tree.js");
void enhance(document.body);
// After the checkboxes of a plan have their handler, and before the editor reads the text.
if (!addZoneToAddress()) keepDraft(all("form.plan").length > 0 ? restoreBoxes : restoreFields);
