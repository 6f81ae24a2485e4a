"""Browser assertions about what a page shows before the user scrolls."""

from playwright.sync_api import Locator, Page, expect

DESKTOP_SCREEN = {"width": 1440, "height": 900}
PHONE_SCREEN = {"width": 390, "height": 844}
SMALL_PHONE_SCREEN = {"width": 360, "height": 640}
ZOOMED_SCREEN = {"width": 720, "height": 450}  # the desktop screen at 200%

IS_UNCOVERED_SCRIPT = """(element) => {
  const box = [...element.getClientRects()].at(-1);
  if (!box) return null;
  const topmost = document.elementFromPoint(box.left + box.width / 2, box.bottom - Math.min(4, box.height / 2));
  return element.contains(topmost) || topmost.contains(element);
}"""


def assert_first_screen(page: Page, *required: Locator) -> None:
    """Assert that the elements are whole and uncovered without scrolling."""
    page.evaluate("document.fonts.ready.then(() => scrollTo(0, 0))")
    for locator in required:
        is_uncovered = None
        while is_uncovered is None:  # a live update replaced the element after it was found
            expect(locator).to_be_in_viewport(ratio=0.99)
            is_uncovered = locator.evaluate(IS_UNCOVERED_SCRIPT)
        assert is_uncovered, f"{locator} is covered"


def assert_usable_on_every_screen(page: Page, main_action: Locator) -> None:
    """Assert that the page does not scroll sideways and that its main action can be clicked, at each size."""
    for screen in (SMALL_PHONE_SCREEN, ZOOMED_SCREEN, DESKTOP_SCREEN):
        page.set_viewport_size(screen)
        width = page.evaluate("document.documentElement.scrollWidth")
        assert width <= screen["width"], f"the page is {width} px wide on a screen of {screen['width']} px"
        main_action.locator("visible=true").first.click(trial=True)
