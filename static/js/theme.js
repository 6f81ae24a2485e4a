// Applies the saved theme to <html> before first paint. Deliberately loaded without defer.
try {
  const theme = localStorage.getItem("theme");
  if (theme === "light" || theme === "dark") document.documentElement.dataset.theme = theme;
} catch {
  // Storage is blocked, so the system theme applies.
}
