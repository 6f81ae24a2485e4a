// SVG text cannot contain custom elements, so convert its times to the viewer's time zone on load and after each swap.
{
  const localise = (root) => {
    for (const span of root.querySelectorAll("tspan[data-at]")) {
      span.textContent = portal.wording(new Date(span.dataset.at), "short").slice(-5);
    }
  };
  localise(document);
  document.addEventListener("htmx:after:settle", (event) => localise(event.target.parentNode || document));
}
