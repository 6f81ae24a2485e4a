// A selection inside [data-submit-on-change] applies immediately. Without JavaScript, the form needs a button in <noscript>.
document.addEventListener("change", ({ target }) => {
  const isSelection = target.matches("select, [type=radio], [type=checkbox]");
  if (isSelection && target.closest("[data-submit-on-change]")) target.form.requestSubmit();
});
