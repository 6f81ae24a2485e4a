// <button data-insert="text" disabled>: inserts the text at the cursor of the editor's field that had the focus last.
// An enclosing [data-insert-into="id id"] limits the target to those fields, of which the first is the default.
{
  const focusedFields = new WeakSet();
  let lastField = null;

  function enable(selector) {
    for (const button of document.querySelectorAll(selector)) button.disabled = false;
  }

  enable("[data-insert-into] [data-insert]");
  for (const hint of document.querySelectorAll("[data-insert-hint]")) hint.hidden = false;

  document.addEventListener("focusin", ({ target }) => {
    if (!target.matches?.("#editor :is(textarea:not([name=comment]), input[type=text])")) return;
    focusedFields.add(target);
    lastField = target;
    enable("[data-insert]");
  });

  document.addEventListener("click", ({ target }) => {
    const button = target.closest?.("[data-insert]");
    if (!button) return;
    const allowedIds = button.closest("[data-insert-into]")?.dataset.insertInto.split(" ");
    const isAllowed = !allowedIds || allowedIds.includes(lastField?.id);
    const field = isAllowed ? lastField : document.getElementById(allowedIds[0]);
    if (!focusedFields.has(field)) field.setSelectionRange(field.value.length, field.value.length);
    field.focus();
    // Unlike setRangeText(), this keeps the undo history and fires the input event.
    document.execCommand("insertText", false, button.dataset.insert);
  });
}
