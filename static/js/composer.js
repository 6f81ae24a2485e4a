// <form data-composer>: keeps the draft in sessionStorage until it is saved, and follows links to #note and #update without a reload.
{
  const getForm = () => document.querySelector("[data-composer]"); // replaced whenever the server redisplays it
  const storageKey = `composer:${getForm()?.dataset.composer}`;
  const hasTypedText = (form) => !["", form.dataset.defaultText].includes(form.elements.text.value.trim());

  function saveDraft(form) {
    const { text, audience, subject } = form.elements;
    const draft = { text: text.value, audience: audience.value, subject: subject.value };
    if (hasTypedText(form)) portal.withStorage(() => sessionStorage.setItem(storageKey, JSON.stringify(draft)));
    else portal.withStorage(() => sessionStorage.removeItem(storageKey));
  }

  function applyAudience(form) {
    const isNote = form.elements.audience.value === "note";
    form.elements.files.disabled = !isNote;
    // The box for the selected audience is hidden, so it must not stay checked for a later, narrower choice.
    for (const box of form.elements.other_audiences) box.checked &&= box.value !== form.elements.audience.value;
    if (hasTypedText(form)) return;
    form.elements.text.value = isNote ? "" : form.dataset.defaultText;
    form.elements.subject.value = ""; // the subject of a discarded template may be meant for a narrower audience
    form.elements.announces_data_loss.value = "";
  }

  // A link never widens the audience of typed text; only the user's own choice in the form does.
  function open(form, url) {
    const { audience, text } = form.elements;
    const updateAudience = url.searchParams.get("audience") ?? (audience.value === "note" ? "stakeholder" : audience.value);
    if (!hasTypedText(form)) audience.value = url.hash === "#note" ? "note" : updateAudience;
    applyAudience(form);
    form.scrollIntoView({ block: "center" });
    text.focus({ preventScroll: true });
  }

  const isComposerUrl = (url) => url.pathname === location.pathname && ["#note", "#update"].includes(url.hash);

  if (getForm()) {
    document.addEventListener("click", (event) => {
      const link = event.target.closest?.("a[href]");
      if (!link || event.ctrlKey || event.metaKey || !isComposerUrl(link) || !getForm()) return;
      event.preventDefault();
      open(getForm(), new URL(link.href));
    });
    document.addEventListener("input", ({ target }) => {
      if (!target.form?.matches("[data-composer]")) return;
      if (target.name === "audience") applyAudience(target.form);
      saveDraft(target.form);
    });
    document.addEventListener("htmx:after:swap", () => getForm() && saveDraft(getForm()));
    document.addEventListener("portal:composer-saved", () => {
      getForm().elements.text.value = "";
      saveDraft(getForm());
    });
    // Errors from outside the view, such as a timeout, are shown at the top of the page.
    document.addEventListener("htmx:finally:request", ({ detail: { ctx } }) => {
      const hasFailed = !ctx.response || ctx.response.status >= 400;
      if (hasFailed && ctx.sourceElement === getForm()) document.querySelector(".messages").scrollIntoView({ block: "nearest" });
    });

    const form = getForm(), draft = portal.withStorage(() => JSON.parse(sessionStorage.getItem(storageKey)));
    if (draft && !hasTypedText(form)) {
      form.elements.text.value = draft.text;
      form.elements.audience.value = draft.audience;
      form.elements.subject.value = draft.subject ?? "";
      form.querySelector("[data-subject]").hidden = !draft.subject;
    }
    applyAudience(form);
    if (isComposerUrl(new URL(location))) open(form, new URL(location));
  }
}
