// The step picker: typing filters the entries, Enter adds the highlighted match, and the arrow keys move the focus.
{
  const STOP_WORDS = new Set("a an and are by do for from i in is it my of our please that the to we with".split(" "));
  const stem = (word) =>
    word.replace(/(?<=..)s$/, "").replace(/(?<=...)(ing|ed|e)$/, "").replace(/(?<=..)(.)\1$/, "$1");
  const split = (text) => text.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? [];
  const toTerms = (text) => {
    const words = split(text).filter((word) => !STOP_WORDS.has(word));
    return (words.length ? words : split(text)).map(stem);
  };

  // Returns how many terms an entry matches, and a score in which titles, whole words and connected steps count more.
  const rank = (entry, terms) => {
    const title = toTerms(entry.firstElementChild.textContent);
    const keywords = toTerms(`${entry.dataset.keywords} ${entry.dataset.providers}`);
    const sources = [
      [[...title.slice(0, 1), keywords[0]], 5.5], // usually the verbs
      [title, 5],
      [keywords, 4],
      [toTerms(entry.parentNode.ariaLabel), 1],
    ];
    const weigh = (term, [words, weight]) => {
      if (words.includes(term)) return weight;
      return words.some((word) => word.startsWith(term)) ? weight / 2 : 0;
    };
    const weights = terms.map((term) => Math.max(...sources.map((source) => weigh(term, source))));
    const score = weights.reduce((sum, weight) => sum + weight, entry.closest("details") ? 0 : 2.5);
    // A heading alone counts half: "Configuration and caches" does not make each of its steps a cache step.
    const count = weights.reduce((sum, weight) => sum + (weight > 1 ? 1 : Math.min(weight, 0.5)), 0);
    return { entry, count, score };
  };

  document.addEventListener("input", ({ target: search }) => {
    if (!search.matches("[data-step-search]")) return;
    const picker = search.closest("#add-step");
    const terms = toTerms(search.value);
    const results = [...picker.querySelectorAll("[name=step_type]")].map((entry) => rank(entry, terms));
    // A phrase may have words that no step has, such as the name of a service.
    const minCount = Math.max(terms.length / 2, ...results.map(({ count }) => count));
    const best = results.filter(({ count }) => count >= minCount).sort((a, b) => b.score - a.score)[0]?.entry;
    for (const { entry, count } of results) {
      entry.hidden = count < minCount;
      entry.toggleAttribute("data-default", terms.length > 0 && entry === best);
    }
    for (const details of picker.querySelectorAll("details")) details.open = terms.length > 0;
    best?.scrollIntoView({ block: "nearest" });
    const status = best ? "" : "No step matches your search. Try another word, or add a manual step.";
    picker.querySelector("[role=status]").textContent = status;
  });
}
document.addEventListener("keydown", (event) => {
  const picker = event.target.closest?.("#add-step:has([data-step-search])"), direction = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (!picker || event.isComposing) return;
  if (direction) {
    const stops = [...picker.querySelectorAll("input, summary, [name=step_type]")].filter((stop) => stop.checkVisibility());
    stops.at((stops.indexOf(event.target) + direction) % stops.length).focus();
  } else if (event.key === "Enter" && event.target.matches("input")) picker.querySelector("[data-default]")?.click();
  else return;
  event.preventDefault();
});
