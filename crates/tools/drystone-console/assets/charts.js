// Draws the charts that `src/charts.rs` describes.

import { formatTime } from "./times.js";
import { uPlot } from "./uplot.min.js";

const HEIGHT = 150;
const DRAG_PIXELS_MIN = 4;
const SPAN_MS_MIN = 60_000;
/** A member that was down has no points. */
const GAP_MS_MIN = 30_000;
/** A selection that ends later than so long ago ends now. */
const NOW_MS = 10_000;
/** Each point has the figures of this time before it. */
const POINT_MS = 10_000;

/** @typedef {{unit: string, times: number[], labels: string[], lines: (number | null)[][], marks: [number, string][], hasLoad: boolean}} Data */

/** They outlast a refresh of their part. @type {Map<string, {plot: uPlot, data: Data}>} */
const charts = new Map();

/** The canvas cannot resolve `light-dark()`. @param {string} name */
function colour(name) {
  const probe = document.body.appendChild(document.createElement("span"));
  probe.style.color = `var(--${name})`;
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
}

/** @param {Data} data @returns {uPlot.AlignedData} */
function points({ times, lines }) {
  const withGaps = (/** @type {(number | null)[]} */ values, /** @type {(at: number) => number | null} */ gap) =>
    values.flatMap((value, at) => (times[at] - times[at - 1] > GAP_MS_MIN ? [gap(at), value] : [value]));
  return [withGaps(times, (at) => times[at] - 1).map(Number), ...lines.map((line) => withGaps(line, () => null))];
}

/** @param {uPlot} plot @param {Data["marks"]} marks */
function drawMarks(plot, marks) {
  const { ctx, bbox } = plot;
  ctx.save();
  for (const kind of new Set(marks.map(([, kind]) => kind))) {
    ctx.fillStyle = colour(kind);
    // Kubernetes compacts every five minutes, so those marks are short.
    const height = kind === "compaction" ? bbox.height / 8 : bbox.height;
    for (const [time] of marks.filter((mark) => mark[1] === kind)) {
      const x = plot.valToPos(time, "x", true);
      if (x >= bbox.left) ctx.fillRect(Math.min(x, bbox.left + bbox.width) - 1, bbox.top + bbox.height - height, 2, height);
    }
  }
  ctx.restore();
}

/** @param {uPlot} plot */
function showChanges(plot) {
  const { left, width } = plot.select;
  if (width === 0) return;
  const [from, to] = [left, left + width].map((x) => new Date(plot.posToVal(x, "x")));
  const params = new URLSearchParams({ from: from.toISOString() });
  if (Date.now() - to.getTime() > NOW_MS) params.set("to", to.toISOString());
  location.assign(`./changes?${params}`);
}

/** A click opens the load of the nearest point. @param {uPlot} plot */
function followClicks(plot) {
  let pressedAt = 0;
  plot.over.addEventListener("pointerdown", ({ clientX }) => (pressedAt = clientX));
  plot.over.addEventListener("pointerup", ({ clientX, offsetX, button }) => {
    if (button === 0 && Math.abs(clientX - pressedAt) < DRAG_PIXELS_MIN) showLoad(plot, plot.posToIdx(offsetX));
  });
}

/** @param {uPlot} plot @param {number} at */
function showLoad(plot, at) {
  const end = plot.data[0][at];
  if (!end) return;
  // A second less at each end keeps the neighboring points out.
  const [from, to] = [end - POINT_MS + 1_000, end - 1_000].map((ms) => new Date(ms).toISOString());
  location.assign(`./load?${new URLSearchParams({ from, to })}`);
}

/** The arrow keys select a point, which the legend shows, and Enter opens its load. @param {uPlot} plot @param {Data} data @param {string} name */
function followKeys(plot, { hasLoad }, name) {
  Object.assign(plot.root, { tabIndex: 0, role: "group", ariaLabel: `Chart: ${name}. The arrow keys select a point.` });
  plot.root.addEventListener("keydown", (event) => {
    const last = plot.data[0].length - 1;
    const at = plot.cursor.idx ?? last + 1;
    const next = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: last }[event.key];
    if (event.key === "Enter" && hasLoad) showLoad(plot, Math.min(at, last));
    if (next === undefined || last < 0) return;
    event.preventDefault();
    plot.setCursor({ left: plot.valToPos(plot.data[0][Math.max(0, Math.min(next, last))], "x"), top: 0 });
  });
}

/** @param {string} name @param {Data} data @param {HTMLElement} place */
function create(name, data, place) {
  const axis = { stroke: () => colour("muted"), grid: { stroke: () => colour("line"), width: 1 }, ticks: { show: false }, font: "11px system-ui" };
  const clock = (/** @type {number} */ ms, /** @type {number} */ stepMs) => formatTime(new Date(ms)).slice(11, stepMs < 60_000 ? 19 : 16);
  const current = () => charts.get(name)?.data ?? data;
  /** @type {uPlot.Options} */
  const options = {
    width: place.clientWidth, height: HEIGHT, ms: 1,
    cursor: { y: false, drag: { setScale: false, dist: DRAG_PIXELS_MIN } },
    scales: {
      x: { range: () => [Math.min(current().times[0] ?? Infinity, (current().times.at(-1) ?? Date.now()) - SPAN_MS_MIN), current().times.at(-1) ?? Date.now()] },
      y: { range: (_plot, _min, max) => [0, 1.1 * max || 1] },
    },
    axes: [{ ...axis, size: 24, space: 70, values: (_plot, times, _axis, _space, stepMs) => times.map((ms) => clock(ms, stepMs)) }, { ...axis, size: 64, space: 28, values: (_plot, values) => values.map((value) => `${uPlot.fmtNum(value)}${data.unit}`) }],
    series: [
      { label: "time", value: (_plot, ms) => (ms ? formatTime(new Date(ms)).slice(11) : "–") },
      ...data.labels.map((label, at) => ({
        label, width: 1.5, points: { size: 3 }, stroke: () => colour(at === 0 ? "accent" : "muted"),
        value: (/** @type {uPlot} */ _plot, /** @type {number | null} */ value) => (value === null ? "–" : `${uPlot.fmtNum(value)}${data.unit}`),
      })),
    ],
    hooks: { draw: [(plot) => drawMarks(plot, current().marks)], setSelect: [showChanges], ready: data.hasLoad ? [followClicks] : [] },
  };
  const plot = new uPlot(options, points(data), place);
  followKeys(plot, data, name);
  return plot;
}

/** @param {HTMLElement} place */
export function draw(place) {
  /** @type {Data} */
  const data = JSON.parse(place.dataset.chart ?? "");
  const name = `${place.dataset.name} ${data.labels}`;
  const plot = charts.get(name)?.plot ?? create(name, data, place);
  charts.set(name, { plot, data });
  place.append(plot.root);
  plot.setData(points(data));
  fit();
}

function fit() {
  for (const { plot } of charts.values()) {
    const width = plot.root.parentElement?.clientWidth;
    if (width && width !== plot.width) plot.setSize({ width, height: HEIGHT });
  }
}

const redraw = () => charts.forEach(({ plot }) => plot.redraw(false, true));
addEventListener("resize", fit);
addEventListener("theme", redraw);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
