// [data-announce] inside a live fragment: screen reader announcements, throttled to one every five seconds; the latest wins.
// [data-say]: the result of the form submission that led to this page, announced once on load.
{
  const liveRegion = document.querySelector("[data-live-said]");
  let lastMessage = document.querySelector("[data-announce]")?.textContent.trim();
  let lastAnnouncedAt = 0, timer;

  function announce() {
    const message = document.querySelector("[data-announce]")?.textContent.trim();
    if (!liveRegion || !message || message === lastMessage) return;
    clearTimeout(timer);
    const delay = lastAnnouncedAt + 5000 - Date.now();
    if (delay > 0) {
      timer = setTimeout(announce, delay);
      return;
    }
    [lastMessage, lastAnnouncedAt] = [message, Date.now()];
    liveRegion.textContent = message;
  }

  document.addEventListener("htmx:after:swap", announce);
  addEventListener("load", () => {
    const formResult = document.querySelector("[data-say]");
    if (liveRegion && formResult) liveRegion.textContent = formResult.textContent;
  });
}
