// Shows a banner at the top of your application, only during an incident or a measured outage.
//
//   <script async src="https://portal.example.com/static/embed/status-notice.js" data-status="your-organisation"></script>
//
// data-part="Checkout"     show only what affects this status page component
// data-into="#notices"     render into this element instead of at the top of the page
//
// The script never blocks the page, and fails silently if the portal is unreachable.
{
  const script = document.currentScript, { status, part, into } = script.dataset;
  const noticeUrl = new URL(`../../status/${encodeURIComponent(status)}/banner.json`, script.src);
  const POLL_INTERVAL_MS = 60_000, TIMEOUT_MS = 4_000;
  const STYLES = `
    :host { display: block; }
    p { margin: 0; padding: 10px 16px; font: 14px/20px system-ui, sans-serif; color: #8a4b00; background: #fff1d6; border-bottom: 1px solid #e0a03c; }
    a { color: inherit; font-weight: 600; }`;
  const notice = document.createElement("status-notice");

  const render = ({ incidents, outages = [], url }) => {
    const [incident] = incidents.filter(
      ({ components }) => !part || components.some((affected) => affected.name === part && !affected.recovered_at),
    );
    const failing = outages.map(({ component }) => component).filter((name) => !part || name === part);
    if (!incident && !failing.length) return notice.remove();
    const message = document.createElement("p"), link = document.createElement("a");
    message.setAttribute("role", "status");
    link.href = incident?.url ?? url;
    link.textContent = "View status";
    message.append(incident ? `Ongoing incident: ${incident.title}. ` : `Ongoing outage: ${failing.join(", ")}. `, link);
    (notice.shadowRoot ?? createShadowRoot()).replaceChildren(message);
    if (!notice.isConnected) (document.querySelector(into || "body") ?? document.body).prepend(notice);
  };

  const createShadowRoot = () => {
    const root = notice.attachShadow({ mode: "open" }), sheet = new CSSStyleSheet();
    sheet.replaceSync(STYLES);
    root.adoptedStyleSheets = [sheet]; // needs no CSP style-src entry; the shadow DOM isolates it from the page's styles
    return root;
  };

  const poll = async () => {
    if (document.hidden) return;
    try {
      const response = await fetch(noticeUrl, { credentials: "omit", signal: AbortSignal.timeout(TIMEOUT_MS) });
      if (response.ok) render(await response.json());
    } catch {
      // The portal is unreachable: keep the current banner and retry at the next poll.
    }
  };

  const startPolling = () => (poll(), setInterval(poll, POLL_INTERVAL_MS));
  if (document.body) startPolling();
  else addEventListener("DOMContentLoaded", startPolling);
}
