// <form data-keep data-keep-url="…">: autosaves a draft to the server. Unsent changes stay in localStorage; they are sent
// when the browser is back online, or offered for restoring on the next page load.
{
  const form = document.querySelector("form[data-keep]");
  const storageKey = `typed:${location.pathname}`;
  const getEntries = () => [...new FormData(form)].filter(([field, value]) => field !== "csrfmiddlewaretoken" && typeof value === "string");
  // Ignore draft metadata when comparing: it is not content, and it changes on save.
  const serializeContent = (entries) => JSON.stringify(entries.filter(([field]) => !["digest", "number", "edits", "comment", "form_organisation"].includes(field)).map(([field, value]) => [field, value.replaceAll("\r\n", "\n").trim()]));
  const getCsrfToken = () => form.querySelector("[name=csrfmiddlewaretoken]").value;
  const withStorage = (callback) => {
    try {
      return callback(localStorage);
    } catch { // storage can fail (private window, full disk); unsaved-guard.js still warns before leaving
      return null;
    }
  };

  async function saveDraft(entries) {
    const body = new URLSearchParams([...entries, ["csrfmiddlewaretoken", getCsrfToken()], ["operation", "autosave"]]);
    const response = await fetch(form.dataset.keepUrl, { method: "POST", body, headers: { "X-CSRFToken": getCsrfToken() } });
    if (response.ok && !response.redirected) withStorage((storage) => storage.removeItem(storageKey));
    return response.ok && !response.redirected;
  }

  function offerRestore(localDraft) {
    const banner = Object.assign(document.createElement("div"), { className: "banner" });
    banner.classList.add("banner-warning");
    const message = document.createElement("p");
    message.textContent = `This browser has unsaved changes from ${new Date(localDraft.at).toLocaleString()}. `;
    const restoreButton = Object.assign(document.createElement("button"), { type: "button", className: "button", textContent: "Restore changes" });
    const discardButton = Object.assign(document.createElement("button"), { type: "button", className: "button button-ghost", textContent: "Discard changes" });
    restoreButton.addEventListener("click", async () => (await saveDraft(localDraft.entries)) && location.reload());
    discardButton.addEventListener("click", () => (withStorage((storage) => storage.removeItem(storageKey)), banner.remove()));
    banner.append(message, restoreButton, discardButton);
    form.before(banner);
  }

  if (form) {
    const localDraft = JSON.parse(withStorage((storage) => storage.getItem(storageKey)) ?? "null");
    if (localDraft && serializeContent(localDraft.entries) === serializeContent(getEntries())) withStorage((storage) => storage.removeItem(storageKey)); // already saved
    else if (localDraft) offerRestore(localDraft);
    // Stored on every keystroke and removed once saved, so either the browser or the server always has the text.
    form.addEventListener("input", () => withStorage((storage) => storage.setItem(storageKey, JSON.stringify({ at: Date.now(), entries: getEntries() }))));
    document.addEventListener("htmx:after:request", (event) => {
      if (form.contains(event.target) && event.detail.ctx.response?.status < 400) withStorage((storage) => storage.removeItem(storageKey));
    });
    // A debounced autosave that follows Save would mark the saved text as unsaved.
    let isSubmitted = false;
    form.addEventListener("submit", () => (isSubmitted = true));
    form.addEventListener("input", () => (isSubmitted = false));
    form.addEventListener("htmx:before:request", (event) => {
      if (isSubmitted) event.preventDefault();
    });
    addEventListener("online", () => {
      const pendingDraft = JSON.parse(withStorage((storage) => storage.getItem(storageKey)) ?? "null");
      if (pendingDraft) saveDraft(pendingDraft.entries).catch(() => {}); // the draft stays in localStorage for the next retry
    });
  }
}
