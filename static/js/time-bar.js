// <time-bar since limit> fills up; <time-bar since until> empties. Animates the server-rendered bar between live updates.
customElements.define("time-bar", class extends portal.Ticking {
  render() {
    const since = Date.parse(this.getAttribute("since"));
    if (isNaN(since)) return;
    const until = this.end;
    const fraction = isNaN(until)
      ? (portal.now() - since) / 1000 / Number(this.getAttribute("limit"))
      : (until - portal.now()) / (until - since);
    this.querySelector(".fill")?.setAttribute("width", `${Math.min(100, Math.max(0, fraction * 100)).toFixed(2)}%`);
  }
});
