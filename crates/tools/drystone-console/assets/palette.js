// "Go to": finds a page or a key while it is typed.

import { NO_ANSWER, all, fetchPart } from "./dom.js";

const dialog = /** @type {HTMLDialogElement} */ (all("#palette")[0]);
const input = /** @type {HTMLInputElement} */ (all("input", dialog)[0]);
const [results] = all("div", dialog);
/** One search runs at a time. @type {Promise<void> | undefined} */
let searching;

async function search() {
  for (let text; text !== input.value; ) {
    text = input.value;
    const answer = await fetchPart("palette", { search: text }).catch(() => undefined);
    results.innerHTML = answer && !answer.isRefused ? answer.html : NO_ANSWER;
  }
  searching = undefined;
}

export function openPalette() {
  if (!dialog.open) dialog.showModal();
  input.select();
  searching ??= search();
}

input.oninput = () => (searching ??= search());
dialog.addEventListener("click", (event) => event.target === dialog && dialog.close());
dialog.onkeydown = async (/** @type {KeyboardEvent} */ event) => {
  if (event.key === "Enter" && event.target === input) {
    await searching;
    all("a", results)[0]?.click();
  } else if (event.key === "ArrowDown" || event.key === "ArrowUp") {
    event.preventDefault();
    const stops = all("input, a", dialog);
    stops[stops.findIndex((it) => it === document.activeElement) + (event.key === "ArrowDown" ? 1 : -1)]?.focus();
  }
};
