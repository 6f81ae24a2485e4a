// <form data-guard>: asks for confirmation before leaving the page with unsaved changes.
{
  const dirtyForms = new Set();
  document.addEventListener("input", ({ target }) => target.form?.matches("[data-guard]") && dirtyForms.add(target.form));
  document.addEventListener("submit", ({ target }) => dirtyForms.delete(target));
  document.addEventListener("portal:not-submitted", ({ target }) => target.matches("[data-guard]") && dirtyForms.add(target));
  document.addEventListener("reset", ({ target }) => dirtyForms.delete(target));
  addEventListener("beforeunload", (event) => {
    if ([...dirtyForms].some((form) => form.isConnected)) event.preventDefault();
  });
}
