// The step picker: typing filters the entries, Enter adds the highlighted match, and the arrow keys move the focus.
document.addEventListener("input", ({ target: search }) => {
  if (!search.matches("[data-step-search]")) return;
  const dialog = search.closest("dialog"), words = search.value.toLowerCase().match(/\S+/g) ?? [];
  const matches = (text) => words.every((word) => text.toLowerCase().includes(word));
  const entries = [...dialog.querySelectorAll("[name=step_type]")];
  for (const entry of entries) entry.hidden = !matches(`${entry.textContent} ${entry.value.split(":").pop()} ${entry.parentNode.ariaLabel}`);
  for (const details of dialog.querySelectorAll("details")) details.open = words.length > 0;
  const visible = entries.filter((entry) => !entry.hidden);
  // Prefer a connected step whose own text matches to one that only its heading matches.
  const best = visible.find((entry) => !entry.closest("details") && matches(entry.textContent)) ?? visible[0];
  for (const entry of entries) entry.toggleAttribute("data-default", words.length > 0 && entry === best);
  best?.scrollIntoView({ block: "nearest" });
  dialog.querySelector("[role=status]").textContent = best ? "" : "No step matches your search. Try another word, or add a manual step.";
});
document.addEventListener("keydown", (event) => {
  const dialog = event.target.closest?.("#add-step"), direction = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (!dialog || event.isComposing) return;
  if (direction) {
    const stops = [...dialog.querySelectorAll("input, summary, [name=step_type]")].filter((stop) => stop.checkVisibility());
    stops.at((stops.indexOf(event.target) + direction) % stops.length).focus();
  } else if (event.key === "Enter" && event.target.matches("input")) dialog.querySelector("[data-default]")?.click();
  else return;
  event.preventDefault();
});
