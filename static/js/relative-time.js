// <relative-time datetime data-style>: a timestamp in the viewer's time zone. Styles that show an age update every second.
customElements.define("relative-time", class extends portal.Ticking {
  static observedAttributes = ["datetime", "data-style"];

  get ticks() {
    return ["age", "both", "old"].includes(this.dataset.style);
  }

  render() {
    const date = new Date(this.getAttribute("datetime"));
    if (!isNaN(date)) this.say(portal.wording(date, this.dataset.style || "time", this.namesZone === true));
  }
});
