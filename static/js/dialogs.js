// Polyfill for the `command` and `commandfor` button attributes. Supports only "show-modal" and "close".
if (!("commandForElement" in HTMLButtonElement.prototype)) {
  document.addEventListener("click", (event) => {
    const button = event.target.closest?.("button[commandfor]");
    const dialog = button && document.getElementById(button.getAttribute("commandfor"));
    if (!dialog) return;
    if (button.getAttribute("command") === "show-modal" && !dialog.open) dialog.showModal();
    if (button.getAttribute("command") === "close") dialog.close();
  });
}

// The server renders a rejected form in an open dialog, which HTML alone cannot make modal.
for (const dialog of document.querySelectorAll("dialog.dialog[open]:not(:modal)")) {
  dialog.open = false;
  dialog.showModal();
}
