// Keeps all fields of a form together through Back, Forward, a reload and a new login.
//
// A browser restores only what was typed, into a form whose hidden revision may be newer. Here each
// history entry has the ID of a draft, and the tab's session storage has its content.
//
// `data-draft` says when a form is stored: "typed" once it is changed, "seen" also when it opens,
// and "posted" instead of being restored, because the console has just filled it in.

import { NO_ANSWER, all, fetchPart } from "./dom.js";
import { showTrouble } from "./live.js";

/** @typedef {Record<string, string>} Fields */

/** Several consoles can share an origin. */
const CONSOLE = new URL(".", location.href).pathname;
const [DRAFT, LEFT, VISITOR] = ["draft", "left", "visitor"].map((name) => `${name} ${CONSOLE}`);
const KEPT = '<p class="notice warn">Your unsaved changes are kept in this tab. Reload the page to continue.</p>';
const LOGGED_OUT = '<p class="notice bad">Your session has ended, so nothing was saved. Log in again in another tab, and then continue here.</p>';

/** The oldest first. */
const drafts = () => Object.keys(sessionStorage).filter((id) => id.startsWith(`${DRAFT} `)).sort();
const forgetAll = () => drafts().forEach((id) => sessionStorage.removeItem(id));

/** Drops older drafts to make room. False if it still does not fit. @param {string} id @param {Fields} fields */
function store(id, fields) {
  for (;;) {
    try {
      sessionStorage.setItem(id, JSON.stringify(fields));
      return true;
    } catch {
      const oldest = drafts().find((it) => it !== id);
      sessionStorage.removeItem(oldest ?? id);
      if (!oldest) return false;
    }
  }
}

/** The ID of this entry's draft. After the login page, which has no script, that is the draft that was left last. */
function findDraft() {
  const visitor = all("main")[0].dataset.visitor ?? "";
  if (sessionStorage.getItem(VISITOR) !== visitor) forgetAll();
  sessionStorage.setItem(VISITOR, visitor);

  const left = JSON.parse(sessionStorage.getItem(LEFT) ?? "{}");
  sessionStorage.removeItem(LEFT);
  return /** @type {string | undefined} */ (history.state?.draft ?? (left.address === location.href ? left.id : undefined));
}

/** @param {HTMLFormElement} form @param {Fields} fields */
export function restoreFields(form, fields) {
  const fresh = Object.fromEntries(new FormData(form));
  // The key has this text now, so the text is based on the newest version.
  const isSaved = "value" in fields && fields.value === fresh.value && !form.hidden;
  const wanted = isSaved ? { ...fields, revision: String(fresh.revision), lease: String(fresh.lease) } : fields;

  for (const field of all("input, textarea", form)) {
    if (field instanceof HTMLInputElement && field.type === "checkbox") {
      field.checked = Boolean(wanted[field.name]);
      if (field.checked) field.parentElement?.removeAttribute("hidden");
    } else if (field instanceof HTMLInputElement || field instanceof HTMLTextAreaElement) {
      field.value = wanted[field.name] ?? "";
    }
  }
  form.hidden = false;
  all("[data-outdated]", form)[0].hidden = wanted.revision === fresh.revision;
}

/** @param {(form: HTMLFormElement, fields: Fields) => void} restore */
export function keepDraft(restore) {
  for (const logout of all("form[action=logout]")) logout.onsubmit = forgetAll;
  const [form] = all("form[data-draft]");
  const earlier = findDraft();
  const found = form?.dataset.draft === "posted" ? undefined : earlier;
  const stored = found && sessionStorage.getItem(found);
  if (!(form instanceof HTMLFormElement)) {
    // The page has failed, for example without a quorum.
    if (stored && all("main > .notice.bad").length > 0) showTrouble(KEPT);
    return;
  }

  // This pins a plan to its revision. It also makes Back and a reload fetch the page, and not post a form again.
  const id = found ?? `${DRAFT} ${Date.now()}`;
  history.replaceState({ draft: id }, "", form.action);
  form.autocomplete = "off";
  if (stored) restore(form, JSON.parse(stored));
  followChanges(form, id, form.dataset.draft !== "typed");
}

/** @param {HTMLFormElement} form @param {string} id @param {boolean} isStoredAtOnce */
function followChanges(form, id, isStoredAtOnce) {
  let mayLeave = true;
  const keep = () => {
    const fields = /** @type {Fields} */ (Object.fromEntries(new FormData(form)));
    if (form.dataset.base) fields.revision = form.dataset.base;
    // Browsers write the session storage to disk.
    const hasSecrets = Boolean(fields.secrets) && "value" in fields;
    mayLeave = !hasSecrets && store(id, fields);
  };
  if (isStoredAtOnce) keep();
  for (const name of ["input", "change"]) form.addEventListener(name, keep);

  form.addEventListener("submit", async (event) => {
    if (mayLeave) return;
    // This page has the only copy of the text, so the login page must not replace it.
    event.preventDefault();
    const answer = await fetchPart("progress").catch(() => undefined);
    if (!answer || answer.isRefused) return showTrouble(answer ? LOGGED_OUT : NO_ANSWER);
    mayLeave = true;
    form.requestSubmit(event.submitter);
  });
  addEventListener("beforeunload", (event) => mayLeave || event.preventDefault());
  const left = JSON.stringify({ id, address: location.href });
  addEventListener("pagehide", () => sessionStorage.setItem(LEFT, left));
}
