// Preserves UI state across live updates: elements opened by the user stay open, vote form input is kept,
// duplicate rows are dropped, and swapped content does not steal focus.
{
  const toggledByUser = new WeakSet();
  const INSERT_SWAP_STYLES = ["beforebegin", "afterbegin", "beforeend", "afterend"];

  document.addEventListener("click", (event) => {
    const summary = event.target.closest?.("summary");
    if (summary) toggledByUser.add(summary.parentElement);
  }, true);

  // The vote form is re-rendered when others vote or a worker recovers. Save its input, keyed by the hash of the displayed plan.
  const savedValues = new Map();
  const BALLOT = "[data-ballot]";
  const getPlanHash = (field) => field.closest(BALLOT).querySelector("[name=plan_hash]")?.value;
  const getFieldKey = (field) => [getPlanHash(field), field.id, field.type === "checkbox" ? field.value : ""].join(" ");
  const saveValue = (field) => savedValues.set(getFieldKey(field), field.type === "checkbox" ? field.checked : field.value);
  document.addEventListener("input", ({ target }) => target.id && target.closest(BALLOT) && saveValue(target));
  // Also save values that the server prefilled after refusing a vote.
  for (const field of document.querySelectorAll(`${BALLOT} input[id]`)) if (field.type === "checkbox" ? field.checked : field.value) saveValue(field);
  new MutationObserver(() => {
    if (!savedValues.size) return;
    for (const field of document.querySelectorAll(`${BALLOT} input[id]`)) {
      if (!savedValues.has(getFieldKey(field))) continue;
      const property = field.type === "checkbox" ? "checked" : "value";
      if (field[property] !== savedValues.get(getFieldKey(field))) field[property] = savedValues.get(getFieldKey(field));
    }
  }).observe(document.documentElement, { childList: true, subtree: true });

  htmx.registerExtension("keep-open", {
    htmx_before_morph_attr: (element, { attrName }) =>
      !(attrName === "open" && (element.matches("dialog, .follow-ups :has(:target)") || toggledByUser.has(element))),

    htmx_before_swap: (source, { tasks }) => {
      for (const { swapSpec, fragment } of source.dataset?.stream ? tasks : []) {
        for (const element of fragment.querySelectorAll("[autofocus]")) element.removeAttribute("autofocus");
        if (!INSERT_SWAP_STYLES.includes(swapSpec?.style)) continue;
        for (const row of [...fragment.children]) if (row.id && document.getElementById(row.id)) row.remove();
      }
    },
  });
}
