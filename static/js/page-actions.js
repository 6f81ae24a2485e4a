// Lists the current page's buttons and menu items for the command palette, so that it offers what the server rendered
// for this user. An action's `kind` says how the palette runs it:
//   "open"    a link or a dialog's button, which is clicked
//   "submit"  a button that makes a change at once, which is clicked after a confirmation
//   "form"    a button that needs input or its surroundings, such as an approval, whose form only gets the focus
{
  const CONTROLS = "main :is(a[href], button):is(.button, .menu-item):not(:disabled, [aria-busy=true])";
  const FIELDS = "input:not([type=hidden]), select, textarea";
  const getText = (element) => (element.innerText.trim() || element.textContent.trim()).replace(/\s+/g, " ");
  const getMenuButton = (control) => control.closest("details.dropdown")?.querySelector("summary");

  function getKind(control) {
    if (control.matches("a")) return control.closest("form") ? null : "open"; // in a form, a link discards the input
    if (control.getAttribute("command") === "show-modal") return "open";
    if (control.type !== "submit" || control.form?.getAttribute("method") !== "post") return null;
    const hasFields = [...control.form.elements].some((element) => element.matches(FIELDS));
    return hasFields || control.closest("[data-approve], [data-decision], tr, li") ? "form" : "submit";
  }

  function isShown(control) {
    const menuButton = getMenuButton(control);
    if (!menuButton) return control.checkVisibility();
    // A closed menu hides every item, so look for those that it would also hide when open.
    for (let element = control; element !== menuButton.parentElement; element = element.parentElement) {
      if (getComputedStyle(element).display === "none") return false;
    }
    return menuButton.matches(".button") && menuButton.checkVisibility() && getKind(control) !== "form";
  }

  function describe(control) {
    const menuButton = getMenuButton(control);
    const menuName = menuButton ? getText(menuButton) : ""; // its items may be bare names, such as "production"
    const label = [menuName, control.ariaLabel ?? getText(control)].filter(Boolean).join(": ");
    const target =
      control.href ??
      control.getAttribute("commandfor") ??
      `${control.form.getAttribute("action")} ${control.name}=${control.value}`;
    const isInHeader = Boolean(control.closest(".page-header .actions"));
    const isProminent = !menuButton && (isInHeader || control.matches(".button-primary"));
    return { control, label, target, kind: getKind(control), isInHeader, isProminent };
  }

  // Such as a panel's "Resolve incident" for the header's "Resolve".
  const isLongerNameFor = (action, other) =>
    action.target === other.target && action.label.startsWith(`${other.label} `);

  // Returns one action for each label, the most prominent first.
  window.portal.listPageActions = () => {
    if (document.querySelector("main dialog:modal")) return []; // the page behind it cannot be used
    const controls = [...document.querySelectorAll(CONTROLS)].filter((control) => getKind(control) && isShown(control));
    const actions = controls.map(describe);
    const getRank = ({ control, isProminent }) => Number(isProminent) + Number(control.matches(".button-primary"));
    return actions
      .filter((action) => {
        // A label that leads to several targets, such as each row's Edit, is ambiguous unless the header has it.
        const namesakes = actions.filter(({ label }) => label === action.label);
        return (
          action === namesakes[0] && (action.isInHeader || namesakes.every(({ target }) => target === action.target))
        );
      })
      .filter((action, _index, listed) => !listed.some((other) => isLongerNameFor(action, other)))
      .sort((first, second) => getRank(second) - getRank(first));
  };
}
