// Starts the console, and connects clicks, forms and keys to what they do.

import { askAboutFilter, download, keepOnePayload, resubmitJob, runAction, showParameters, submitJob } from "./actions.js";
import { drawCharts } from "./charts.js";
import { navigate, navigateAfresh, poll, redirect, refresh, revisit, togglePause } from "./page.js";
import { continueSearch, stopSearch } from "./search.js";
import { selectAll, showSelection } from "./selection.js";
import { takeToken } from "./server.js";

addEventListener("popstate", () => {
  takeToken();
  revisit();
});
addEventListener("storage", poll); // another tab has signed in
document.addEventListener("visibilitychange", poll);
document.getElementById("live").addEventListener("click", togglePause);
document.getElementById("show-keys").addEventListener("click", () => document.querySelector("dialog#keys").showModal());

document.getElementById("theme").addEventListener("click", () => {
  const root = document.documentElement;
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const next = (root.dataset.theme || system) === "dark" ? "light" : "dark";
  root.dataset.theme = next === system ? "" : next;
  localStorage.setItem("theme", root.dataset.theme);
  drawCharts(document.body);
});

// The first click of a double click can close a dialog or change the page. The second must not select
// or press what has then come under the pointer.
/** @type {Element | null} */
let pressed = null;
document.addEventListener("mousedown", (event) => {
  if (event.detail <= 1) pressed = event.target.closest("a[href], button:not(.toast)");
  else if (pressed) event.preventDefault();
});
document.addEventListener("click", (event) => {
  if (event.detail <= 1 || !pressed?.matches("button")) return;
  event.preventDefault();
  event.stopImmediatePropagation();
}, true);

document.addEventListener("click", (event) => {
  const target = /** @type {HTMLElement | null} */ (event.target.closest("a[href], [data-action], [data-ask], [data-download]"));
  if (event.target.id === "stop-search") {
    stopSearch();
  } else if (event.target.matches("#continue-search, #more-matches")) {
    continueSearch(redirect);
  } else if (target?.dataset.action) {
    runAction(target);
  } else if (target?.dataset.ask) {
    askAboutFilter(target);
  } else if (target?.dataset.download) {
    download(target);
  } else if (target && !(event.ctrlKey || event.metaKey || event.shiftKey || event.altKey)) {
    event.preventDefault();
    navigate(target.getAttribute("href"));
  }
});

document.addEventListener("input", (event) => {
  keepOnePayload(event.target);
  if (event.target.id === "task") showParameters(event.target);
});

document.addEventListener("change", (event) => {
  if (event.target.id === "select-all") selectAll(event.target.checked);
  showSelection();
});

// A refresh loads the preview that has been opened. The event does not bubble.
document.addEventListener("toggle", (event) => event.target.matches("details[open]") && refresh(), true);

document.addEventListener("submit", (event) => {
  const form = /** @type {HTMLFormElement} */ (event.target);
  if (form.method === "dialog") return;
  event.preventDefault();
  if (form.id === "resubmit") return resubmitJob(form);
  if (form.method === "post") return submitJob(form);
  const address = `${form.getAttribute("action")}?${new URLSearchParams(new FormData(form))}`;
  return form.id === "find" ? navigateAfresh(address) : navigate(address);
});

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]")) return;
  if (event.target.matches("input:not([type=checkbox]), textarea, select")) {
    if (event.key === "Escape") event.target.blur();
    return;
  }
  const target = event.key === "j" || event.key === "k" ? nextRow(event.key === "j") : document.querySelector(`[data-key="${CSS.escape(event.key)}"]`);
  if (!target) return;
  event.preventDefault();
  if (target.matches("input, .row")) target.focus();
  else target.click();
  if (target.matches("input")) target.select(); // typing replaces the last search
});

/**
 * @param {boolean} down
 * @returns {HTMLElement | undefined} the link of the row below or above the focused one
 */
function nextRow(down) {
  const rows = [...document.querySelectorAll("a.row")];
  const current = rows.findIndex((row) => row.closest("tr").contains(document.activeElement));
  return rows[current < 0 ? 0 : current + (down ? 1 : -1)];
}

takeToken();
refresh();
