// <details class="fold-on-phone">: initially open on wide screens and collapsed on phones; the user's toggle is then preserved.
{
  const wideScreen = matchMedia("(min-width: 760px)");
  let initialisedCards = new WeakSet();
  const applyDefaultState = () => {
    for (const card of document.querySelectorAll("details.fold-on-phone")) {
      if (!initialisedCards.has(card)) card.open = wideScreen.matches || card.dataset.open === "always";
      initialisedCards.add(card);
    }
  };
  wideScreen.addEventListener("change", () => {
    initialisedCards = new WeakSet();
    applyDefaultState();
  });
  document.addEventListener("htmx:after:swap", applyDefaultState);
  applyDefaultState();
  document.getElementById(location.hash.slice(1))?.scrollIntoView(); // the content above the anchor has changed height
  document.documentElement.dataset.ready = "";
}
