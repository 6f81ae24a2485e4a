// Keeps the sidebar's counts and open incidents current while the tab is visible.
{
  const REFRESH_INTERVAL_MS = 30_000;
  const sidebar = document.getElementById("sidebar");

  const refresh = async () => {
    if (document.hidden) return;
    const response = await fetch(sidebar.dataset.url, { redirect: "manual", headers: { "HX-Request": "true" } });
    if (!response.ok) return;
    const latest = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("sidebar");
    if (latest?.dataset.organisation !== sidebar.dataset.organisation) return; // switched in another tab
    for (const part of document.querySelectorAll("[data-sidebar-part]")) {
      const html = latest.querySelector(`[data-sidebar-part="${part.dataset.sidebarPart}"]`)?.innerHTML ?? "";
      if (part.innerHTML !== html) part.innerHTML = html;
    }
  };
  const tryRefresh = () => refresh().catch((error) => console.info("The sidebar was not refreshed.", error));

  if (sidebar) {
    setInterval(tryRefresh, REFRESH_INTERVAL_MS);
    document.addEventListener("visibilitychange", tryRefresh);
  }
}
