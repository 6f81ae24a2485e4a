// #title-editor: a click on the incident's title opens it, and Escape or Cancel closes it.
{
  const editor = document.getElementById("title-editor");
  const editLink = document.getElementById("edit-title");

  document.getElementById("incident-title").addEventListener("click", () => {
    if (getSelection().isCollapsed) editLink.click(); // selecting the title to copy it is not an edit
  });
  editor.addEventListener("reset", () => editor.replaceChildren());
  editor.addEventListener("keydown", (event) => {
    if (event.key === "Escape" && !event.isComposing) editor.replaceChildren();
  });
  new MutationObserver(() => {
    const input = editor.querySelector("[name=title]");
    (input ?? editLink).focus();
    input?.setSelectionRange(input.value.length, input.value.length);
  }).observe(editor, { childList: true });
}
