// The command palette: a WAI-ARIA combobox in a dialog, opened with Ctrl-K, Cmd-K or the header's search link.
// The server renders the options as links. Without JavaScript, the header's link opens the search page.
// The options under "On this page" come from `page-actions.js` and do not wait for the server.
{
  const DEBOUNCE_MS = 80;
  const TIMEOUT_MS = 10000;
  const MAX_PAGE_ACTIONS = 5;
  const ARTICLES = ["a", "an", "the"];
  const dialog = document.getElementById("palette");
  const confirmation = document.getElementById("palette-confirmation");
  const splitWords = (text) => text.normalize("NFD").replace(/\p{M}/gu, "").toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? [];
  const joinWords = (text) => splitWords(text).join(""); // so that "rollback" and "roll back" match each other

  class CommandPalette {
    constructor() {
      this.input = dialog.querySelector("input");
      this.listbox = dialog.querySelector("[role=listbox]");
      this.message = dialog.querySelector(".palette-message");
      this.options = [];
      this.actionsByOption = new Map();
      this.input.addEventListener("input", () => this.search(DEBOUNCE_MS));
      this.input.addEventListener("keydown", (event) => this.handleKeydown(event));
      dialog.addEventListener("close", () => dialog.open || this.cancelSearch());
      dialog.addEventListener("click", ({ target }) => {
        const option = target.closest("[role=option]");
        if (option || target === dialog) dialog.close();
        if (this.actionsByOption.has(option)) this.run(this.actionsByOption.get(option));
      });
      confirmation.querySelector("[data-confirm]").addEventListener("click", () => {
        confirmation.close();
        this.findCurrent(this.unconfirmedAction)?.control.click();
      });
      // Holding Enter must not also press whatever has the focus once the palette has closed.
      document.addEventListener("keydown", (event) => {
        if (!event.repeat) this.isKeyFromPalette = dialog.open || confirmation.open;
        else if (event.key === "Enter" && this.isKeyFromPalette) {
          event.preventDefault();
          event.stopPropagation();
        }
      }, true);
    }

    open() {
      dialog.showModal();
      this.input.select();
      this.groups = [];
      this.search(0);
    }

    // A live update may have disabled or replaced the control since it was listed, such as Pause with Resume.
    findCurrent({ label, target }) {
      const action = portal.listPageActions().find((current) => current.label === label && current.target === target);
      if (!action) {
        this.cancelSearch();
        dialog.showModal();
        this.show([], `“${label}” is no longer available.`);
      }
      return action;
    }

    run(listedAction) {
      const action = this.findCurrent(listedAction);
      if (!action) return;
      const { control, kind, label } = action;
      if (kind === "open") return control.click();
      if (kind === "form") {
        const form = control.closest("form") ?? control.parentElement;
        form.tabIndex = -1; // not a field or the button, where another Enter would submit the form
        form.focus({ preventScroll: true, focusVisible: true });
        return form.scrollIntoView({ block: "center" });
      }
      this.unconfirmedAction = action;
      confirmation.querySelector("h2").textContent = `${label}?`;
      confirmation.querySelector("[data-subject]").textContent = document.querySelector("h1")?.textContent ?? "";
      confirmation.querySelector("[data-confirm]").textContent = label;
      confirmation.showModal();
    }

    // Builds the group of the page's actions that match the query, or of the prominent ones if it is empty.
    matchPageActions(query) {
      const terms = splitWords(query).filter((word, index) => index === 0 || !ARTICLES.includes(word));
      const startsWithQuery = ({ label }) => joinWords(label).startsWith(terms[0] ?? "");
      const actions = portal.listPageActions()
        .filter(({ label, isProminent }) => (terms.length ? terms.every((term) => joinWords(label).includes(term)) : !query && isProminent))
        .sort((first, second) => startsWithQuery(second) - startsWithQuery(first))
        .slice(0, MAX_PAGE_ACTIONS);
      const group = dialog.querySelector("template").content.firstElementChild.cloneNode(true);
      const blankOption = group.removeChild(group.lastElementChild);
      this.actionsByOption = new Map(actions.map((action, index) => {
        const option = group.appendChild(blankOption.cloneNode(true));
        option.id = `palette-page-action-${index + 1}`;
        option.querySelector("bdi").textContent = action.label;
        if (action.kind !== "form") option.querySelector(".meta").remove();
        return [option, action];
      }));
      this.pageGroup = actions.length ? [group] : [];
      // Only a verb puts them first: "portal" must open the service, not "Roll back Portal production".
      this.isPageGroupFirst = actions.some(startsWithQuery);
    }

    cancelSearch() {
      clearTimeout(this.debounceTimer);
      this.request?.abort();
      this.request = null;
      this.opensFirstResult = false;
    }

    search(delay) {
      this.cancelSearch();
      const query = this.input.value.trim();
      // Checked here too, because a proxy rejects a very long URL before the server can explain the limit.
      if ([...query].length > Number(dialog.dataset.maxLength)) return this.show([], dialog.dataset.tooLong);
      const request = (this.request = new AbortController());
      this.matchPageActions(query);
      this.render(this.groups, "");
      this.listbox.setAttribute("aria-busy", "true");
      this.debounceTimer = setTimeout(async () => {
        const { groups = [], message, error } = await this.fetchResults(query, request);
        if (request !== this.request) return; // superseded by a later search
        this.request = null;
        const selectedOption = this.activeIndex > 0 ? this.options[this.activeIndex] : null;
        this.groups = groups;
        this.render(groups, message, error);
        this.setActiveOption(Math.max(0, this.options.indexOf(selectedOption))); // a page action stays selected
        if (this.opensFirstResult) this.options[0]?.click();
      }, delay);
    }

    async fetchResults(query, request) {
      const timeout = setTimeout(() => request.abort(), TIMEOUT_MS);
      const retryHint = this.pageGroup.length ? "" : " Press Enter to try again.";
      try {
        const response = await fetch(`${dialog.dataset.resultsUrl}?${new URLSearchParams({ q: query })}`, { signal: request.signal, redirect: "manual" });
        if (response.type === "opaqueredirect") return { error: "Your session has ended. Reload the page to sign in." };
        const results = new DOMParser().parseFromString(await response.text(), "text/html").querySelector("[data-message]");
        if (!results) return { error: `Search failed: the server returned ${response.status}.${retryHint}` };
        return { groups: [...results.children], message: results.dataset.message };
      } catch {
        return { error: `Search failed: the server did not respond.${retryHint}` };
      } finally {
        clearTimeout(timeout);
      }
    }

    render(serverGroups, message, error) {
      const pageTargets = [...this.actionsByOption.values()].map(({ target }) => target);
      for (const group of serverGroups) {
        for (const link of group.querySelectorAll("[id^=palette-action-][href]")) if (pageTargets.includes(link.href)) link.remove();
      }
      const groups = serverGroups.filter((group) => group.querySelector("[role=option]"));
      this.show(this.isPageGroupFirst ? [...this.pageGroup, ...groups] : [...groups, ...this.pageGroup], message, error);
    }

    show(groups, message, error) {
      this.listbox.replaceChildren(...groups);
      this.listbox.removeAttribute("aria-busy");
      this.options = [...this.listbox.querySelectorAll("[role=option]")];
      const count = this.options.filter((option) => !option.id.endsWith("-more")).length;
      this.listbox.hidden = !count;
      this.input.setAttribute("aria-expanded", String(count > 0));
      this.message.textContent = error ?? (count ? `${count} ${count === 1 ? "result" : "results"}` : message);
      this.message.classList.toggle("visually-hidden", count > 0 && !error);
      this.setActiveOption(0);
    }

    setActiveOption(index) {
      this.activeIndex = index;
      this.options.forEach((option, optionIndex) => option.setAttribute("aria-selected", String(optionIndex === index)));
      if (!this.options[index]) return this.input.removeAttribute("aria-activedescendant");
      this.input.setAttribute("aria-activedescendant", this.options[index].id);
      this.options[index].scrollIntoView({ block: "nearest" });
    }

    handleKeydown(event) {
      if (event.isComposing) return;
      const direction = { ArrowDown: 1, ArrowUp: -1 }[event.key], count = this.options.length;
      const isPageActionChosen = this.actionsByOption.has(this.options[this.activeIndex]) && (this.isPageGroupFirst || this.activeIndex > 0);
      if (direction && count) this.setActiveOption((this.activeIndex + direction + count) % count);
      else if (event.key !== "Enter") return;
      else if (this.request && !isPageActionChosen) this.opensFirstResult = true; // the other options are outdated
      else if (count) this.options[this.activeIndex].click();
      else this.search(0);
      event.preventDefault();
    }
  }

  if (dialog) {
    const palette = new CommandPalette();
    document.addEventListener("keydown", (event) => {
      if (event.key?.toLowerCase() !== "k" || !(event.ctrlKey || event.metaKey) || event.shiftKey || event.altKey) return;
      event.preventDefault();
      confirmation.close();
      if (dialog.open) dialog.close();
      else palette.open();
    });
    document.addEventListener("click", (event) => {
      if (!event.target.closest("[data-opens-palette]")) return;
      if (event.ctrlKey || event.metaKey || event.shiftKey) return; // opens the search page in a new tab or window
      event.preventDefault();
      palette.open();
    });
  }
}
