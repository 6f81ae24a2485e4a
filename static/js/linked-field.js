// If the URL's anchor names a field, a dialog or a follow-up, opens what contains it and gives it the focus.
// If a form that returns to the anchor was refused, shows its first error instead.
{
  const focusLinkedField = () => {
    const target = document.getElementById(location.hash.slice(1));
    if (!target?.matches("input, select, textarea, dialog, .checklist > li")) return;
    for (const details of document.querySelectorAll("details")) if (details.contains(target)) details.open = true;
    target.closest("dialog:not([open])")?.showModal();
    const field = target.querySelector("input:not([type=hidden]), select, textarea") ?? target;
    field.focus();
    field.scrollIntoView({ block: "center" });
  };
  const showFirstError = () => {
    const form = `form[action$="${CSS.escape(location.hash)}"]`;
    const error = document.querySelector(`${form} :is([aria-invalid=true], .field-error, .banner-danger)`);
    error?.focus();
    error?.scrollIntoView({ block: "center" });
  };
  addEventListener("hashchange", focusLinkedField);
  addEventListener("load", focusLinkedField);
  addEventListener("load", showFirstError);
}
