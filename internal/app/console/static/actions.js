// Runs the actions of buttons and forms, and reports how they went.

import { navigate, refresh } from "./page.js";
import { selectedRows } from "./selection.js";
import { request } from "./server.js";

const dialog = /** @type {HTMLDialogElement} */ (document.getElementById("confirm"));
document.getElementById("back").addEventListener("click", () => dialog.close());

/**
 * @typedef {object} Question
 * @property {string} action the path to post to
 * @property {string} [question]
 * @property {string} [subject]
 * @property {string} [consequence]
 * @property {number[]} [sequences] the only jobs to act on
 */

/**
 * Asks a question, and runs its action if the reader agrees.
 * @param {HTMLElement} button
 * @param {Question} question a copy, because a refresh can change the button meanwhile
 */
function confirmAction(button, question) {
  const form = dialog.querySelector("form");
  form.reset();
  for (const part of ["question", "subject", "consequence"]) {
    document.getElementById(part).textContent = question[part] ?? "";
  }
  document.getElementById("audit").hidden = "unaudited" in button.dataset;
  const proceed = document.getElementById("proceed");
  proceed.textContent = button.textContent;
  proceed.className = button.classList.contains("danger") ? "primary danger" : "primary";
  // The dialog's close event waits for the next frame, when another question can be open already.
  form.onsubmit = () => {
    const address = new URL("/action" + question.action, location.href);
    address.searchParams.set("reason", form.elements.reason.value);
    post(address.href, JSON.stringify(question.sequences));
  };
  dialog.showModal();
}

/** @param {HTMLElement} button */
export function runAction(button) {
  const { action, question, selected, verb } = button.dataset;
  if (selected) {
    const rows = selectedRows();
    confirmAction(button, {
      ...button.dataset,
      question: `${verb} ${rows.length} selected ${selected}${rows.length === 1 ? "" : "s"}?`,
      subject: rows.map((row) => row.id).join("\n"),
      sequences: rows.map((row) => row.sequence),
    });
  } else if (question) {
    confirmAction(button, { ...button.dataset });
  } else {
    post("/action" + action);
  }
}

/**
 * Applies the filter as it is typed, and asks about the jobs that match it.
 * @param {HTMLElement} button
 */
export function askAboutFilter(button) {
  const form = /** @type {HTMLFormElement} */ (document.getElementById("filter"));
  const query = new URLSearchParams(new FormData(form));
  const edited = [...form.querySelectorAll("input")].some((input) => input.value !== input.defaultValue);
  if (edited) navigate(`${form.getAttribute("action")}?${query}`);
  const asked = location.href;
  return report(`/question${button.dataset.ask}?${query}`, {}, async (response) => {
    /** @type {Question} */
    const question = await response.json();
    if (!question.action) return "No job matches this filter.";
    // Counting takes time, and must not replace a question that the reader is about to answer.
    if (location.href === asked && !dialog.open) confirmAction(button, question);
    return "";
  });
}

/** @param {HTMLFormElement} form */
export function submitJob(form) {
  const [file] = form.querySelector("#file").files;
  const text = form.querySelector("#payload").value;
  const query = new URLSearchParams(new FormData(form));
  if (!query.get("type")) query.set("type", file ? file.type : typeOfText(text));
  return sendForm(form, `?${query}`, file ?? text);
}

/**
 * Empties the other source of the payload, so that the form shows what it will send.
 * @param {HTMLElement} changed
 */
export function keepOnePayload(changed) {
  if (changed.id === "payload") document.getElementById("file").value = "";
  if (changed.id === "file" && changed.files.length > 0) document.getElementById("payload").value = "";
}

/** @param {HTMLInputElement} task */
export function showParameters(task) {
  const parameters = [...task.list.options].find((option) => option.value === task.value.trim())?.dataset.parameters;
  document.getElementById("task-parameters").textContent = parameters ? `It takes ${parameters}.` : "";
}

/** @param {HTMLFormElement} form */
export function resubmitJob(form) {
  // Sending a form's data as such would change its line ends.
  return sendForm(form, "", JSON.stringify(Object.fromEntries(new FormData(form))));
}

/**
 * Posts a form, unless it is being sent already.
 * @param {HTMLFormElement} form
 * @param {string} query
 * @param {BodyInit} body
 */
async function sendForm(form, query, body) {
  if (form.ariaBusy) return;
  form.ariaBusy = "true";
  await post(`/action${form.getAttribute("action")}${query}`, body);
  form.ariaBusy = null;
}

/**
 * Takes text that starts like an object or an array for JSON, so that a typo in it is refused.
 * @param {string} text
 */
function typeOfText(text) {
  if (/^\s*[{[]/.test(text)) return "application/json";
  try {
    JSON.parse(text);
    return "application/json";
  } catch {
    return "text/plain; charset=utf-8";
  }
}

/**
 * @param {string} address
 * @param {BodyInit} [body]
 */
function post(address, body) {
  return report(address, { method: "POST", body }, async (response) => {
    /** @type {{message: string, location?: string}} */
    const outcome = await response.json();
    await (outcome.location ? navigate(outcome.location) : refresh());
    return outcome.message;
  });
}

/** @param {HTMLElement} button */
export function download(button) {
  const name = button.dataset.name;
  return report(button.dataset.download, {}, async (response) => {
    const link = Object.assign(document.createElement("a"), { href: URL.createObjectURL(await response.blob()), download: name });
    link.click();
    setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
    return `Downloaded ${name}.`;
  });
}

/**
 * Shows a message while a request runs, and then its outcome. An error stays until it is dismissed.
 * @param {string} address
 * @param {RequestInit} options
 * @param {(response: Response) => Promise<string>} succeed returns the message, if any
 */
async function report(address, options, succeed) {
  const toast = Object.assign(document.createElement("button"), { className: "toast", textContent: "Working…", title: "Dismiss" });
  // Selecting the text, such as a command that grants a right, must not dismiss it.
  toast.addEventListener("click", () => getSelection().isCollapsed && toast.remove());
  document.querySelectorAll(".toast.Error").forEach((earlier) => earlier.remove());
  document.getElementById("toasts").append(toast);
  try {
    const response = await request(address, options).catch(() => {
      throw new Error("The console did not answer. Check the result before you try again.");
    });
    if (!response.ok) throw new Error(await response.text());
    toast.textContent = await succeed(response);
    toast.classList.add("OK");
    setTimeout(() => toast.remove(), toast.textContent ? 6000 : 0);
  } catch (error) {
    toast.textContent = error.message;
    toast.classList.add("Error");
  }
}
