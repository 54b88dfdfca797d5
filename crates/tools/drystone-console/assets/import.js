// Uploads the file of an import, and opens its plan.

import { NO_ANSWER, all, parse } from "./dom.js";
import { showTrouble } from "./live.js";

/** @param {HTMLInputElement} input */
async function upload(input) {
  const file = input.files?.[0];
  if (!file) return;
  if (file.size > Number(input.dataset.bytesMax)) return showTrouble(all("#too-large")[0].innerHTML);

  const address = `${input.dataset.upload}&${new URLSearchParams({ file: file.name })}`;
  const response = await fetch(address, { method: "POST", body: file }).catch(() => undefined);
  // The same file may be corrected and chosen again.
  input.value = "";
  if (!response) return showTrouble(NO_ANSWER);
  // The login has ended, or the console has another secret now.
  if (response.status === 401 || !response.headers.get("content-type")?.includes("html")) return location.reload();

  const html = await response.text();
  if (response.ok) location.assign(all("a", parse(html))[0].getAttribute("href") ?? "");
  else showTrouble(html);
}

/** @param {HTMLElement} input */
export function followFile(input) {
  if (input instanceof HTMLInputElement) input.onchange = () => upload(input);
}
