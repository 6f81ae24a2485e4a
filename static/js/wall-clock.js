// <wall-clock>: the current time in the viewer's time zone, with the zone name.
customElements.define("wall-clock", class extends portal.Ticking {
  render() {
    const now = portal.now();
    this.say(`${portal.wording(now, "seconds")} ${portal.zoneName(now)}`);
  }
});
