// <log-tail> wraps a log: auto-scrolls to new lines while the user is at the bottom, and stops when they scroll up.
customElements.define("log-tail", class extends HTMLElement {
  connectedCallback() {
    this.log = this.querySelector(".log");
    this.autoScroll = true;
    this.log?.addEventListener("scroll", () => {
      this.autoScroll = this.log.scrollHeight - this.log.scrollTop - this.log.clientHeight < 24;
    }, { passive: true });
    this.observer = new MutationObserver(() => this.scrollToEnd());
    this.observer.observe(this, { childList: true, subtree: true });
    this.scrollToEnd();
  }

  disconnectedCallback() {
    this.observer.disconnect();
  }

  scrollToEnd() {
    // Defer to the next paint: reading scrollHeight now would force a reflow for each log in the update.
    requestAnimationFrame(() => {
      if (this.autoScroll && this.log) this.log.scrollTop = this.log.scrollHeight;
    });
  }
});
