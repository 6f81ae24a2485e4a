// <elapsed-time since>: the time elapsed since a timestamp.
customElements.define("elapsed-time", class extends portal.Ticking {
  static observedAttributes = ["since"];

  render() {
    this.say(portal.duration((portal.now() - Date.parse(this.getAttribute("since"))) / 1000));
  }
});
