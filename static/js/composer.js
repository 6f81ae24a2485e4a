// <form data-composer>: stores the draft in sessionStorage, refreshes the preview, and opens on #note and #update.
if (document.querySelector("[data-composer]")) {
  const FIELDS = [
    "text", "instructions", "data_loss_notice", "subject", "phase", "channel", "next_update_minutes", "template_text",
  ];
  const getForm = () => document.querySelector("[data-composer]"); // replaced whenever the server redisplays it
  const find = (selector) => getForm().querySelector(selector), field = (name) => getForm().elements[name];
  const storageKey = `composer:${getForm().dataset.composer}`;
  const hasTypedText = () =>
    ["instructions", "data_loss_notice"].some((name) => field(name).value.trim() !== "") ||
    !["", getForm().dataset.defaultText].includes(field("text").value.trim());
  const getAudiences = () => new FormData(getForm()).getAll("audience");
  const setAudiences = (values) => field("audience").forEach((box) => (box.checked = values.includes(box.value)));
  const isComposerUrl = (url) => url.pathname === location.pathname && ["#note", "#update"].includes(url.hash);
  const refreshPreview = () => find("#composer-preview")?.dispatchEvent(new Event("portal:refresh"));
  let previewTimer, syncedForm;

  function sync() {
    syncedForm = getForm();
    find("[value=stakeholder]").checked ||= find("[value=public]").checked; // they receive public updates too
    if (!hasTypedText() && field("template_text").value) { // the template was deleted
      for (const name of ["subject", "channel", "template_text"]) field(name).value = "";
    }
    const audience = getAudiences(), values = Object.fromEntries(FIELDS.map((name) => [name, field(name).value]));
    const draft = hasTypedText() ? { ...values, audience } : null;
    portal.withStorage(() => sessionStorage.setItem(storageKey, JSON.stringify(draft)));
    field("files").disabled = audience.length > 0;
    clearTimeout(previewTimer);
    if (audience.length) previewTimer = setTimeout(refreshPreview, 300);
  }
  function suggestText() {
    if (!hasTypedText()) field("text").value = getAudiences().length ? getForm().dataset.defaultText : "";
  }
  function open({ hash, searchParams }, template) {
    const audiences = searchParams.has("audience") ? searchParams.getAll("audience") : ["stakeholder"];
    if (!hasTypedText()) setAudiences(hash === "#note" ? [] : audiences); // a link never widens typed text's audience
    suggestText();
    sync();
    field("text").focus({ preventScroll: true });
    field("text").scrollIntoView({ block: "center" });
    if (template) Object.assign(find("[data-insert-template]"), { value: template }).click();
  }
  function discard() {
    field("text").value = field("instructions").value = field("data_loss_notice").value = "";
    sync();
  }

  document.addEventListener("click", (event) => {
    if (event.target === field("text")) getForm().dataset.open = "";
    const link = event.ctrlKey || event.metaKey ? null : event.target.closest?.("a[href]");
    if (link?.matches("[data-composer] [data-discard]")) discard();
    if (!link || !isComposerUrl(link)) return;
    event.preventDefault();
    open(new URL(link.href), new URLSearchParams(link.search).get("template"));
  });
  document.addEventListener("input", ({ target }) => {
    if (target.form !== getForm()) return;
    getForm().dataset.open = "";
    if (target === find("[value=stakeholder]")) find("[value=public]").checked &&= target.checked;
    if (target.name === "audience") suggestText();
    sync();
  });
  document.addEventListener("submit", ({ target }) => { // the Resolve form takes over the draft, with any later edits
    if (target.id !== "resolve-instead" || !target.elements.text) return;
    for (const input of target.elements) if (FIELDS.includes(input.name)) input.value = field(input.name).value;
    discard();
  });
  document.addEventListener("portal:composer-saved", discard);
  document.addEventListener("htmx:finally:request", ({ detail: { ctx } }) => {
    if (getForm() !== syncedForm) {
      sync();
      find("[role=alert]")?.scrollIntoView({ block: "center" }); // replacing the form can move the page
    }
    const count = find("[data-recipient-count]")?.textContent ?? "", counter = find("#composer-recipients");
    if (counter.textContent !== count) counter.textContent = count;
    // Errors from outside the view, such as a timeout, are shown at the top of the page.
    const hasFailed = ctx.sourceElement === getForm() && !(ctx.response?.status < 400);
    if (hasFailed) document.querySelector(".messages").scrollIntoView({ block: "nearest" });
  });

  const url = new URL(location), template = url.searchParams.get("template");
  const draft = portal.withStorage(() => JSON.parse(sessionStorage.getItem(storageKey)));
  if (draft && (template || !hasTypedText())) {
    for (const name of FIELDS) field(name).value = draft[name] ?? "";
    const interval = field("next_update_minutes"), minutes = draft.next_update_minutes;
    if (interval.selectedIndex < 0 && minutes) interval.add(new Option(`In ${minutes} minutes`, minutes, true, true));
    setAudiences(draft.audience);
    find("[data-options]").open = Boolean(draft.subject || draft.phase || draft.channel);
  }
  if (template) history.replaceState(null, "", url.pathname + url.hash); // a reload must not insert it again
  addEventListener("load", () => (isComposerUrl(url) ? open(url, draft && template) : sync()));
}
