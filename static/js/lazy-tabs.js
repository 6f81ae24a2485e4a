// [data-lazy-tabs]: a link with data-tab shows the [data-panel] of that name without a reload. Without JavaScript, the server does.
{
  const container = document.querySelector("[data-lazy-tabs]");
  const tabs = [...(container?.querySelectorAll("[data-tab]") ?? [])];

  function select(selectedTab) {
    for (const tab of tabs) tab.ariaCurrent = tab === selectedTab ? "true" : null;
    for (const panel of container.querySelectorAll("[data-panel]")) panel.hidden = panel.dataset.panel !== selectedTab.dataset.tab;
    container.dispatchEvent(new Event("portal:revealed", { bubbles: true }));
  }

  for (const tab of tabs) {
    tab.addEventListener("click", (event) => {
      if (event.ctrlKey || event.metaKey) return;
      event.preventDefault();
      history.replaceState(null, "", tab.search);
      select(tab);
    });
    // An anchor such as #item-7 is in the tab that lists "item" in data-anchors.
    const containsAnchor = tab.dataset.anchors?.split(" ").some((prefix) => location.hash.startsWith(`#${prefix}-`));
    if (containsAnchor && !tab.hasAttribute("aria-current")) location.replace(tab.search + location.hash);
  }
}
