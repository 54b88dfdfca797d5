// Times in the browser's zone.

import { all } from "./dom.js";

const DAY_MS = 86_400_000;
const FORMAT = new Intl.DateTimeFormat("en-US", {
  year: "numeric", month: "2-digit", day: "2-digit", hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23", timeZoneName: "short",
});

/** Such as `2026-01-31 14:30:00 EST`. @param {Date} date */
export function formatTime(date) {
  const { year, month, day, hour, minute, second, timeZoneName } = Object.fromEntries(FORMAT.formatToParts(date).map((it) => [it.type, it.value]));
  return `${year}-${month}-${day} ${hour}:${minute}:${second} ${timeZoneName}`;
}

/** The offset from UTC in minutes, when it began, and the one before. A time from before a change of the clocks needs that. */
function zone() {
  const offsetAt = (/** @type {number} */ ms) => -new Date(ms).getTimezoneOffset();
  const offset = offsetAt(Date.now());
  let [before, since] = [Date.now(), Date.now()];
  for (let days = 0; days < 365 && offsetAt(before) === offset; days++) [before, since] = [before - DAY_MS, before];
  if (offsetAt(before) === offset) return `${offset},0,${offset}`;
  while (since - before > 1) {
    const middle = Math.floor((before + since) / 2);
    if (offsetAt(middle) === offset) since = middle;
    else before = middle;
  }
  return `${offset},${since},${offsetAt(before)}`;
}

/** As `format_age` of drystone-inspect. @param {number} seconds */
function formatAge(seconds) {
  if (seconds < 120) return `${Math.floor(seconds)} s ago`;
  if (seconds < 7_200) return `${Math.floor(seconds / 60)} min ago`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)} h ago` : `${Math.floor(seconds / 86_400)} days ago`;
}

/** Ages go on from what the console has counted, since the browser's clock may be wrong. */
export function updateAges() {
  for (const time of all("time[data-shown]")) {
    time.textContent = formatAge(Number(time.dataset.seconds) + (Date.now() - Number(time.dataset.shown)) / 1_000);
  }
}

/** @param {HTMLElement} root */
export function localize(root) {
  for (const time of all("time", root)) {
    const text = formatTime(new Date(time.getAttribute("datetime") ?? ""));
    if (time.dataset.seconds) {
      time.title = text;
      time.dataset.shown ??= String(Date.now());
    } else {
      time.textContent = text;
    }
  }
  for (const field of all("input[name=zone]", root)) field.setAttribute("value", zone());
}

/** An address that was typed or bookmarked has times without a zone. True if the page is being replaced. */
export function addZoneToAddress() {
  const url = new URL(location.href);
  const hasTime = ["from", "to", "since"].some((name) => /\d:\d\d(:[\d.]+)?$|^\d{4}-\d\d-\d\d$|^(yesterday|today)$/.test(url.searchParams.get(name) ?? ""));
  if (!hasTime || url.searchParams.get("zone")) return false;
  url.searchParams.set("zone", zone());
  location.replace(url);
  return true;
}
