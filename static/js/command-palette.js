// The command palette: a WAI-ARIA combobox in a dialog, opened with Ctrl-K, Cmd-K or the header's search link.
// The server renders the options as links. Without JavaScript, the header's link opens the search page.
{
  const DEBOUNCE_MS = 80;
  const TIMEOUT_MS = 10000;
  const dialog = document.getElementById("palette");

  class CommandPalette {
    constructor() {
      this.input = dialog.querySelector("input");
      this.listbox = dialog.querySelector("[role=listbox]");
      this.message = dialog.querySelector(".palette-message");
      this.options = [];
      this.input.addEventListener("input", () => this.search(DEBOUNCE_MS));
      this.input.addEventListener("keydown", (event) => this.handleKeydown(event));
      dialog.addEventListener("close", () => dialog.open || this.cancelSearch());
      dialog.addEventListener("click", ({ target }) => (target === dialog || target.closest("[role=option]")) && dialog.close());
    }

    open() {
      dialog.showModal();
      this.input.select();
      this.render([], "");
      this.search(0);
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
      if ([...query].length > Number(dialog.dataset.maxLength)) return this.render([], dialog.dataset.tooLong);
      const request = (this.request = new AbortController());
      this.listbox.setAttribute("aria-busy", "true");
      this.debounceTimer = setTimeout(async () => {
        const { groups = [], message } = await this.fetchResults(query, request);
        if (request !== this.request) return; // superseded by a later search
        this.request = null;
        this.render(groups, message);
        if (this.opensFirstResult) this.options[0]?.click();
      }, delay);
    }

    async fetchResults(query, request) {
      const timeout = setTimeout(() => request.abort(), TIMEOUT_MS);
      try {
        const response = await fetch(`${dialog.dataset.resultsUrl}?${new URLSearchParams({ q: query })}`, { signal: request.signal, redirect: "manual" });
        if (response.type === "opaqueredirect") return { message: "Your session has ended. Reload the page to sign in." };
        const results = new DOMParser().parseFromString(await response.text(), "text/html").querySelector("[data-message]");
        if (!results) return { message: `Search failed: the server returned ${response.status}. Press Enter to try again.` };
        return { groups: [...results.children], message: results.dataset.message };
      } catch {
        return { message: "Search failed: the server did not respond. Press Enter to try again." };
      } finally {
        clearTimeout(timeout);
      }
    }

    render(groups, message) {
      this.listbox.replaceChildren(...groups);
      this.listbox.removeAttribute("aria-busy");
      this.options = [...this.listbox.querySelectorAll("[role=option]")];
      const count = this.options.filter((option) => !option.id.endsWith("-more")).length;
      this.listbox.hidden = !count;
      this.input.setAttribute("aria-expanded", String(count > 0));
      this.message.textContent = count ? `${count} ${count === 1 ? "result" : "results"}` : message;
      this.message.classList.toggle("visually-hidden", count > 0);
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
      if (direction && count) this.setActiveOption((this.activeIndex + direction + count) % count);
      else if (event.key !== "Enter") return;
      else if (this.request) this.opensFirstResult = true; // the visible options belong to an earlier query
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
