// <copy-button text="3f9a…" label="Copy plan hash">: copies `text` to the clipboard. Renders nothing without JavaScript.
// With `show-label`, it is a primary button that displays its label.
customElements.define("copy-button", class extends HTMLElement {
  connectedCallback() {
    if (this.firstElementChild) return;
    const spriteUrl = document.querySelector("svg.icon use")?.getAttribute("href").split("#")[0];
    const button = document.createElement("button");
    button.type = "button";
    button.className = "button button-small button-ghost";
    button.innerHTML = `<svg class="icon" width="16" height="16" aria-hidden="true"><use href="${spriteUrl}#copy"/></svg><span role="status"></span>`;
    button.setAttribute("aria-label", this.getAttribute("label") || "Copy");
    if (this.hasAttribute("show-label")) {
      button.className = "button button-primary";
      button.querySelector("span").textContent = this.getAttribute("label");
    }
    button.addEventListener("click", async () => {
      if (!navigator.clipboard) return void (button.querySelector("span").textContent = "Copying requires HTTPS");
      button.querySelector("span").textContent = await navigator.clipboard.writeText(this.getAttribute("text")).then(() => "Copied", () => "The browser blocked copying");
    });
    this.append(button);
  }
});
