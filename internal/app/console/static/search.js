// Runs the search of the page that is shown, one step after another.

import { loadView } from "./server.js";
import { describeTimes } from "./time.js";

/** Ends the running step. */
let running = new AbortController();

/**
 * Ends the search of a page that was left, and starts that of the current one unless it has been stopped.
 * @param {(address: string) => void} open shows the job whose id is the text
 */
export function followPage(open) {
  running.abort();
  const state = document.getElementById("search")?.dataset.state;
  if (state === "new" || state === "running") continueSearch(open);
}

export function stopSearch() {
  running.abort();
  document.getElementById("search").dataset.state = "stopped";
}

/** @param {(address: string) => void} open */
export async function continueSearch(open) {
  running.abort();
  running = new AbortController();
  const { signal } = running;
  const search = document.getElementById("search");
  search.querySelector("#search-problem").replaceChildren();
  search.dataset.state = "running";
  while (search.dataset.state === "running") {
    const step = (await loadView(search.dataset.step, signal).catch(() => null))?.firstElementChild;
    if (signal.aborted) return;
    if (step?.dataset.open) return open(step.dataset.open);
    // Without an answer, the page's own refresh says that the console is gone.
    search.dataset.state = step ? addStep(search, step) : "stopped";
  }
}

/**
 * @param {HTMLElement} search
 * @param {HTMLElement} step
 * @returns {"running" | "stopped" | "refused" | "complete"} the search's new state
 */
function addStep(search, step) {
  describeTimes(step);
  const progress = search.querySelector("#search-progress");
  const problem = step.querySelector("[data-part=problem]");
  if (problem) {
    search.querySelector("#search-problem").replaceChildren(problem);
    if (!progress.querySelector("[data-part]")) progress.replaceChildren();
    return problem.querySelector(".forbidden") ? "refused" : "stopped";
  }
  progress.replaceChildren(step.querySelector("[data-part=progress]"));
  const earlier = search.querySelector("tbody");
  if (earlier) earlier.append(...step.querySelectorAll("tbody tr"));
  else search.querySelector("#matches").append(...step.querySelectorAll("table"));
  search.dataset.step = step.dataset.next;
  if (!step.dataset.next) return "complete";
  return "paused" in step.dataset ? "stopped" : "running";
}
