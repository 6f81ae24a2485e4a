// [data-input-picker]: keeps a list of choices and its text field in sync. The server reads only the text field.
{
  const PICKER = "[data-input-picker]";
  const getField = (picker) => picker.querySelector(".field :is(input, select)");
  const splitList = (text) =>
    text
      .split(",")
      .map((item) => item.trim())
      .filter(Boolean);

  function showSelection(picker) {
    const text = getField(picker).value.trim();
    for (const choice of picker.querySelectorAll("[data-choices] input")) {
      choice.checked = choice.type === "checkbox" ? splitList(text).includes(choice.value) : choice.value === text;
    }
    const selectedValue = picker.querySelector(":checked")?.value ?? "";
    for (const axis of picker.querySelectorAll("[data-axis]")) axis.hidden = axis.dataset.axis !== selectedValue;
  }

  // "input" fires before "change", on which htmx submits the form to refresh the plan.
  document.addEventListener("input", ({ target }) => {
    const picker = target.closest(PICKER);
    if (!picker) return;
    const field = getField(picker);
    if (target.type === "radio") field.value = target.value;
    if (target.type === "checkbox") {
      const others = splitList(field.value).filter((value) => value !== target.value);
      field.value = (target.checked ? [...others, target.value] : others).join(", ");
    }
    showSelection(picker);
  });

  const showSelections = () => document.querySelectorAll(PICKER).forEach(showSelection);
  document.addEventListener("htmx:after:swap", showSelections);
  showSelections(); // a list may have arrived before this script

  function showFailure({ detail }) {
    const list = detail.ctx?.sourceElement.closest("[data-choices]");
    list?.querySelector("[data-choices-loading]")?.remove();
    list?.querySelector("[data-choices-failed]")?.removeAttribute("hidden");
  }
  document.addEventListener("htmx:error", showFailure);
  document.addEventListener("htmx:response:error", showFailure);
}
