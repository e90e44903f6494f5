// Keeps track of the rows that the reader has selected. The check boxes hold the selection, so a
// row that leaves the page also leaves the selection.

/** @returns {HTMLInputElement[]} */
function boxes() {
  return [...document.querySelectorAll("tbody .select input")];
}

/** @returns {{sequence: number, id: string}[]} */
export function selectedRows() {
  return boxes()
    .filter((box) => box.checked)
    .map((box) => ({ sequence: Number(box.value), id: box.closest("tr").querySelector("a.row").title }));
}

/** @param {boolean} checked */
export function selectAll(checked) {
  for (const box of boxes()) box.checked = checked;
}

/** Makes the table's head and the buttons for the selection agree with the rows. */
export function showSelection() {
  const all = /** @type {HTMLInputElement | null} */ (document.getElementById("select-all"));
  if (!all) return;
  const count = selectedRows().length;
  all.checked = count === boxes().length;
  all.indeterminate = count > 0 && !all.checked;
  document.getElementById("selected-count").textContent = `${count} selected`;
}
