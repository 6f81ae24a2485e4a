// Live updates: one server-sent event stream per page, a watchdog that detects a silent connection, and a polling fallback.
//
// Markup    <div data-stream="/rollbacks/1/stream/" data-cursor="812" data-poll="/rollbacks/1/progress/"></div>   (one per page, outside
//           every fragment; data-poll is optional but without it there is no fallback)
// Request   GET <data-stream>?after=<cursor>, Accept: text/event-stream; a reconnect adds Last-Event-ID. The server uses the larger.
// Response  200 text/event-stream, never a redirect. 401, 403, 404 and 410 are terminal; any other failure is retried.
//           `id: <number>` + `data: <html>` without `event:` is a frame. It contains only partials, any number of them:
//           <hx-partial hx-target="#progress" hx-swap="outerMorph"><div id="progress">…</div></hx-partial>
//           The first frame after every (re)connect is a full snapshot; only then is the page live again. Later frames
//           contain only the fragments that changed.
//           Rows may be appended (hx-swap="afterbegin" or "beforeend", target the list) if each row has an id: duplicates are dropped.
//           Heartbeat: `event: hb` + `data: {}` without id every 4 s. `retry: <ms>` applies only in a block that has data or event.
// Poll      GET <data-poll> returns 200 text/html with the same partials. Used every 5 s after three failures, every 15 s in a
//           hidden tab (htmx closes the stream there), and once when the tab becomes visible.
// Events    Dispatches "portal:live" on document with {state: live | reconnecting | stale, heardAt, never}, for live-indicator.js.
//           Dispatches "portal:changed" on body after each frame or poll, for content that depends on the viewer.
{
  const SILENCE_TIMEOUT_MS = 6000, STALE_AFTER_MS = 9000, POLL_INTERVAL_MS = 5000,
    HIDDEN_POLL_INTERVAL_MS = 15000, HIDDEN_STALE_AFTER_MS = 75000, MAX_ATTEMPTS = 3;
  const TERMINAL_STATUSES = [401, 403, 404, 410];

  class LiveStream {
    heardAt = Date.now(); // time of the last message; the page load counts as one
    openedAt = Date.now();
    polledAt = 0;
    failures = 0; // consecutive connection attempts without a message
    connected = false; // this connection has delivered a message
    fresh = true; // the DOM is up to date with this connection
    stale = false; // silent for too long; cleared only by a frame or a successful poll
    stopped = false; // the server returned a terminal status

    constructor(source) {
      this.source = source;
      const { organisation } = document.body.dataset; // this page's organisation, even if another tab has switched
      this.baseHeaders = organisation ? { "X-Organisation": organisation } : {};
      this.lastEventId = source.dataset.cursor || "";
      const on = (name, handler) => source.addEventListener(name, (event) => event.target === source && handler(event));
      on("htmx:sse:before:connection", (event) => this.handleConnecting(event));
      on("htmx:sse:after:connection", () => (this.openedAt = Date.now()));
      on("htmx:sse:before:message", (event) => this.handleMessage(event.detail.message));
      on("htmx:sse:error", (event) => TERMINAL_STATUSES.includes(event.detail.status) && this.stop());
      on("htmx:sse:close", () => this.scheduleReconnect());
      on("htmx:error", () => this.handleConnectFailure());
      on("htmx:after:request", (event) => this.handleConnectFailure(event.detail.ctx.response.status));
      document.addEventListener("visibilitychange", () => document.hidden || this.runWatchdog());
      document.addEventListener("portal:signed-in", () => ((this.stopped = false), this.scheduleReconnect()));
      source.setAttribute("hx-swap", "none");
      source.setAttribute("hx-trigger", "portal:never"); // htmx may initialise before or after this script; only open() connects
      source.setAttribute("hx-sse:connect", source.dataset.stream);
      setInterval(() => this.runWatchdog(), 500);
      this.open();
    }

    buildUrl() {
      const { stream } = this.source.dataset;
      return `${stream}${stream.includes("?") ? "&" : "?"}after=${encodeURIComponent(this.lastEventId)}`;
    }

    handleConnecting(event) {
      this.connection = event.detail.connection;
      const isReconnect = this.connection.attempt > 0;
      if (isReconnect) {
        this.failures += 1;
        [this.connected, this.fresh] = [false, false];
      }
      if (this.stopped || (isReconnect && this.failures > MAX_ATTEMPTS)) event.preventDefault(); // scheduleReconnect() then retries more slowly
    }

    handleConnectFailure(status = 0) { // the initial request of a connection failed
      this.failures += 1;
      if (TERMINAL_STATUSES.includes(status)) this.stop();
      else this.scheduleReconnect();
    }

    scheduleReconnect() {
      if (this.stopped) return;
      clearTimeout(this.reconnectTimer);
      const backoffMs = this.failures > MAX_ATTEMPTS ? 4000 : 700 * 2 ** this.failures;
      const jitter = 0.8 + 0.4 * Math.random();
      this.reconnectTimer = setTimeout(() => this.open(), backoffMs * jitter);
    }

    open() {
      if (this.source._htmx?.sse || document.hidden) return document.hidden ? this.scheduleReconnect() : undefined;
      const headers = this.lastEventId ? { ...this.baseHeaders, "Last-Event-ID": this.lastEventId } : this.baseHeaders;
      if (this.failures) [this.connected, this.fresh] = [false, false];
      htmx.ajax("GET", this.buildUrl(), { source: this.source, swap: "none", timeout: 3000, headers });
    }

    handleMessage(message) {
      this.heardAt = Date.now();
      this.connected = true;
      this.failures = 0;
      if (message.id) this.lastEventId = message.id;
      if (!message.event) {
        [this.fresh, this.stale] = [true, false];
        document.body.dispatchEvent(new Event("portal:changed"));
      }
      this.dispatchState();
    }

    disconnect() {
      this.connection?.reader?.cancel().catch(() => {}); // rejects if the stream has already failed, which also reconnects
    }

    stop() {
      this.stopped = this.stale = true;
      this.dispatchState();
    }

    async poll() {
      this.polledAt = Date.now();
      const response = await fetch(this.source.dataset.poll, { headers: { ...this.baseHeaders, "HX-Request": "true" }, signal: AbortSignal.timeout(4000) });
      if (TERMINAL_STATUSES.includes(response.status)) return this.stop();
      const text = await response.text();
      if (!response.ok || !text.includes("<hx-partial")) return; // e.g. a redirect to the sign-in page
      if (this.connection?.reader && this.connected && this.fresh && !this.stale) return; // the stream is newer than this response
      await htmx.swap({ sourceElement: this.source, target: this.source, text, swap: "none" });
      this.disconnect(); // force a reconnect: a resumed stream would send only changes since its last frame
      document.body.dispatchEvent(new Event("portal:changed"));
      this.heardAt = this.pollSucceededAt = Date.now();
      this.stale = false;
      this.dispatchState();
    }

    runWatchdog() {
      const now = Date.now(), { reader } = this.connection ?? {};
      if (now - this.heardAt >= (document.hidden ? HIDDEN_STALE_AFTER_MS : STALE_AFTER_MS)) this.stale = true;
      if (!document.hidden && reader && now - Math.max(this.heardAt, this.openedAt) > SILENCE_TIMEOUT_MS) this.disconnect();
      const needsPolling = this.failures >= MAX_ATTEMPTS || this.stale;
      const pollInterval = document.hidden ? HIDDEN_POLL_INTERVAL_MS : needsPolling ? POLL_INTERVAL_MS : Infinity;
      if (this.source.dataset.poll && !this.stopped && now - this.polledAt >= pollInterval) this.poll().catch(() => this.dispatchState());
      this.dispatchState();
    }

    getState() {
      if (this.stale) return "stale";
      const silenceMs = Date.now() - this.heardAt;
      if (this.connected && this.fresh && silenceMs < SILENCE_TIMEOUT_MS) return "live";
      return Date.now() - (this.pollSucceededAt ?? 0) < SILENCE_TIMEOUT_MS ? "live" : "reconnecting";
    }

    dispatchState() {
      const { heardAt, connected } = this;
      document.dispatchEvent(new CustomEvent("portal:live", { detail: { state: this.getState(), heardAt, never: !connected && !this.failures } }));
    }
  }

  const source = document.querySelector("[data-stream]");
  if (source) portal.stream = new LiveStream(source);
}
