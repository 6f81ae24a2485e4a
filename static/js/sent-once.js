// Prevents double submission of POST forms: further submits are ignored while the response is pending,
// and the submit button is marked as busy.
{
  const RESUBMIT_AFTER_MS = 10000; // if the page is still open by then, assume the navigation was stopped
  const pendingForms = new Map(); // form → its submit button

  function release(form) {
    pendingForms.get(form)?.removeAttribute("aria-busy");
    pendingForms.delete(form);
  }

  document.addEventListener("submit", (event) => {
    const form = event.target;
    if (event.defaultPrevented || !form.matches("[method=post]")) return; // htmx submits its own forms
    if (pendingForms.has(form)) return event.preventDefault();
    pendingForms.set(form, event.submitter);
    event.submitter?.setAttribute("aria-busy", "true");
    setTimeout(release, RESUBMIT_AFTER_MS, form);
  });
  document.addEventListener("portal:not-submitted", ({ target }) => release(target));
  addEventListener("pageshow", () => [...pendingForms.keys()].forEach(release)); // e.g. restored from the back/forward cache
}
