// <a data-dialog-link>: loads the link's form into #action-dialog and opens it. If that fails, the link is followed.
document.addEventListener("click", async (event) => {
  const link = event.target.closest?.("a[data-dialog-link]");
  const container = document.getElementById("action-dialog");
  if (!link || !container || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  container.replaceChildren();
  let needsSignIn = false;
  container.addEventListener("htmx:before:response", ({ detail }) => (needsSignIn = detail.ctx.response.headers.has("Sign-In-Required")), { once: true });
  await htmx.ajax("GET", link.href, { event, source: container, target: container, swap: "innerHTML" });
  const dialog = container.querySelector("dialog");
  if (dialog) dialog.showModal();
  else if (!needsSignIn) location.assign(link.href);
});
