// Shows the page of the current address, and keeps it up to date.

import { drawCharts } from "./charts.js";
import { followPage } from "./search.js";
import { showSelection } from "./selection.js";
import { loadView } from "./server.js";
import { describeTimes } from "./time.js";

const refreshInterval = 2000;
const loadingInterval = 300;
const maxVisited = 20;
const listedRow = ":is(#jobs, #letters) a.row";

const page = document.getElementById("page");
const live = document.getElementById("live");
const offline = document.getElementById("offline");

let timer = 0;
let paused = false;
/** Counts the refreshes, so that an answer that was overtaken is ignored. */
let latest = 0;
/** The address whose content is on the page. */
let shown = "";
/**
 * The pages that the reader has left, by address and oldest first, with what was typed and selected.
 * @type {Map<string, {nodes: Node[], top: number}>}
 */
const visited = new Map();

history.scrollRestoration = "manual"; // the browser would scroll before the page is there

/** @param {string} address */
export function navigate(address) {
  if (address !== location.pathname + location.search) history.pushState(null, "", address);
  return refresh();
}

/**
 * Shows an address with none of the content that the page has now, even if it is the current one.
 * @param {string} address
 */
export function navigateAfresh(address) {
  if (address === shown) shown = "";
  return navigate(address);
}

/**
 * Puts an address in the place of the current one, to which Back then does not return.
 * @param {string} address
 */
export function redirect(address) {
  history.replaceState(null, "", address);
  shown = "";
  return refresh();
}

/** Shows the page that Back or Forward has reached as the reader left it, and then refreshes it. */
export function revisit() {
  const address = location.pathname + location.search;
  const left = visited.get(address);
  if (left && address !== shown) {
    replacePage(address, left.nodes, left.top);
    drawCharts(page);
  }
  return refresh();
}

/**
 * @param {string} address
 * @param {Node[]} nodes
 * @param {number} top
 */
function replacePage(address, nodes, top) {
  visited.delete(address);
  // A form that has been sent must not return, because its id is used.
  if (shown && !page.querySelector("form[aria-busy]")) visited.set(shown, { nodes: [...page.childNodes], top: scrollY });
  if (visited.size > maxVisited) visited.delete(visited.keys().next().value);
  const focused = document.activeElement.matches("a") ? document.activeElement.id : "";
  page.replaceChildren(...nodes);
  (document.getElementById(focused) ?? page).focus({ preventScroll: true });
  scrollTo(0, top);
  shown = address;
  followPage(redirect);
}

export function togglePause() {
  paused = !paused;
  poll();
}

/** Refreshes the page unless nobody sees it, or a change would disturb the reader. */
export function poll() {
  clearTimeout(timer);
  if (document.hidden) return;
  if (held()) schedule(refreshInterval);
  else refresh(true);
}

function held() {
  const selection = getSelection();
  return paused || (selection.type === "Range" && page.contains(selection.anchorNode) && !document.activeElement.matches("input, textarea"));
}

/** @param {number} delay */
function schedule(delay) {
  live.dataset.state = live.textContent = !offline.hidden ? "Offline" : held() ? "Paused" : "Live";
  clearTimeout(timer);
  timer = setTimeout(poll, delay);
}

/** @param {boolean} [background] whether the reader did not ask for this refresh */
export async function refresh(background = false) {
  clearTimeout(timer);
  const turn = ++latest;
  const address = location.pathname + location.search;
  try {
    const content = await loadView(address);
    if (turn !== latest) return;
    if (!content) {
      page.replaceChildren(document.querySelector("template#signed-out").content.cloneNode(true));
      shown = "";
      visited.clear();
      followPage(redirect);
    } else if (address !== shown || !(background && held())) {
      show(address, content);
    }
    document.title = `${page.querySelector("[data-title]")?.dataset.title ?? "Console"} · Workpulling`;
    await Promise.all([...page.querySelectorAll("[data-load]")].map(loadOnce));
    offline.hidden = true;
  } catch (error) {
    if (turn !== latest) return;
    console.warn(error);
    offline.hidden = false;
  }
  page.classList.toggle("stale", !offline.hidden);
  if (turn === latest) schedule(offline.hidden && page.querySelector(".loading") ? loadingInterval : refreshInterval);
}

/**
 * @param {string} address
 * @param {DocumentFragment} content
 */
function show(address, content) {
  describeTimes(content);
  if (address === shown) {
    // After an absence the server loads a list again. Until then the old rows hold the position and the selection.
    const rowsAreLoading = content.querySelector(".loading") && !content.querySelector(listedRow);
    if (rowsAreLoading && page.querySelector(listedRow)) return;
    // Morphing changes only what differs, so focus and scroll positions stay.
    Idiomorph.morph(page, [...content.childNodes], { morphStyle: "innerHTML", callbacks: { beforeNodeMorphed: keepOwnContent } });
  } else {
    replacePage(address, [...content.childNodes], 0);
  }
  document.querySelectorAll("#search").forEach(describeTimes); // a refresh leaves its content alone
  drawCharts(page);
  showSelection();
}

/**
 * Spares the elements whose content comes from the reader or a script: forms, check boxes, charts
 * and payloads.
 * @param {Node} current
 * @param {Node} next
 * @returns {boolean} whether to morph the node
 */
function keepOwnContent(current, next) {
  if (!(current instanceof HTMLElement && current.hasAttribute("data-keep") && next.hasAttribute("data-keep"))) return true;
  if (next.dataset.chart) current.dataset.chart = next.dataset.chart;
  return false;
}

/**
 * Fills an element with the view that it names, until that has a lasting answer. The producer logs
 * each read of a payload, so a closed preview stays empty.
 * @param {HTMLElement} element
 */
async function loadOnce(element) {
  if (element.closest("details:not([open])")) return;
  if (element.firstElementChild && !element.querySelector(".loading, .unavailable")) return;
  element.replaceChildren((await loadView(element.dataset.load)) ?? "");
}
