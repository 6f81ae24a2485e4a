// <div data-undo-item>, directly after a checklist: restores its removed items, the latest first.
for (const banner of document.querySelectorAll("[data-undo-item]")) {
  const list = banner.previousElementSibling;
  const removals = [];
  const render = () => {
    banner.hidden = removals.length === 0;
    banner.querySelector("p").textContent = banner.hidden ? "" : `“${removals.at(-1).text}” was removed.`;
  };

  list.addEventListener("checklist:remove", ({ detail: { row } }) => {
    const text = row.querySelector("textarea").value.trim();
    const rows = [...list.children];
    if (text) removals.push({ row, text, laterRows: rows.slice(rows.indexOf(row) + 1) });
    render();
  });
  banner.querySelector("button").addEventListener("click", () => {
    const { row, laterRows } = removals.pop();
    (laterRows.find((later) => later.isConnected) ?? list.lastElementChild).before(row);
    row.querySelector("textarea").focus();
    list.dispatchEvent(new Event("input", { bubbles: true }));
    render();
  });
}
