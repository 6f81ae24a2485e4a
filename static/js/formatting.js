// Date and duration formatting. Mirrors the server-side filters in apps/portal/templatetags/.
window.portal = (() => {
  const pageData = document.documentElement.dataset;
  const MONTHS = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(" ");
  const drift = pageData.now ? Date.parse(pageData.now) - Date.now() : 0;
  const skew = Math.abs(drift) > 5000 ? drift : 0; // use the server's time if the browser clock is off
  // A page that all visitors share is rendered in the organisation's zone, and converted here.
  const browserZone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  if (document.querySelector("[data-zone-label=browser]") && pageData.zone !== browserZone) {
    delete pageData.zone;
    delete pageData.zoneName;
  }
  try {
    new Intl.DateTimeFormat("en-GB", { timeZone: pageData.zone });
  } catch { // the browser does not know this zone, so use its own
    delete pageData.zone;
    delete pageData.zoneName;
  }
  const zone = pageData.zone || undefined;
  const pad = (number) => String(number).padStart(2, "0");
  const dateTimeFormat = new Intl.DateTimeFormat("en-GB", {
    timeZone: zone, year: "numeric", month: "numeric", day: "numeric",
    hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23",
  });
  const offsetFormat = new Intl.DateTimeFormat("en-GB", { timeZone: zone, timeZoneName: "longOffset" });
  const getParts = (date, formatter = dateTimeFormat) => Object.fromEntries(formatter.formatToParts(date).map(({ type, value }) => [type, value]));
  const formatOffset = (date) => getParts(date, offsetFormat).timeZoneName.replace("GMT", "UTC").replace(/:00$/, "");

  const now = () => new Date(Date.now() + skew);
  const zoneName = (date) => (pageData.zoneName && formatOffset(date) === formatOffset(now()) ? pageData.zoneName : formatOffset(date));
  const formatDays = (count) => `${count} ${count === 1 ? "day" : "days"}`;

  function duration(seconds) {
    const s = Math.max(0, Math.floor(seconds));
    if (s < 60) return `${s}s`;
    if (s < 3600) return s % 60 ? `${Math.floor(s / 60)}m ${s % 60}s` : `${s / 60}m`;
    if (s < 172800) return s % 3600 >= 60 ? `${Math.floor(s / 3600)}h ${Math.floor(s / 60) % 60}m` : `${Math.floor(s / 3600)}h`;
    const days = formatDays(Math.floor(s / 86400));
    const hours = Math.floor(s / 3600) % 24;
    return hours ? `${days} ${hours}h` : days;
  }

  function age(seconds) {
    const s = Math.max(0, Math.floor(seconds));
    if (s < 60) return `${s}s`;
    if (s < 3600) return `${Math.floor(s / 60)}m`;
    return s < 172800 ? `${Math.floor(s / 3600)}h` : formatDays(Math.floor(s / 86400));
  }

  function clock(seconds) {
    const s = Math.max(0, Math.floor(seconds));
    if (s >= 172800) return duration(s);
    const minutesAndSeconds = `${Math.floor((s % 3600) / 60)}:${pad(s % 60)}`;
    return s < 3600 ? minutesAndSeconds : `${Math.floor(s / 3600)}:${minutesAndSeconds.padStart(5, "0")}`;
  }

  // Without `namesZone`, the zone is added only if it had another offset at that time.
  function wording(date, style, namesZone = true) {
    const parts = getParts(date), today = getParts(now()), seconds = (now() - date) / 1000;
    const month = MONTHS[parts.month - 1];
    if (style === "age" && Math.abs(seconds) < 1) return "just now";
    if (style === "age") return seconds < 0 ? `in ${age(-seconds)}` : `${age(seconds)} ago`;
    if (style === "old") return age(seconds);
    if (style === "day") return `${Number(parts.day)} ${month} ${parts.year}`;
    if (style === "dated") return `${Number(parts.day)} ${month} ${parts.year}, ${parts.hour}:${parts.minute} ${zoneName(date)}`;
    if (style === "full") return `${Number(parts.day)} ${month} ${parts.year}, ${parts.hour}:${parts.minute}:${parts.second} ${zoneName(date)}`;
    const sameDay = parts.day === today.day && parts.month === today.month && parts.year === today.year;
    const day = sameDay ? "" : `${Number(parts.day)} ${month}${parts.year === today.year ? "" : ` ${parts.year}`}, `;
    const text = `${day}${parts.hour}:${parts.minute}${style === "seconds" ? `:${parts.second}` : ""}`;
    if (style === "short" || style === "seconds") return text;
    const time = namesZone || zoneName(date) !== zoneName(now()) ? `${text} ${zoneName(date)}` : text;
    return style === "both" ? `${time} (${wording(date, "age")})` : time;
  }

  return { now, duration, age, clock, wording, zoneName, browserZone };
})();
