// <ol data-checklist="field name prefix">: a plain list of text fields that always ends with a blank one.
// Enter starts the next item, pasted lines become items, and Backspace removes an empty one. The rows' buttons, which
// would submit the form, act in place. The server reads the rows in the order of the page.
for (const list of document.querySelectorAll("[data-checklist]")) {
  const LIST_MARKER = new RegExp(list.dataset.listMarker);
  const blankRow = list.lastElementChild.cloneNode(true);
  const getField = (row) => row.querySelector("textarea");
  const announce = (text) => (document.querySelector("[data-live-said]").textContent = text);
  const reportChange = () => list.dispatchEvent(new Event("input", { bubbles: true }));
  let nextIndex = Math.max(...[...list.children].map((row) => Number(row.dataset.row.split("-").pop()))) + 1;

  const addRow = (previous, text = "") => {
    const row = blankRow.cloneNode(true);
    const name = `${list.dataset.checklist}-${nextIndex++}`;
    for (const element of [row, ...row.querySelectorAll("*")]) {
      for (const attribute of element.attributes) attribute.value = attribute.value.replaceAll(blankRow.dataset.row, name);
    }
    getField(row).value = text;
    previous.after(row);
    return row;
  };
  const focusEnd = (row) => (getField(row).focus(), getField(row).setSelectionRange(1e6, 1e6));
  const removeRow = (row, next) => {
    list.dispatchEvent(new CustomEvent("checklist:remove", { detail: { row } }));
    focusEnd(next);
    row.remove();
    reportChange();
  };
  const moveRow = (row, index) => {
    const others = [...list.children].filter((other) => other !== row);
    const focused = document.activeElement;
    const position = Math.min(Math.max(index, 0), others.length - 1); // the blank row stays last
    if (row === list.lastElementChild) return;
    others[position].before(row);
    focused.focus();
    announce(`Moved to position ${position + 1} of ${others.length}.`);
    reportChange();
  };

  list.addEventListener("input", () => getField(list.lastElementChild).value && addRow(list.lastElementChild));
  list.addEventListener("reorder", ({ target, detail }) => moveRow(target, detail.index));
  list.addEventListener("click", (event) => {
    const button = event.target.closest("button");
    if (!button) return;
    event.preventDefault();
    const row = button.closest("li");
    if (button.name === "remove_row") removeRow(row, row.nextElementSibling);
    else moveRow(row, [...list.children].indexOf(row) + (button.name === "move_up" ? -1 : 1));
  });
  list.addEventListener("keydown", (event) => {
    const row = event.target.closest("li");
    if (event.target !== getField(row) || event.isComposing) return;
    const next = row.nextElementSibling;
    if (event.key === "Enter") {
      event.preventDefault();
      if (event.target.value.trim()) focusEnd(next && !getField(next).value ? next : addRow(row));
    } else if (event.key === "Backspace" && !event.target.value && !event.repeat && row.previousElementSibling) {
      event.preventDefault();
      if (next) removeRow(row, row.previousElementSibling);
      else focusEnd(row.previousElementSibling);
    }
  });
  list.addEventListener("paste", (event) => {
    let row = event.target.closest("li");
    const lines = event.clipboardData.getData("text").split(/\r?\n/).map((line) => line.trimStart().replace(LIST_MARKER, "").trim()).filter(Boolean);
    if (event.target !== getField(row) || lines.length < 2) return;
    event.preventDefault();
    event.target.setRangeText("");
    if (!event.target.value.trim()) event.target.value = lines.shift();
    for (const line of lines) row = addRow(row, line);
    focusEnd(row);
    announce("Each pasted line is now an item.");
    reportChange();
  });
}
