"""Browser assertions about what a page shows before the user scrolls."""

from playwright.sync_api import Locator, Page, expect

DESKTOP_SCREEN = {"width": 1440, "height": 900}
PHONE_SCREEN = {"width": 390, "height": 844}
SMALL_PHONE_SCREEN = {"width": 360, "height": 640}
ZOOMED_SCREEN = {"width": 720, "height": 450}  # the desktop screen at 200%

COUNT_WORDS_SCRIPT = r"""() => {
  const root = document.querySelector("dialog[open]") ?? document.querySelector("main");
  const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  const range = document.createRange();
  let count = 0;
  while (walker.nextNode()) {
    const node = walker.currentNode;
    if (!node.parentElement.checkVisibility() || node.parentElement.closest(".visually-hidden")) continue;
    for (const word of node.data.matchAll(/[\p{L}\p{N}]\S*/gu)) {
      range.setStart(node, word.index);
      range.setEnd(node, word.index + word[0].length);
      const box = range.getBoundingClientRect();
      if (box.width && box.top >= 0 && box.bottom <= innerHeight && box.left < innerWidth) count += 1;
    }
  }
  return count;
}"""
IS_UNCOVERED_SCRIPT = """(element) => {
  const box = [...element.getClientRects()].at(-1);
  if (!box) return null;
  const topmost = document.elementFromPoint(box.left + box.width / 2, box.bottom - Math.min(4, box.height / 2));
  return element.contains(topmost) || topmost.contains(element);
}"""


def assert_first_screen(page: Page, *required: Locator, max_words: int) -> None:
    """Assert that the elements are whole and uncovered without scrolling, and that the screen is within its budget."""
    page.evaluate("document.fonts.ready.then(() => scrollTo(0, 0))")
    for locator in required:
        is_uncovered = None
        while is_uncovered is None:  # a live update replaced the element after it was found
            expect(locator).to_be_in_viewport(ratio=0.99)
            is_uncovered = locator.evaluate(IS_UNCOVERED_SCRIPT)
        assert is_uncovered, f"{locator} is covered"
    word_count = page.evaluate(COUNT_WORDS_SCRIPT)
    assert word_count <= max_words, f"{word_count} words exceed the budget of {max_words}"


def assert_usable_on_every_screen(page: Page, main_action: Locator) -> None:
    """Assert that the page does not scroll sideways and that its main action can be clicked, at each size."""
    for screen in (SMALL_PHONE_SCREEN, ZOOMED_SCREEN, DESKTOP_SCREEN):
        page.set_viewport_size(screen)
        width = page.evaluate("document.documentElement.scrollWidth")
        assert width <= screen["width"], f"the page is {width} px wide on a screen of {screen['width']} px"
        main_action.locator("visible=true").first.click(trial=True)
