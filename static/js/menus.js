// Menus are <details> elements. An outside click or Escape closes them; Escape also restores focus.
{
  const getOpenMenus = () => document.querySelectorAll("details.menu[open]");
  document.addEventListener("click", (event) => {
    for (const menu of getOpenMenus()) if (!menu.contains(event.target)) menu.open = false;
  });
  document.addEventListener("keydown", (event) => {
    if (event.key !== "Escape") return;
    for (const menu of getOpenMenus()) {
      menu.open = false;
      menu.querySelector("summary").focus();
    }
  });
}
