// Reports the browser's time zone to apps/web/request_zone.py, and names the page's zone once.
{
  const { browserZone } = window.portal;
  const pageZone = document.documentElement.dataset.zone;
  const COOKIE_SECONDS = 365 * 86400;
  const ZONED_TIMES = "main relative-time:is([data-style=time], [data-style=both])";
  const UNZONED_TIMES = "main :is(relative-time:is([data-style=short], [data-style=seconds]), tspan[data-at])";
  const fallbackLabel = document.querySelector(".page-zone");
  const isVisible = (element) => element.checkVisibility?.() ?? true;

  function renderTimes() {
    const { wording, zoneName, now } = window.portal;
    const labels = [...document.querySelectorAll(":is(main, footer) [data-zone-label]")];
    for (const label of pageZone ? [] : labels) label.textContent = zoneName(now());

    // On a page without a label, the first time names the zone. A dialog covers the page, so its times always do.
    const times = [...document.querySelectorAll(ZONED_TIMES)];
    const hasLabel = labels.some((label) => !fallbackLabel?.contains(label) && isVisible(label));
    const first = hasLabel ? null : (times.find(isVisible) ?? times[0]);
    const needsFallback = !hasLabel && !times.some(isVisible) && document.querySelector(UNZONED_TIMES);
    if (fallbackLabel) fallbackLabel.hidden = !needsFallback;
    for (const time of times) {
      time.namesZone = time === first || Boolean(time.closest("dialog"));
      time.render();
    }
    // SVG text cannot contain custom elements.
    for (const span of document.querySelectorAll("tspan[data-at]")) {
      span.textContent = wording(new Date(span.dataset.at), "short").slice(-5);
    }
  }

  renderTimes();
  document.addEventListener("htmx:after:settle", renderTimes);
  document.addEventListener("htmx:config:request", ({ detail: { ctx } }) => {
    if (pageZone) ctx.request.headers["X-Time-Zone"] = pageZone;
  });

  // Public status pages have no use for the cookie, and set none.
  if (!document.querySelector("[data-zone-label=browser]")) {
    // biome-ignore lint/suspicious/noDocumentCookie: the Cookie Store API needs HTTPS
    document.cookie = `time_zone=${encodeURIComponent(browserZone)}; path=/; max-age=${COOKIE_SECONDS}; samesite=lax`;
  }

  // The setup form is the first page that its user opens, so the server cannot preselect their zone.
  const select = document.querySelector("select[data-own-time-zone]");
  if (select?.selectedIndex === 0 && [...select.options].some(({ value }) => value === browserZone)) {
    select.value = browserZone;
  }
}
