// Menus are <details> elements. An outside click or Escape closes them; Escape also restores focus.
{
  // On a phone, the section's current tab may be beyond the edge of the screen.
  const currentTab = document.querySelector(".page-tabs [aria-current]");
  if (currentTab) currentTab.parentElement.scrollLeft = currentTab.offsetLeft + (currentTab.offsetWidth - innerWidth) / 2;

  const getOpenMenus = () => document.querySelectorAll("details.dropdown[open]");
  document.addEventListener("click", (event) => {
    for (const menu of getOpenMenus()) if (!event.composedPath().includes(menu)) menu.open = false;
  });
  // Choosing an action closes its menu, because the action may not load another page.
  document.addEventListener("click", ({ target }) => {
    const menu = target.closest?.("a.menu-item, button.menu-item[form]")?.closest("details.dropdown");
    if (!menu) return;
    if (menu.contains(document.activeElement)) menu.querySelector("summary").focus();
    menu.open = false;
  });
  // Arrow keys also fire "click" on a radio button, but without a click count.
  document.addEventListener("click", ({ target, detail: clickCount }) => {
    if (clickCount) target.closest("[data-close-on-select] .menu-item")?.closest("details").removeAttribute("open");
  });
  // Not every browser opens a <details> element when a link points to its content.
  const openLinkedMenu = () => document.getElementById(location.hash.slice(1))?.closest("details.dropdown")?.setAttribute("open", "");
  addEventListener("hashchange", openLinkedMenu);
  openLinkedMenu();
  document.addEventListener("keydown", (event) => {
    if (event.key !== "Escape") return;
    for (const menu of getOpenMenus()) {
      menu.open = false;
      menu.querySelector("summary").focus();
    }
  });
}
