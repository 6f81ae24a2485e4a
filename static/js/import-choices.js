// The import page: sends each choice immediately, in the order in which they were made, and morphs the page with the response.
// A rejected choice's reason is shown in the [data-choice] element around its control.
{
  const page = document.getElementById("import");
  let queue = Promise.resolve(), pendingCount = 0, rejection = null;

  function enqueue(control, method, url, values = {}) {
    const scopeId = control.closest("[data-choice]")?.id;
    if (!pendingCount++) rejection = null;
    control.ariaBusy = "true";
    queue = queue.then(() => send(scopeId, method, url, values)).finally(() => {
      control.ariaBusy = null;
      if (!--pendingCount) settle(scopeId);
    });
  }

  async function send(scopeId, method, url, values) {
    const source = method === "POST" ? document.getElementById("choices") : undefined; // supplies the CSRF token
    await htmx.ajax(method, url, { source, target: page, swap: "outerMorph", values });
    const reason = document.getElementById("choice-error");
    if (reason) rejection = { reason, scopeId };
    reason?.remove(); // the next response must not discard it
  }

  function settle(scopeId) {
    for (const form of page.querySelectorAll("form:has(select)")) form.reset(); // show what the server stored
    if (rejection) (document.getElementById(rejection.scopeId) ?? page.querySelector(".content")).append(rejection.reason);
    if (document.activeElement === document.body || !document.activeElement.checkVisibility()) restoreFocus(scopeId);
    const failure = rejection?.reason ?? document.querySelector(".messages > [role=alert]:not([hidden])");
    failure?.scrollIntoView({ block: "nearest" });
  }

  // The control is gone: focus the one that took its place.
  function restoreFocus(scopeId) {
    const controls = document.getElementById(scopeId)?.querySelectorAll("button[name], .dropdown > summary, [data-update], a.button") ?? [];
    const successor = [...controls].find((control) => control.checkVisibility());
    if (successor) successor.focus();
    else page.querySelector("[aria-current]").focus({ preventScroll: true });
  }

  if (page) {
    const list = page.querySelector("#drafts"), selected = list?.querySelector("[aria-current]");
    if (selected) list.scrollTop = selected.offsetTop - list.clientHeight / 2;
    page.addEventListener("submit", (event) => {
      event.preventDefault();
      const { target: form, submitter } = event;
      if (!submitter || submitter.ariaBusy) return;
      submitter.closest("details.dropdown")?.removeAttribute("open");
      enqueue(submitter, "POST", form.action, Object.fromEntries(new FormData(form, submitter)));
    });
    page.addEventListener("change", ({ target }) => {
      if (target.matches("select")) enqueue(target, "POST", target.form.action, { [target.name]: target.value });
    });
    // On a closed select, an arrow key would save every option that it passes.
    page.addEventListener("keydown", (event) => {
      if (!event.target.matches("select") || !event.key.startsWith("Arrow") || !event.target.showPicker) return;
      event.preventDefault();
      event.target.showPicker();
    });
    page.addEventListener("click", (event) => {
      const link = event.target.closest("a:not([href^='#'])");
      if (!link || event.ctrlKey || event.metaKey || !(pendingCount || link.matches("[data-update]"))) return;
      event.preventDefault();
      if (link.matches("[data-update]")) enqueue(link, "GET", link.pathname + link.search);
      else queue.then(() => rejection || location.assign(link.href));
    });
    addEventListener("beforeunload", (event) => pendingCount && event.preventDefault());
    htmx.registerExtension("import-choices", {
      htmx_before_morph_attr: (element, { attrName, newValue }) => !(attrName === "open" && newValue === null && page.contains(element)),
    });
  }
}
