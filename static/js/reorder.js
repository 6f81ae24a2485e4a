// <ol data-order>: reorder rows by dragging their [data-handle], or with Alt and an arrow key. A move dispatches `reorder`
// on the row, with its new index. A row with data-move-url then submits the editor's form, as its buttons would.
{
  const findRow = (event) => event.target.closest?.("[data-order] > li");
  const indexOf = (row) => [...row.parentElement.children].indexOf(row);
  const move = (row, index, direction) => row.dispatchEvent(new CustomEvent("reorder", { bubbles: true, detail: { index, direction } }));
  const clearDropMarkers = () => document.querySelector("[data-over]")?.removeAttribute("data-over");
  const findTarget = (event) => findRow(event)?.parentElement === draggedRow?.parentElement && findRow(event);
  let draggedRow;

  for (const handle of document.querySelectorAll("[data-order] [data-handle]")) handle.draggable = true;
  const currentStep = document.querySelector("[data-order] [aria-current]");
  if (currentStep) currentStep.closest("ol").scrollTop = currentStep.offsetTop - currentStep.closest("ol").clientHeight / 3;

  document.addEventListener("dragstart", (event) => {
    draggedRow = event.target.matches?.("[data-handle], a") ? findRow(event) : null;
    if (!draggedRow) return;
    draggedRow.dataset.dragged = "";
    event.dataTransfer.effectAllowed = "move";
    event.dataTransfer.setDragImage(draggedRow, 12, 12);
  });
  document.addEventListener("dragend", () => (clearDropMarkers(), draggedRow?.removeAttribute("data-dragged"), (draggedRow = null)));
  document.addEventListener("dragover", (event) => {
    const target = findTarget(event);
    if (!target) return;
    event.preventDefault();
    clearDropMarkers();
    if (target !== draggedRow) target.dataset.over = indexOf(target) < indexOf(draggedRow) ? "before" : "after";
  });
  document.addEventListener("drop", (event) => {
    const target = findTarget(event);
    if (!target) return;
    event.preventDefault();
    if (target !== draggedRow) move(draggedRow, indexOf(target));
  });
  document.addEventListener("keydown", (event) => {
    const row = findRow(event);
    const offset = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (!event.altKey || !offset || !row) return;
    event.preventDefault();
    if (row.parentElement.children[indexOf(row) + offset]) move(row, indexOf(row) + offset, offset < 0 ? "up" : "down");
  });
  document.addEventListener("reorder", ({ target, detail: { index, direction } }) => {
    if (!target.dataset.moveUrl) return;
    const button = Object.assign(document.createElement("button"), { hidden: true, formAction: `${target.dataset.moveUrl}?destination=${direction ?? index + 1}` });
    document.getElementById("editor").append(button);
    button.click();
  });
}
