// The rows of the live list. Routine updates, such as heartbeats, fold into their newest row.

import { all } from "./dom.js";

/** As in `tail.rs`. */
const ROWS_MAX = 500;
/** A key's updates are routine once one client has made so many, without a longer pause. */
const ROUTINE_UPDATES = 3;
const PAUSE_MS_MAX = 60_000;
/** More routine keys than this in one folder share a row, so that they cannot fill the list. */
const FOLDER_ROWS_MAX = 10;
/** Of the updates that are folded into a row. */
const LISTED_MAX = 50;
const RUNS_MAX = 50_000;

/**
 * One client's updates of one key. `rows` are those that may still be in the list.
 * @typedef {{ updates: number, timeMs: number, rows: HTMLElement[], folder: string }} Run
 * @type {Map<string, Run>} The one that was updated last is at the end.
 */
const runs = new Map();
/** For each client and folder: its routine runs, and the row that they share. @type {Map<string, { runs: Set<Run>, row?: HTMLElement }>} */
const folders = new Map();

/** @param {number} nowMs */
function endRuns(nowMs) {
  for (const [name, run] of runs) {
    if (nowMs - run.timeMs <= PAUSE_MS_MAX && runs.size < RUNS_MAX) return;
    runs.delete(name);
    const folder = folders.get(run.folder);
    folder?.runs.delete(run);
    if (folder?.runs.size === 0) folders.delete(run.folder);
  }
}

/** Moves an earlier row, and those that it has folded, into `row`. @param {HTMLElement} row @param {HTMLElement} earlier */
function absorb(row, earlier) {
  const [details, earlierDetails] = [row, earlier].map((it) => all("details", it)[0]);
  // A row that is expanded is being read.
  if (!earlier.isConnected || earlierDetails.hasAttribute("open")) return;

  const entry = Object.assign(document.createElement("div"), { className: "folded" });
  entry.dataset.revision = earlier.dataset.revision;
  entry.append(...all(":scope > :not(details)", earlier));
  const entries = [entry, ...all(".folded", details), ...all(".folded", earlierDetails)];
  entries.sort((a, b) => Number(b.dataset.revision) - Number(a.dataset.revision));
  earlier.remove();

  const folded = Number(row.dataset.folded ?? 0) + Number(earlier.dataset.folded ?? 0) + 1;
  const part = folded > LISTED_MAX ? ` (the newest ${LISTED_MAX} are listed)` : "";
  row.dataset.folded = String(folded);
  details.hidden = false;
  all("summary", details)[0].textContent = `and ${folded.toLocaleString("en-US")} similar earlier update${folded > 1 ? "s" : ""}${part}`;
  all(":scope > div", details)[0].replaceChildren(...entries.slice(0, LISTED_MAX));
}

/** Where authors are unknown, all updates have the same client. @param {HTMLElement} row */
function fold(row) {
  const { updated: key, client, time } = row.dataset;
  if (key === undefined || time === undefined) return;
  endRuns(Number(time));

  const name = `${client}\n${key}`;
  const run = runs.get(name) ?? { updates: 0, timeMs: 0, rows: [], folder: `${client}\n${key.slice(0, key.lastIndexOf("/") + 1)}` };
  runs.delete(name);
  runs.set(name, Object.assign(run, { updates: run.updates + 1, timeMs: Number(time) }));
  if (run.updates < ROUTINE_UPDATES) return void run.rows.push(row);

  const folder = folders.get(run.folder) ?? { runs: new Set(), row: undefined };
  folders.set(run.folder, folder);
  folder.runs.add(run);
  for (const earlier of run.rows) absorb(row, earlier);
  run.rows = [row];
  if (folder.runs.size <= FOLDER_ROWS_MAX) return;

  if (folder.row) absorb(row, folder.row);
  folder.row = row;
}

/** @param {HTMLElement} list @param {HTMLElement[]} rows The newest first. */
export function addRows(list, rows) {
  for (const row of rows.reverse()) {
    list.prepend(row);
    fold(row);
  }
  while (list.children.length > ROWS_MAX) list.lastElementChild?.remove();
}
