// Keyboard shortcuts: ? opens help, / focuses search, a focuses Approve (never clicks it), g plus a letter navigates.
// Disabled while the user is typing.
{
  let prefixPressedAt = 0;
  const isVisible = (element) => element.checkVisibility();
  const actions = {
    "?": () => document.getElementById("shortcuts")?.showModal(),
    a: () => [...document.querySelectorAll("[data-approve]")].find(isVisible)?.focus(),
    g: () => (prefixPressedAt = Date.now()),
  };
  const searchInput = document.querySelector("[type=search]");
  if (searchInput) actions["/"] = () => searchInput.select(); // otherwise leave "/" to the browser

  document.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented) return;
    if (event.target.closest?.("input, textarea, select, [contenteditable]") || document.querySelector("dialog[open]")) return;
    if (Date.now() - prefixPressedAt < 1500 && event.key.length === 1) {
      prefixPressedAt = 0;
      const navLink = document.querySelector(`#shortcuts [data-key="${CSS.escape(event.key)}"]`);
      if (navLink) return navLink.click();
    }
    if (actions[event.key]) {
      event.preventDefault();
      actions[event.key]();
    }
  });
}
