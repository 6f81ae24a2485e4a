// <theme-switch>: three buttons; the choice is saved in localStorage. An empty value follows the system theme.
customElements.define("theme-switch", class extends HTMLElement {
  connectedCallback() {
    this.hidden = false;
    this.addEventListener("click", (event) => {
      const button = event.target.closest("button");
      if (button) this.setTheme(button.value);
    });
    this.updateButtons(document.documentElement.dataset.theme || "");
  }

  setTheme(theme) {
    if (theme) {
      portal.withStorage(() => localStorage.setItem("theme", theme));
      document.documentElement.dataset.theme = theme;
    } else {
      portal.withStorage(() => localStorage.removeItem("theme"));
      delete document.documentElement.dataset.theme;
    }
    this.updateButtons(theme);
  }

  updateButtons(theme) {
    for (const button of this.querySelectorAll("button")) button.setAttribute("aria-pressed", button.value === theme);
  }
});
