// Shows the connection state, and disables the buttons in [data-needs-live] while the page is stale.
{
  const indicator = document.querySelector("[data-live]");
  const liveRegion = document.querySelector("[data-live-said]");
  const banner = document.querySelector("[data-stale-banner]");
  let currentState = "", lastFocused = null;

  const formatTime = (lastMessageAt) => portal.wording(new Date(lastMessageAt), "seconds");
  const LABELS = { live: "Live", reconnecting: "Reconnecting", stale: "Connection lost" };

  function setButtonsDisabled(disabled) {
    if (disabled) {
      for (const button of document.querySelectorAll(":is([data-needs-live] :is(button, input[type=submit]), button[data-needs-live]):not(:disabled)")) {
        if (button.getAttribute("command") === "close" || button.closest("[data-works-stale]")) continue;
        if (button === document.activeElement) lastFocused = button;
        button.disabled = true;
        button.dataset.held = "";
      }
      return;
    }
    for (const button of document.querySelectorAll("[data-held]")) {
      button.disabled = false;
      delete button.dataset.held;
    }
    if (lastFocused && document.activeElement === document.body) lastFocused.focus({ preventScroll: true });
    lastFocused = null;
  }

  document.addEventListener("portal:live", ({ detail: { state, heardAt: lastMessageAt, never: neverConnected } }) => {
    document.documentElement.dataset.pageLive = state;
    if (indicator) {
      const isConnecting = state === "reconnecting" && neverConnected;
      const label = isConnecting ? "Connecting" : LABELS[state];
      indicator.hidden = false;
      indicator.dataset.live = state;
      indicator.className = state === "live" || isConnecting ? "visually-hidden" : "connection-state badge badge-warning";
      if (indicator.textContent !== label) indicator.textContent = label;
    }
    setButtonsDisabled(state === "stale");
    if (state === currentState) return;
    if (banner) {
      banner.querySelector("[data-stale-since]").textContent = `${formatTime(lastMessageAt)} ${portal.zoneName(new Date())}`;
      banner.hidden = state !== "stale";
    }
    if (liveRegion && currentState === "stale" && state === "live") liveRegion.textContent = "Reconnected.";
    currentState = state;
  });

  document.addEventListener("submit", (event) => {
    if (currentState === "stale" && event.target.closest("[data-needs-live]")) event.preventDefault();
  }, true);
}
