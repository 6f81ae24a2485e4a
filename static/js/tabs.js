// [data-tabs]: shows the [data-panel] that contains the URL's anchor. Without JavaScript, CSS does the same with :target.
{
  const container = document.querySelector("[data-tabs]");
  const findTarget = (hash) => document.getElementById(hash.slice(1));

  function select(panel) {
    container.dataset.tabs = panel.dataset.panel;
    for (const other of container.querySelectorAll("[data-panel]")) other.hidden = other !== panel;
    for (const tab of container.querySelectorAll(".tabs a")) tab.ariaCurrent = panel.contains(findTarget(tab.hash)) ? "true" : null;
  }

  function revealAnchor() {
    const target = findTarget(location.hash), panel = target?.closest("[data-panel]");
    if (!panel) return;
    select(panel);
    if (target.matches("details")) target.open = true;
    target.scrollIntoView();
  }

  if (container) {
    container.querySelector(".tabs").addEventListener("click", (event) => {
      const tab = event.target.closest("a");
      if (!tab || event.ctrlKey || event.metaKey) return;
      event.preventDefault(); // do not scroll
      history.replaceState(null, "", tab.hash);
      select(findTarget(tab.hash).closest("[data-panel]"));
    });
    addEventListener("hashchange", revealAnchor);
    select(container.querySelector("[data-panel]"));
    revealAnchor();
  }
}
