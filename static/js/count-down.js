// <count-down until then data-style="clock|duration">: time remaining. At zero it counts down to `then`, or sets data-over.
customElements.define("count-down", class extends portal.Ticking {
  static observedAttributes = ["until"];

  render() {
    const remainingSeconds = (this.end - portal.now()) / 1000;
    this.say(this.dataset.style === "duration" ? portal.duration(remainingSeconds) : portal.clock(remainingSeconds));
    this.toggleAttribute("data-over", remainingSeconds <= 0);
  }
});
