// A single one-second timer shared by all time-dependent elements.
setInterval(() => document.dispatchEvent(new Event("portal:tick")), 1000);

// Base class for time-dependent elements. Renders on connect, on attribute change, and every second if `ticks` is true.
portal.Ticking = class extends HTMLElement {
  get ticks() {
    return true;
  }

  // The deadline: `until`, or `then` (if set) once `until` has passed.
  get end() {
    const [until, then] = ["until", "then"].map((name) => Date.parse(this.getAttribute(name)));
    return until <= portal.now() && then > until ? then : until;
  }

  connectedCallback() {
    this.tick = () => this.render();
    if (this.ticks) document.addEventListener("portal:tick", this.tick);
    this.render();
  }

  disconnectedCallback() {
    document.removeEventListener("portal:tick", this.tick);
  }

  attributeChangedCallback() {
    if (this.isConnected) this.render();
  }

  say(text) {
    if (this.textContent !== text) this.textContent = text;
  }
};
