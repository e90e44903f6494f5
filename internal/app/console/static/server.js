// Talks to the console's server.

/**
 * Moves the token from the address into the origin's storage, so that a copied link does not have
 * it. Unlike a cookie, the storage is not shared with other ports.
 */
export function takeToken() {
  const token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (token) {
    localStorage.setItem("token", token);
    history.replaceState(null, "", location.pathname + location.search);
  }
}

/**
 * @param {string} path
 * @param {RequestInit} [options]
 * @returns {Promise<Response>}
 */
export function request(path, options) {
  return fetch(path, { ...options, headers: { Authorization: `Bearer ${localStorage.getItem("token")}` } });
}

// The only way from a string to elements. The content security policy forbids all others.
const policy = window.trustedTypes?.createPolicy("console", { createHTML: (/** @type {string} */ html) => html });

/**
 * Loads the HTML that the server renders for a path.
 * @param {string} path
 * @param {AbortSignal} [signal]
 * @returns {Promise<DocumentFragment | null>} null if the token is missing or wrong
 */
export async function loadView(path, signal = AbortSignal.timeout(10_000)) {
  const response = await request("/view" + path, { signal });
  const html = await response.text();
  if (response.status === 401) return null;
  if (!response.ok) throw new Error(html);
  const template = document.createElement("template");
  template.innerHTML = policy?.createHTML(html) ?? html;
  return template.content;
}
