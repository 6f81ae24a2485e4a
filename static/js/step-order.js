// <ol data-order> of forms with a `destination` field: reorder rows by drag and drop, or with Alt and an arrow key.
// Each move submits the row's form, so the request is handled the same way as without JavaScript.
{
  const list = document.querySelector("[data-order]");
  const getRows = () => [...list.children];
  const findRow = (event) => event.target.closest?.("[data-order] > li");
  const submitMove = (row, destination) => {
    const field = Object.assign(document.createElement("input"), { type: "hidden", name: "destination", value: destination });
    const form = row.querySelector("form");
    form.append(field);
    form.requestSubmit();
  };
  const clearDropMarkers = () => getRows().forEach((row) => row.removeAttribute("data-over"));

  if (list) {
    const currentLink = list.querySelector("[aria-current]");
    if (currentLink) list.scrollTop = currentLink.offsetTop - list.clientHeight / 3;

    let draggedRow;
    list.dataset.draggable = "";
    for (const row of getRows()) row.draggable = true;
    list.addEventListener("dragstart", (event) => {
      draggedRow = findRow(event);
      if (!draggedRow) return;
      draggedRow.dataset.dragged = "";
      event.dataTransfer.effectAllowed = "move";
    });
    list.addEventListener("dragend", () => (clearDropMarkers(), draggedRow?.removeAttribute("data-dragged")));
    list.addEventListener("dragover", (event) => {
      const targetRow = findRow(event);
      if (!draggedRow || !targetRow) return;
      event.preventDefault();
      clearDropMarkers();
      if (targetRow !== draggedRow) targetRow.dataset.over = getRows().indexOf(targetRow) < getRows().indexOf(draggedRow) ? "before" : "after";
    });
    list.addEventListener("drop", (event) => {
      event.preventDefault();
      const targetRow = findRow(event);
      if (targetRow && targetRow !== draggedRow) submitMove(draggedRow, getRows().indexOf(targetRow) + 1);
    });
    list.addEventListener("keydown", (event) => {
      const row = findRow(event);
      const direction = { ArrowUp: "up", ArrowDown: "down" }[event.key];
      if (!event.altKey || !direction || !row) return;
      event.preventDefault();
      const neighbour = direction === "up" ? row.previousElementSibling : row.nextElementSibling;
      if (neighbour) submitMove(row, direction);
    });
  }
}
