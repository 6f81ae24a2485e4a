// <form data-passkey="get|create" data-options="/url">: runs a WebAuthn ceremony with the server's options. Hidden if unsupported.
for (const form of document.querySelectorAll("form[data-passkey]")) {
  const operation = form.dataset.passkey;
  const parseOptions = globalThis.PublicKeyCredential?.[operation === "create" ? "parseCreationOptionsFromJSON" : "parseRequestOptionsFromJSON"];
  if (!parseOptions) continue;
  form.hidden = false;
  const statusRegion = form.querySelector("[role=status]");
  const credentialField = form.elements.credential;
  form.addEventListener("portal:not-submitted", () => (credentialField.value = "")); // its challenge is single-use
  form.addEventListener("submit", async (event) => {
    if (credentialField.value) return;
    event.preventDefault();
    statusRegion.textContent = "";
    try {
      const response = await fetch(form.dataset.options, { method: "POST", headers: { "X-CSRFToken": form.elements.csrfmiddlewaretoken.value, "X-Requested-With": "fetch" } });
      if (portal.signIn.handleResponse(response, true)) return;
      if (!response.ok) throw new Error(response.statusText);
      const options = parseOptions.call(PublicKeyCredential, (await response.json()).publicKey);
      const credential = await navigator.credentials[operation]({ publicKey: options });
      credentialField.value = JSON.stringify(credential.toJSON());
      form.requestSubmit();
    } catch {
      statusRegion.textContent = "The passkey request failed or was cancelled. Try again or use another method.";
    }
  });
}
