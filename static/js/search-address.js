// Live search: mirror the query in the URL, so that it can be shared and survives a reload.
document.addEventListener("htmx:after:swap", ({ detail: { ctx } }) => {
  const form = ctx?.sourceElement?.closest?.("form[role=search]");
  if (!form) return;
  const params = new URLSearchParams([...new FormData(form)].filter(([, value]) => value.trim()));
  history.replaceState(history.state, "", params.size ? `?${params}` : location.pathname);
});
