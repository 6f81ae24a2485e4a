// When a request needs a new sign-in, the page stays as it is and the user signs in in another tab. Input is never
// stored, and a submission is never repeated. See apps/web/sign_in_prompt.py for the other side.
// Dispatches "portal:not-submitted" on a plain form that was refused, and "portal:signed-in" on document.
{
  const POLL_MS = 100;
  const TEXTS = {
    session: ["Sign in again", "Your session has ended. The sign-in opens in a new tab, and your input stays here."],
    recent: ["Sign in again", "This action needs a recent sign-in. It opens in a new tab, and your input stays here."],
    otherUser: ["Another user is signed in", "Sign out in another tab, then sign in as the user who opened this page."],
    ready: ["Signed in", "Nothing was submitted. Your input is still here, so you can submit it again."],
  };
  const { user, signInUrl } = document.body.dataset; // absent on pages that need no sign-in
  const channel = new BroadcastChannel("sign-in");
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
  let requirement = null; // "session" or "recent", until the user has signed in
  let hasRefusedAction = false; // as opposed to a background request, which needs no repeating
  let dialog;
  let pollTimer;

  const getUrl = () => signInUrl + (requirement === "recent" ? "?recent" : "");
  // Browsers let a tab close itself only if it has an opener.
  const createLink = () =>
    create("a", { href: getUrl(), target: "_blank", rel: "opener", textContent: "Sign in again" });

  function show(state) {
    const [title, text] = TEXTS[state];
    // The heading takes the focus, so that a user who is still typing activates nothing.
    const heading = create("h2", { id: "sign-in-prompt-title", textContent: title, tabIndex: -1 });
    const actions = create("div", { className: "actions" });
    actions.append(create("button", { className: "button", textContent: "Close", onclick: () => dialog.close() }));
    if (state === requirement) actions.append(Object.assign(createLink(), { className: "button button-primary" }));
    dialog ??= create("dialog", { className: "dialog", id: "sign-in-prompt" });
    dialog.dataset.state = state;
    dialog.setAttribute("aria-labelledby", heading.id);
    dialog.replaceChildren(heading, create("p", { textContent: text }), actions);
    if (!dialog.isConnected) document.body.append(dialog);
    if (!dialog.open) dialog.showModal();
    heading.focus();
  }

  // Returns the key of TEXTS that applies now. The page takes a new CSRF token only from its own user's session.
  async function checkSession() {
    const required = requirement;
    const html = await fetch(getUrl(), { redirect: "manual" }).then(
      (response) => response.text(),
      () => "", // offline: the requirement stands
    );
    const session = new DOMParser().parseFromString(html, "text/html").querySelector("[data-signed-in]");
    if (!session) return requirement ?? "ready"; // a concurrent check may have succeeded
    if (session.dataset.signedIn !== user) return "otherUser";
    const token = session.querySelector("[name=csrfmiddlewaretoken]").value;
    for (const input of document.getElementsByName("csrfmiddlewaretoken")) input.value = token;
    if (required === requirement) requirement = null;
    document.dispatchEvent(new Event("portal:signed-in"));
    return requirement ?? "ready";
  }

  async function recheck() {
    const state = await checkSession();
    if (!dialog?.open) return;
    if (state === "ready" && !hasRefusedAction) dialog.close();
    else if (dialog.dataset.state !== state) show(state);
  }

  // The user may already have signed in in another tab. Background requests open the dialog only once.
  async function prompt(required, isAction) {
    if (requirement && !isAction) return;
    [requirement, hasRefusedAction] = [required, isAction];
    const state = await checkSession();
    if (isAction || state !== "ready") show(state);
  }

  // Returns whether the response to a script's request demands a sign-in, and if so prompts for it.
  function handleResponse(response, isAction) {
    const required = user && response.headers.get("Sign-In-Required");
    if (required) prompt(required, isAction);
    return Boolean(required);
  }

  // htmx.ajax() has no source event. Scripts use it to post a choice, and to open the live stream.
  function isUserAction({ sourceEvent, request }) {
    return sourceEvent?.type ? ["submit", "click"].includes(sourceEvent.type) : request.method === "POST";
  }

  function setSubmissionCookie(id) {
    // biome-ignore lint/suspicious/noDocumentCookie: the Cookie Store API is asynchronous and needs HTTPS
    document.cookie = `submission=${id}; path=/; max-age=${id ? 300 : 0}; samesite=strict`;
  }

  // A 204 response to a plain form fires no event, so watch for its cookie until the page unloads.
  function watchSubmission(form) {
    const id = crypto.getRandomValues(new Uint32Array(1)).join("");
    setSubmissionCookie(id);
    clearInterval(pollTimer);
    pollTimer = setInterval(() => {
      const required = document.cookie.match(`sign_in_required=${id}\\.(\\w+)`)?.[1];
      if (!required) return;
      clearInterval(pollTimer);
      setSubmissionCookie("");
      form.dispatchEvent(new Event("portal:not-submitted", { bubbles: true }));
      prompt(required, true);
    }, POLL_MS);
  }

  window.portal.signIn = { handleResponse, createLink };

  // On window, so that it runs after the listeners that may cancel the submission.
  addEventListener("submit", ({ target, defaultPrevented }) => {
    if (defaultPrevented || !target.matches("[method=post]")) return;
    if (user) watchSubmission(target);
    else setSubmissionCookie("");
  });
  addEventListener("pagehide", () => pollTimer && setSubmissionCookie(""));
  // Background requests pause, because after another user's sign-in they would put that user's forms on this page.
  document.addEventListener("htmx:before:request", (event) => {
    if (requirement === "session" && !isUserAction(event.detail.ctx)) event.preventDefault();
  });
  document.addEventListener("htmx:before:response", (event) => {
    const { ctx } = event.detail;
    if (handleResponse(ctx.response, isUserAction(ctx))) event.preventDefault();
  });
  document.addEventListener("visibilitychange", () => requirement && !document.hidden && recheck());
  addEventListener("focus", () => requirement && recheck());
  channel.addEventListener("message", async () => {
    if (!user) return;
    await recheck();
    for (const hint of document.querySelectorAll("[data-sign-in-hint]")) hint.hidden = true;
  });

  if (document.querySelector("[data-signed-in]")) {
    channel.postMessage("signed-in");
    if (window.opener) window.close(); // single sign-on severs the opener, and the user then closes the tab
  }
}
