// [data-on-demand] receives "portal:refresh" when its tab or disclosure opens, and after each live update while it is open.
{
  const LIVE_REFRESH_DELAY_MS = 250; // combines a burst of frames
  let timer = null;

  function refreshOpenContent(root) {
    for (const element of root.querySelectorAll("[data-on-demand]")) {
      const isClosed = element.closest("[hidden], details:not([open])");
      if (!isClosed) element.dispatchEvent(new Event("portal:refresh"));
    }
  }

  document.addEventListener("toggle", ({ target }) => refreshOpenContent(target), true);
  document.addEventListener("portal:revealed", ({ target }) => refreshOpenContent(target));
  document.body.addEventListener("portal:changed", () => {
    if (timer) return;
    timer = setTimeout(() => {
      timer = null;
      refreshOpenContent(document);
    }, LIVE_REFRESH_DELAY_MS);
  });
}
