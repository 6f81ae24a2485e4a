// Applies the saved theme to <html> before first paint. Deliberately loaded without defer.
{
  const theme = localStorage.getItem("theme");
  if (theme === "light" || theme === "dark") document.documentElement.dataset.theme = theme;
}
