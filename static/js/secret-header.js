// <button data-header-key="/api Authorization"> in #monitoring-test: starts that header's line in the form.
document.addEventListener("click", ({ target }) => {
  const button = target.closest?.("#monitoring-test [data-header-key]");
  if (!button) return;
  const start = `${button.dataset.headerKey}:`;
  const field = button.form.elements.monitoring_headers;
  const lines = field.value.split("\n").filter((line) => line.trim());
  if (!lines.some((line) => line.startsWith(start))) field.value = [...lines, `${start} `].join("\n");
  field.closest("details").open = true;
  field.dispatchEvent(new Event("input", { bubbles: true }));
  field.focus();
});
