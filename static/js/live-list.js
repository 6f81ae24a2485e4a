// Keeps a filtered list current by reloading the element with [data-live-list] and an id from the page's own URL.
// Dispatches "portal:live" like live-stream.js, so a list that cannot be reloaded is marked as stale.
{
  const INTERVAL_MS = 5000, TIMEOUT_MS = 8000;
  const list = document.querySelector("[data-live-list]");
  let heardAt = Date.now(), failures = 0;

  function dispatchState() {
    const state = ["live", "reconnecting"][failures] ?? "stale";
    document.dispatchEvent(new CustomEvent("portal:live", { detail: { state, heardAt, never: false } }));
  }

  async function reload() {
    const headers = { "HX-Request": "true", "X-Organisation": document.body.dataset.organisation };
    const response = await fetch(location.href, { headers, signal: AbortSignal.timeout(TIMEOUT_MS) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const replacement = page.getElementById(list.id);
    if (!replacement) throw new Error("The response has no list."); // an error page or the sign-in page
    await htmx.swap({ sourceElement: list, target: list, text: replacement.outerHTML, swap: "outerMorph" });
    heardAt = Date.now();
    failures = 0;
  }

  async function poll() {
    if (!document.hidden) {
      await reload().catch(() => (failures += 1));
      dispatchState();
    }
    setTimeout(poll, INTERVAL_MS);
  }

  if (list) {
    dispatchState();
    setTimeout(poll, INTERVAL_MS);
  }
}
