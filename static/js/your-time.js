// <your-time from until data-words>: the time range in the browser's time zone, if the page uses a different one.
customElements.define("your-time", class extends portal.Ticking {
  render() {
    this.say((this.cachedText ??= this.formatLocalRange())); // restores the text after a live update
  }

  formatLocalRange() {
    const [from, until] = ["from", "until"].map((name) => new Date(this.getAttribute(name)));
    const formatOptions = { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", hourCycle: "h23" };
    const browserFormat = new Intl.DateTimeFormat("en-GB", formatOptions);
    const pageFormat = new Intl.DateTimeFormat("en-GB", { ...formatOptions, timeZone: document.documentElement.dataset.zone });
    if (isNaN(from) || isNaN(until) || browserFormat.format(from) === pageFormat.format(from)) return "";
    return `${this.dataset.words} ${browserFormat.formatRange(from, until)}`;
  }
});
