// <form id="editor" data-autosave="scope">: saves as the user types. See apps/core/editing/forms.py for the other side.
// Input stays in localStorage until the server has it, and any page with the same scope offers to restore it.
// A request that got no answer is repeated unchanged before newer input is sent, because it may have been applied.
// With data-explicit-save, only submitting the form sends its input. The value is "unsaved" if the form is bound.
{
  const DEBOUNCE_MS = 500;
  const RETRY_MS = 5000;
  const form = document.querySelector("form[data-autosave]");
  const isExplicit = form?.matches("[data-explicit-save]");
  const stateRegion = document.getElementById("save-state");
  const storagePrefix = `autosave:${form?.dataset.autosave}:`;
  const storageKey = storagePrefix + Math.random(); // one entry per page load
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
  const getEntries = () => [...new FormData(form)].filter(([name]) => name !== "csrfmiddlewaretoken");
  const withToken = (entries) => [...entries, ["csrfmiddlewaretoken", form.elements.csrfmiddlewaretoken.value]];
  const { withStorage } = portal;
  const readStored = (key) => withStorage(() => JSON.parse(localStorage.getItem(key)));
  const removeStored = (key) => withStorage(() => localStorage.removeItem(key));
  const clearSubmitted = () => withStorage(() => sessionStorage.removeItem("autosave:submitted"));
  let isDirty = form?.dataset.explicitSave === "unsaved"; // there is input that was not sent yet
  let isRefused = false; // the server found errors or conflicts in the last input
  let unanswered = null; // the entries of the request that is in flight or failed
  let queue = Promise.resolve();
  let timer;
  let isLeaving = false;
  let isStored = true; // false if the last write to localStorage failed

  const isUnsaved = () => isDirty || isRefused || unanswered;
  const showState = (...content) => stateRegion.replaceChildren(...content);
  const showProblem = (text, ...more) => showState(create("span", { className: "text-danger", textContent: text }), ...more);
  const describeUnsaved = () => `Not saved. ${isStored ? "Your text is kept in this browser." : "This browser cannot keep your text, so copy it before you leave."}`;

  function store() {
    if (isUnsaved()) {
      const json = JSON.stringify({ at: Date.now(), url: form.getAttribute("action"), isExplicit, unanswered, entries: getEntries() });
      isStored = withStorage(() => localStorage.setItem(storageKey, json)) !== null;
    } else removeStored(storageKey);
    history.scrollRestoration = isUnsaved() ? "manual" : "auto"; // a reload must not scroll past the offer to restore
    const state = isUnsaved() ? describeUnsaved() : "";
    if (isExplicit && stateRegion.textContent !== state) showState(state);
  }

  // Returns the new base, or none if the input was refused, and the problems to show. Throws without a usable answer.
  async function post(url, entries) {
    const body = new URLSearchParams(withToken([...entries, ["operation", "autosave"]]));
    const response = await fetch(url, { method: "POST", body, headers: { "X-Requested-With": "fetch" }, redirect: "manual", signal: AbortSignal.timeout(30000) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const problems = page.getElementById("save-problems");
    if (!problems) throw Object.assign(new Error("Not saved"), { response });
    const base = page.querySelector("[name=base]");
    return { base: base?.value, pageUrl: base?.dataset.url, problems };
  }

  // The summary of the errors sticks to the bottom of the window, where it can cover the field that it is about.
  function uncoverInvalidField() {
    const summary = document.getElementById("save-problems")?.getBoundingClientRect();
    const field = [...form.querySelectorAll("[aria-invalid]")].find((invalid) => {
      const { top, bottom, height } = invalid.getBoundingClientRect();
      return summary && bottom > summary.top && top < summary.bottom && height < summary.top;
    });
    if (!field) return;
    field.style.scrollMarginBottom = `${innerHeight - summary.top}px`;
    field.scrollIntoView({ block: "nearest" });
  }

  async function sendInput() {
    while (unanswered || isDirty) {
      if (!unanswered) [unanswered, isDirty] = [getEntries(), false];
      store();
      const { base, pageUrl, problems } = await post(form.getAttribute("action"), unanswered);
      [unanswered, isRefused] = [null, base === undefined];
      if (!isRefused) {
        for (const input of document.getElementsByName("base")) input.value = base;
        history.replaceState(null, "", pageUrl);
      }
      store();
      const shown = document.getElementById("save-problems");
      const hasChanged = !shown.isEqualNode(problems);
      if (hasChanged) shown.replaceWith(problems);
      for (const field of form.querySelectorAll("[aria-invalid]")) field.removeAttribute("aria-invalid");
      for (const error of form.querySelectorAll(".field-error")) error.remove();
      for (const link of problems.querySelectorAll("a[href^='#']")) document.getElementById(link.hash.slice(1))?.setAttribute("aria-invalid", "true");
      if (hasChanged) uncoverInvalidField();
      if (isRefused) showState(create("a", { className: "text-danger", href: "#save-problems", textContent: "Not saved" }));
      else showState(isDirty ? "Saving…" : "Saved");
      form.dispatchEvent(new Event(isRefused ? "autosave:refused" : "autosave:saved", { bubbles: true }));
    }
  }

  function showFailure({ response }) {
    if (response && portal.signIn.handleResponse(response, false)) return showProblem(`${describeUnsaved()} `, portal.signIn.createLink());
    if (response && response.status < 500 && response.status !== 429) { // refused outright, so newer input may go first
      [unanswered, isRefused] = [null, true];
      return showProblem(`Not saved. The server returned ${response.status}.`);
    }
    showProblem(`${describeUnsaved()} Retrying…`);
    timer = setTimeout(save, RETRY_MS);
  }

  function save() {
    clearTimeout(timer);
    return (queue = queue.then(sendInput).catch(showFailure));
  }

  // Submits stored input as a normal form, so that the next page shows any errors or conflicts with the input in place.
  async function restore(key, { url, unanswered: earlier, entries }) {
    const { base } = earlier ? await post(url, earlier) : {};
    const replay = create("form", { method: "post", action: url, hidden: true });
    for (const [name, value] of withToken(entries)) replay.append(create("input", { type: "hidden", name, value: name === "base" ? base ?? value : value }));
    if (isExplicit) replay.append(create("input", { type: "hidden", name: "operation", value: "restore" }));
    document.body.append(replay);
    markSubmitted(key);
    HTMLFormElement.prototype.submit.call(replay);
  }

  // The next editor page either confirms the submitted input or shows it again, so it may then drop the stored copy.
  function markSubmitted(key) {
    isLeaving = true;
    withStorage(() => sessionStorage.setItem("autosave:submitted", key));
  }

  function offerRestore(key, stored) {
    const banner = create("div", { className: "banner banner-warning" });
    const addButton = (textContent, onclick) => banner.append(create("button", { type: "button", className: "button button-small", textContent, onclick }));
    banner.append(create("p", { textContent: `This browser has changes from ${portal.wording(new Date(stored.at), "time")} that were not saved.` }));
    addButton("Restore changes", () => restore(key, stored).catch(showFailure));
    addButton("Discard changes", () => (removeStored(key), banner.remove()));
    if (form.closest("dialog")) document.querySelector(".messages").append(banner);
    else form.before(banner);
    banner.scrollIntoView({ block: "center" });
  }

  // Only the answer to the submission proves that it arrived: not a reload, a typed URL or the page after a sign-in.
  const submittedKey = withStorage(() => sessionStorage.getItem("autosave:submitted"));
  if (submittedKey) {
    const { type, responseStatus = 200 } = performance.getEntriesByType("navigation")[0] ?? {};
    const hasError = document.querySelector("[data-error-message]"); // a refusal returns to the form without the input
    const isAnswer = !hasError && type === "navigate" && document.referrer && [200, 409, 422].includes(responseStatus) && document.querySelector(".shell");
    // An explicit save has no other copy, so the page must confirm the save or show the input again.
    const isConfirmed = document.querySelector("[data-saved]") || (isAnswer && isDirty && submittedKey.startsWith(storagePrefix));
    if (readStored(submittedKey)?.isExplicit ? isConfirmed : isAnswer) removeStored(submittedKey);
    clearSubmitted();
  }

  if (form) {
    form.querySelector("input[autofocus]")?.select(); // a default name, ready to be typed over
    for (const key of withStorage(() => Object.keys(localStorage)) ?? []) {
      const stored = key.startsWith(storagePrefix) && readStored(key);
      if (!stored?.at) continue;
      if (isExplicit && JSON.stringify(stored.entries) === JSON.stringify(getEntries())) removeStored(key); // already shown
      else offerRestore(key, stored);
    }
    isRefused = Boolean(document.querySelector("#save-problems [role=alert]"));
    if (isRefused) uncoverInvalidField();
    store();
    if (!isRefused && !isExplicit) showState("Saves as you type");

    form.addEventListener("input", ({ target }) => {
      if (target.type === "search") return;
      [isDirty, isLeaving] = [true, false];
      clearSubmitted();
      store();
      if (isExplicit) return;
      if (!unanswered) showState("Saving…");
      clearTimeout(timer);
      timer = setTimeout(save, DEBOUNCE_MS);
    });
    form.addEventListener("portal:not-submitted", () => ((isLeaving = false), clearSubmitted()));
    addEventListener("pageshow", ({ persisted }) => persisted && location.reload()); // its base would be out of date
    addEventListener("beforeunload", (event) => isUnsaved() && !isLeaving && event.preventDefault());
  }

  if (isExplicit) {
    form.addEventListener("submit", () => (store(), markSubmitted(storageKey)));
    addEventListener("beforeunload", store); // another tab may have discarded the stored copy
    form.addEventListener("change", () => form.dispatchEvent(new Event("input"))); // a picker fires only "change"
    form.querySelector("[command=close]")?.addEventListener("click", () => {
      form.reset();
      isDirty = false;
      store();
    });
  } else if (form) {
    document.querySelector("[data-save]").hidden = true;
    addEventListener("online", save);
    document.addEventListener("portal:signed-in", () => unanswered && (timer = setTimeout(save, DEBOUNCE_MS)));

    // Links and forms wait for pending input, so that the next page shows it.
    document.addEventListener("click", async (event) => {
      const link = event.target.closest("a[href]:not([href^='#'], [target], [download])");
      if (!link || event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey) return;
      if (!isDirty && !unanswered) return;
      event.preventDefault();
      await save();
      location.assign(link.href);
    });
    document.addEventListener("submit", async (event) => {
      const { target, submitter } = event;
      if (submitter?.matches("[data-save]")) return event.preventDefault(), save(); // Enter in a field
      if (!isDirty && !unanswered) return target === form && markSubmitted(storageKey);
      event.preventDefault();
      await save();
      if (!isDirty && !unanswered) target.requestSubmit(submitter?.isConnected ? submitter : undefined);
    }, { capture: true });
  }
}
