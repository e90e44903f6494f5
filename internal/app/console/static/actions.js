// Runs the actions of buttons and forms, and reports how they went.

import { navigate, refresh } from "./page.js";
import { request } from "./server.js";

const dialog = /** @type {HTMLDialogElement} */ (document.getElementById("confirm"));
document.getElementById("back").addEventListener("click", () => dialog.close());

/**
 * Asks the question of a button.
 * @param {HTMLElement} button
 * @param {(reason: string) => void} agree gets the reason for the audit trail if the reader agrees
 */
function confirmAction(button, agree) {
  const form = dialog.querySelector("form");
  form.reset();
  for (const part of ["question", "subject", "consequence"]) {
    document.getElementById(part).textContent = button.dataset[part] ?? "";
  }
  document.getElementById("audit").hidden = "unaudited" in button.dataset;
  const proceed = document.getElementById("proceed");
  proceed.textContent = button.textContent;
  proceed.className = button.classList.contains("danger") ? "primary danger" : "primary";
  // The dialog's close event waits for the next frame, when another question can be open already.
  form.onsubmit = () => agree(form.elements.reason.value);
  dialog.showModal();
}

/** @param {HTMLElement} button */
export function runAction(button) {
  // A refresh can change the button while its question is open.
  const address = new URL("/action" + button.dataset.action, location.href);
  if (!button.dataset.question) {
    post(address.href);
    return;
  }
  confirmAction(button, (reason) => {
    address.searchParams.set("reason", reason);
    post(address.href);
  });
}

/** @param {HTMLFormElement} form */
export function submitJob(form) {
  const [file] = form.querySelector("#file").files;
  const text = form.querySelector("#payload").value;
  const query = new URLSearchParams(new FormData(form));
  if (!query.get("type")) query.set("type", file ? file.type : typeOfText(text));
  return post(`/action${form.getAttribute("action")}?${query}`, file ?? text);
}

/** @param {string} text */
function typeOfText(text) {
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
 * @param {(response: Response) => Promise<string>} succeed returns the message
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
    setTimeout(() => toast.remove(), 6000);
  } catch (error) {
    toast.textContent = error.message;
    toast.classList.add("Error");
  }
}
