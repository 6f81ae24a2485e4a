// textarea.code: a line number gutter that marks each line with a lint finding (links to `#line-7` anywhere on the page).
// Clicking such a link selects the line. Enter keeps the indentation, and tabs become spaces because YAML forbids them.
{
  const textarea = document.querySelector("textarea.code");

  if (textarea) {
    const wrapper = Object.assign(document.createElement("div"), { className: "code-frame" });
    const gutter = Object.assign(document.createElement("ol"), { className: "code-margin" });
    gutter.setAttribute("aria-hidden", "true"); // the findings list has the same information as text
    textarea.before(wrapper);
    wrapper.append(gutter, textarea);

    const renderGutter = () => {
      const findingsByLine = new Map();
      for (const link of document.querySelectorAll('a[href*="#line-"]')) {
        const line = Number(link.hash.slice("#line-".length));
        const findingItem = link.closest("li");
        const isError = Boolean(findingItem?.querySelector(".status-danger") || link.closest(".banner-danger"));
        if (!findingsByLine.has(line) || isError) findingsByLine.set(line, { isError, text: findingItem?.querySelector("b")?.textContent ?? "" });
      }
      const rows = textarea.value.split("\n").map((_, index) => {
        const row = Object.assign(document.createElement("li"), { textContent: index + 1 });
        const finding = findingsByLine.get(index + 1);
        if (finding) Object.assign(row, { title: finding.text, className: finding.isError ? "has-error" : "has-warning" });
        return row;
      });
      gutter.replaceChildren(...rows);
      gutter.scrollTop = textarea.scrollTop;
    };
    const selectLine = (line) => {
      const lines = textarea.value.split("\n");
      if (!(line >= 1 && line <= lines.length)) return;
      const start = lines.slice(0, line - 1).join("\n").length + (line > 1);
      textarea.focus({ preventScroll: true });
      textarea.setSelectionRange(start, start + lines[line - 1].length);
      textarea.scrollTop = Math.max(0, (line - 6) * parseFloat(getComputedStyle(textarea).lineHeight)); // keep five lines of context above
      wrapper.scrollIntoView({ block: "nearest" });
    };
    const selectLineFromHash = () => location.hash.startsWith("#line-") && selectLine(Number(location.hash.slice("#line-".length)));

    textarea.addEventListener("scroll", () => (gutter.scrollTop = textarea.scrollTop));
    textarea.addEventListener("input", () => {
      if (textarea.value.includes("\t")) {
        const caret = textarea.selectionStart + (textarea.value.slice(0, textarea.selectionStart).match(/\t/g) ?? []).length;
        textarea.value = textarea.value.replaceAll("\t", "  ");
        textarea.setSelectionRange(caret, caret);
      }
      renderGutter();
    });
    textarea.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" || event.isComposing || event.ctrlKey || event.metaKey) return;
      const indent = textarea.value.slice(0, textarea.selectionStart).split("\n").pop().match(/^ */)[0];
      if (!indent) return;
      event.preventDefault();
      textarea.setRangeText(`\n${indent}`, textarea.selectionStart, textarea.selectionEnd, "end");
      textarea.dispatchEvent(new InputEvent("input", { bubbles: true }));
    });
    for (const type of ["htmx:after:swap", "autosave:refused"]) document.addEventListener(type, renderGutter);
    document.addEventListener("click", (event) => {
      const link = event.target.closest?.('a[href*="#line-"]');
      if (!link || link.pathname !== location.pathname) return;
      event.preventDefault();
      selectLine(Number(link.hash.slice("#line-".length)));
    });
    addEventListener("hashchange", selectLineFromHash);
    renderGutter();
    selectLineFromHash();
  }
}
