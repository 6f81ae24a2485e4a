// Print button. It stays hidden without JavaScript; printing from the browser menu still works.
for (const button of document.querySelectorAll("[data-print]")) {
  button.hidden = false;
  button.addEventListener("click", () => window.print());
}
