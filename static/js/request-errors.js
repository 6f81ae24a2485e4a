// Shows a single error banner at the top of the page when an htmx request fails.
{
  const banner = document.querySelector("[data-request-banner]");
  const BACKGROUND_TRIGGERS = ["every", "load", "portal:refresh", "portal:changed"]; // not user-initiated; live-indicator.js reports staleness
  let outcomeUnknown = false; // a failed write may have been applied; only a reload clears this

  function showError(ctx, prefix = "") {
    if (!banner || ctx?.sourceElement.matches("[data-stream]") || BACKGROUND_TRIGGERS.includes(ctx?.sourceEvent?.type)) return;
    const isReadOnly = ctx?.request.method === "GET";
    outcomeUnknown ||= !isReadOnly;
    const advice = outcomeUnknown ? "Your change may or may not have been saved. Reload the page to check before you try again." : "Try again.";
    banner.querySelector("[data-request-words]").textContent = prefix + advice;
    banner.hidden = false;
  }

  document.addEventListener("htmx:error", ({ detail }) => showError(detail.ctx));
  document.addEventListener("htmx:response:error", ({ detail: { ctx } }) => {
    if (ctx.response.status >= 500) showError(ctx, `The server returned ${ctx.response.status}. `);
  });
  document.addEventListener("htmx:after:swap", () => {
    if (banner && !outcomeUnknown) banner.hidden = true;
  });
}
