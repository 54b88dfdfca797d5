// Shows and edits values with CodeMirror. The colours are in the style sheet.

import * as cm from "./codemirror.min.js";
import { all } from "./dom.js";

/** Kubernetes' record of who has set each field is longer than most objects. */
const FOLDED_LINE = /^\s*"?managedFields"?:/;
const FOLDED_LINES_MAX = 200;
const PARSE_MS_MAX = 200;

/** @param {string} text @param {HTMLElement} place @param {cm.Extension[]} more */
function create(text, place, more) {
  const extensions = [
    cm.EditorView.cspNonce.of(all("script[nonce]")[0].nonce ?? ""),
    cm.EditorView.contentAttributes.of({ "aria-label": "Value", tabindex: "0" }),
    cm.EditorView.lineWrapping,
    cm.lineNumbers(), cm.foldGutter(), cm.highlightSpecialChars(), cm.bracketMatching(), cm.search({ top: true }),
    cm.syntaxHighlighting(cm.classHighlighter),
    cm.keymap.of([...cm.defaultKeymap, ...cm.historyKeymap, ...cm.searchKeymap, ...cm.foldKeymap]),
    { json: cm.json(), yaml: cm.yaml() }[place.dataset.language ?? ""] ?? [],
    more,
  ];
  return new cm.EditorView({ doc: text, extensions });
}

/** @param {cm.EditorView} view */
function foldManagedFields(view) {
  const { doc } = view.state;
  for (let number = 1; number <= Math.min(doc.lines, FOLDED_LINES_MAX); number++) {
    const line = doc.line(number);
    if (!FOLDED_LINE.test(line.text)) continue;
    cm.forceParsing(view, doc.length, PARSE_MS_MAX);
    const range = cm.foldable(view.state, line.from, line.to);
    if (range) view.dispatch({ effects: cm.foldEffect.of(range) });
    return;
  }
}

/**
 * Chrome adds inline styles where it replaces text, which the policy forbids, and drops a first line break.
 * @param {InputEvent} event @param {cm.EditorView} view
 */
function beforeinput({ inputType, data }, view) {
  if (inputType !== "insertText" || !data || (view.state.selection.main.empty && !data.includes("\n"))) return false;
  view.dispatch(view.state.replaceSelection(data), { userEvent: "input.type", scrollIntoView: true });
  return true;
}

/** @param {HTMLElement} place */
export function attach(place) {
  const area = place.querySelector("textarea");
  if (area) {
    // The form still sends the text area.
    const copy = cm.EditorView.updateListener.of((update) => {
      if (!update.docChanged) return;
      area.value = update.state.sliceDoc();
      area.dispatchEvent(new Event("input", { bubbles: true }));
    });
    const view = create(area.value, place, [cm.history(), copy, cm.EditorView.domEventHandlers({ beforeinput })]);
    area.hidden = true;
    return place.after(view.dom);
  }
  const text = place.textContent ?? "";
  const view = create(text.replace(/\n$/, ""), place, [cm.EditorState.readOnly.of(true)]);
  place.replaceChildren(view.dom);
  foldManagedFields(view);
  for (const button of navigator.clipboard ? all("[data-copy]") : []) {
    button.hidden = false;
    button.onclick = () => navigator.clipboard.writeText(text).then(() => (button.textContent = "Copied"), () => (button.textContent = "Copy failed"));
  }
}
