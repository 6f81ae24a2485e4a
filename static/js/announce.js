// [data-announce] inside a live fragment: screen reader announcements, throttled to one every five seconds; the latest wins.
// The message is the attribute's value, or else the element's text.
// [data-say]: the result of the form submission that led to this page, announced once on load.
{
  const liveRegion = document.querySelector("[data-live-said]");
  let lastMessage = readMessage();
  let lastAnnouncedAt = 0, timer;

  function readMessage() {
    const source = document.querySelector("[data-announce]");
    return source && (source.dataset.announce || source.textContent).trim();
  }

  function announce() {
    const message = readMessage();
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
