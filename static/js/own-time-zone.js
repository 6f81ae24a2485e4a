// <select data-own-time-zone>: defaults to the browser's time zone.
{
  const browserZone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  for (const select of document.querySelectorAll("select[data-own-time-zone]")) {
    const hasOption = [...select.options].some((option) => option.value === browserZone);
    if (hasOption && !select.querySelector("option[selected]:not(:first-child)")) select.value = browserZone;
  }
}
