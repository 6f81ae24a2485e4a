// <pick-one data-from="/pickers/people/?of=&q=">: a WAI-ARIA combobox with autocomplete.
// Suggestions embedded in the page appear immediately; other choices are fetched from the server. The form submits the
// selected choice's value, or otherwise the typed text, which the server also accepts.
{
  const DEBOUNCE_MS = 80;
  const NO_MATCHES_MESSAGE = "No matches found.";
  let pickerCount = 0;
  const normaliseText = (text) => text.normalize("NFKD").replace(/[\u0300-\u036f]/g, "").toLowerCase();

  customElements.define("pick-one", class extends HTMLElement {
    connectedCallback() {
      if (this.listbox) return; // already initialised; the element was moved in the DOM
      this.input = this.querySelector("input[list]");
      this.suggestions = [...this.querySelectorAll("datalist option")].map((option) => ({ value: option.dataset.value, text: option.value, note: option.getAttribute("label") ?? "" }));
      this.selected = this.input.dataset.value ? { value: this.input.dataset.value, text: this.input.defaultValue } : null;
      this.resultCache = new Map(); // query → [choices, note shown below them]
      this.visibleChoices = [];
      this.listbox = Object.assign(document.createElement("ul"), { id: `picker-${pickerCount += 1}`, hidden: true });
      this.listbox.setAttribute("role", "listbox");
      this.listbox.setAttribute("aria-label", this.input.labels[0]?.textContent.trim() ?? "");
      this.liveRegion = Object.assign(document.createElement("span"), { className: "visually-hidden" });
      this.liveRegion.setAttribute("role", "status");
      this.input.parentElement.append(this.listbox, this.liveRegion);
      this.input.removeAttribute("list");
      for (const [name, value] of Object.entries({ role: "combobox", "aria-autocomplete": "list", "aria-expanded": "false", "aria-controls": this.listbox.id })) this.input.setAttribute(name, value);
      this.input.addEventListener("focus", () => this.input.select());
      this.input.addEventListener("click", () => this.listbox.hidden && this.search());
      this.input.addEventListener("input", (event) => {
        if (this.hasAttribute("data-several")) event.stopPropagation(); // a partly typed name must not be autosaved
        this.search();
      });
      this.input.addEventListener("keydown", (event) => this.handleKeydown(event));
      this.input.addEventListener("blur", () => this.close());
      this.listbox.addEventListener("pointerdown", (event) => event.preventDefault()); // keep focus in the input
      this.listbox.addEventListener("click", ({ target }) => target.closest("[role=option]") && this.selectChoice(this.visibleChoices[[...this.listbox.children].indexOf(target.closest("[role=option]"))]));
      this.input.form?.addEventListener("formdata", ({ formData }) => this.hasSelection() && formData.set(this.input.name, this.selected.value));
    }

    hasSelection() {
      return !this.hasAttribute("data-several") && this.selected?.text === this.input.value;
    }

    search() {
      const query = this.input.value.trim();
      clearTimeout(this.debounceTimer);
      if (!query || this.hasSelection()) return this.renderChoices(this.suggestions);
      if (this.resultCache.has(query)) return this.renderChoices(...this.resultCache.get(query));
      const terms = normaliseText(query).split(/[\s/]+/);
      const candidates = new Map([...this.visibleChoices, ...this.suggestions].map((choice) => [choice.value, choice]));
      const localMatches = [...candidates.values()].filter((choice) => terms.every((term) => normaliseText(`${choice.text} ${choice.note}`).includes(term)));
      if (!this.dataset.from) return this.renderChoices(localMatches, localMatches.length ? "" : NO_MATCHES_MESSAGE); // all choices are embedded in the page
      this.renderChoices(localMatches, "Searching…");
      this.debounceTimer = setTimeout(() => this.fetchChoices(query, localMatches), DEBOUNCE_MS);
    }

    async fetchChoices(query, localMatches) {
      const response = await fetch(this.dataset.from + encodeURIComponent(query), { redirect: "manual" }).catch(() => null);
      const { choices, more: hasMore } = response?.ok ? await response.json().catch(() => ({})) : {};
      if (choices) this.resultCache.set(query, [choices, hasMore ? "Keep typing to narrow the results." : choices.length ? "" : NO_MATCHES_MESSAGE]);
      if (this.input.value.trim() !== query || this.listbox.hidden) return; // outdated response
      if (choices) this.renderChoices(...this.resultCache.get(query));
      else this.renderChoices(localMatches, "Search is unavailable. Enter the full name.");
    }

    renderChoices(choices, note = "") {
      const hasQuery = this.input.value.trim() && !this.hasSelection(), activeValue = this.visibleChoices[this.activeIndex]?.value;
      const createRow = (text, role) => {
        const row = Object.assign(document.createElement("li"), { textContent: text });
        row.setAttribute("role", role);
        return row;
      };
      const options = choices.map((choice, index) => {
        const option = Object.assign(createRow(choice.text, "option"), { id: `${this.listbox.id}-${index}` });
        if (choice.note) option.append(" ", Object.assign(document.createElement("span"), { className: "meta", textContent: choice.note }));
        return option;
      });
      this.visibleChoices = choices;
      this.listbox.replaceChildren(...options, ...(note ? [Object.assign(createRow(note, "presentation"), { className: "meta" })] : []));
      this.listbox.hidden = false;
      this.input.setAttribute("aria-expanded", "true");
      // Keep the active option when server results arrive, so that Enter selects what the user saw.
      this.setActiveOption(hasQuery && choices.length ? Math.max(0, choices.findIndex((choice) => choice.value === activeValue)) : -1);
      this.liveRegion.textContent = `${choices.length} ${choices.length === 1 ? "result" : "results"} available. ${note}`;
    }

    setActiveOption(index) {
      this.activeIndex = index;
      [...this.listbox.children].forEach((row, rowIndex) => row.matches("[role=option]") && row.setAttribute("aria-selected", String(rowIndex === index)));
      const row = this.listbox.children[index];
      if (index < 0 || !row) return this.input.removeAttribute("aria-activedescendant");
      this.input.setAttribute("aria-activedescendant", row.id);
      row.scrollIntoView({ block: "nearest" });
    }

    handleKeydown(event) {
      const isOpen = !this.listbox.hidden, direction = { ArrowDown: 1, ArrowUp: -1 }[event.key];
      if (direction && !isOpen) this.search();
      else if (direction && this.visibleChoices.length) this.setActiveOption((this.activeIndex + direction + this.visibleChoices.length + (this.activeIndex < 0 && direction < 0 ? 1 : 0)) % this.visibleChoices.length);
      else if (event.key === "Enter" && isOpen && this.activeIndex >= 0) this.selectChoice(this.visibleChoices[this.activeIndex]);
      else if (event.key === "Tab" && isOpen && this.activeIndex >= 0) return this.selectChoice(this.visibleChoices[this.activeIndex]);
      else if (event.key === "Escape" && isOpen) this.revertInput();
      else return;
      event.preventDefault();
      event.stopPropagation(); // Escape must close only the list, not an enclosing dialog or menu
    }

    selectChoice(choice) {
      if (this.hasAttribute("data-several")) this.addCheckbox(choice);
      else this.input.value = (this.selected = choice).text;
      this.close();
      if (this.hasAttribute("data-several")) this.dispatchEvent(new Event("input", { bubbles: true }));
      this.input.dispatchEvent(new Event("change", { bubbles: true }));
    }

    addCheckbox(choice) {
      this.input.value = "";
      const existingCheckbox = [...this.querySelectorAll(".picked input")].find((input) => input.value === choice.value);
      if (existingCheckbox) return void (existingCheckbox.checked = true);
      const label = document.createElement("label");
      const checkbox = Object.assign(document.createElement("input"), { type: "checkbox", name: this.input.name, value: choice.value, checked: true });
      label.append(checkbox, Object.assign(document.createElement("span"), { textContent: choice.text }));
      this.querySelector(".picked").append(label);
    }

    revertInput() {
      this.input.value = this.selected?.text ?? "";
      this.close();
    }

    close() {
      clearTimeout(this.debounceTimer);
      this.listbox.hidden = true;
      this.input.setAttribute("aria-expanded", "false");
      this.input.removeAttribute("aria-activedescendant");
    }
  });
}
