// The tick boxes of a revert's plan, and the numbers that follow them.

import { all } from "./dom.js";

/** @param {ParentNode} root @param {string} selector */
const boxes = (root, selector = "") => all(`${selector} input[name^="ticked."]`, root).filter((it) => it instanceof HTMLInputElement);

/** @param {HTMLElement} form */
function update(form) {
  const unticked = (/** @type {string} */ selector) => boxes(form, selector).filter((box) => !box.checked).length;
  for (const box of all("[data-all]", form).filter((it) => it instanceof HTMLInputElement)) {
    const states = new Set(boxes(box.closest(".group") ?? form).map((it) => it.checked));
    Object.assign(box, { hidden: false, checked: states.has(true), indeterminate: states.size > 1 });
  }
  for (const button of all("[data-writes]", form)) {
    const writes = Number(button.dataset.writes) - unticked("");
    button.textContent = `${button.dataset.verb} ${writes.toLocaleString("en-US")} ${writes === 1 ? "key" : "keys"}`;
    button.toggleAttribute("disabled", writes === 0);
  }
  for (const number of all("[data-deletions]", form)) number.textContent = String(Number(number.dataset.deletions) - unticked("[data-action=delete]"));
}

/**
 * Unchecks what the draft has unchecked. The rest of the form is the plan as the page shows it now.
 * @param {HTMLFormElement} form @param {Record<string, string>} fields
 */
export function restoreBoxes(form, fields) {
  for (const name of Object.keys(fields).filter((it) => it.startsWith("listed."))) {
    const boxName = name.replace("listed.", "ticked.");
    if (boxName in fields) continue;
    const box = form.elements.namedItem(boxName);
    if (box instanceof HTMLInputElement) box.checked = false;
    // The key stays excluded, although this page does not list it.
    else form.append(Object.assign(document.createElement("input"), { type: "hidden", name }));
  }
  update(form);
}

/** @param {HTMLElement} form */
export function followBoxes(form) {
  form.onchange = ({ target }) => {
    if (target instanceof HTMLInputElement && target.matches("[data-all]")) {
      for (const box of boxes(target.closest(".group") ?? form)) box.checked = target.checked;
    }
    update(form);
  };
  update(form);
}
