"""Records the README's animation from a fresh demo.

Run `bin/demo --fresh --port 8300`, then `.venv/bin/python docs/animation.py --port 8300`. The script completes one
rollback, so each run needs a fresh demo.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from io import BytesIO
from typing import NamedTuple

import screenshots
from PIL import Image, ImageDraw, ImageFont, ImageOps
from playwright.sync_api import Page

PATH = screenshots.IMAGES_DIR / "rollback.png"
CONTENT_BOX = (225, 29, 1440, 789)  # without the navigation and the demo bar
CAPTION_HEIGHT, CAPTION_FONT_SIZE = 60, 26
FAILURE = "1. A release fails. The portal names it."
APPROVAL = "2. Approvers see whether the database fits, and what will be lost."
RUN = "3. The portal rolls back, step by step."
RECOVERY = "4. It checks that the errors have stopped."


class Frame(NamedTuple):
    image: Image.Image
    caption: str
    milliseconds: int


def capture(page: Page, caption: str, milliseconds: int) -> Frame:
    """Return the page's content above a caption."""
    screenshots.wait_until_live(page)
    content = Image.open(BytesIO(page.screenshot())).convert("RGB").crop(CONTENT_BOX)
    image = ImageOps.expand(content, (0, 0, 0, CAPTION_HEIGHT), fill="#16181d")
    centre = (content.width / 2, content.height + CAPTION_HEIGHT / 2)
    ImageDraw.Draw(image).text(centre, caption, "white", ImageFont.load_default(CAPTION_FONT_SIZE), anchor="mm")
    return Frame(image, caption, milliseconds)


def record(demo: screenshots.Demo) -> Iterator[Frame]:
    """Propose, approve and complete the demo's main rollback."""
    commander, founder, lead = map(demo.sign_in_as, ("incident-commander", "founder", "client-success-lead"))
    production_row = screenshots.wait_for_production_row(commander)
    commander.locator(".incident-row", has_text=screenshots.INCIDENT_TITLE).click()
    commander.wait_for_url(re.compile("/incidents/"), wait_until="load")
    incident_url = commander.url
    commander.locator("#state-panel").wait_for()
    yield capture(commander, FAILURE, 3000)

    commander.goto(demo.url)
    founder.goto(screenshots.propose_rollback(production_row))
    screenshots.approve(founder)
    lead.goto(incident_url)
    lead.locator("#state-panel").wait_for()
    yield capture(lead, APPROVAL, 3500)
    for checkbox in lead.get_by_role("checkbox", name="I accept").all():
        checkbox.check()
        yield capture(lead, APPROVAL, 500)
    lead.get_by_label(re.compile("^Type the service name")).fill("Client app")
    yield capture(lead, APPROVAL, 1000)
    screenshots.approve(lead)

    for position in (1, 2, 5):
        step = commander.locator(f'[data-step="{position}"][data-state="succeeded"]')
        step.wait_for(state="attached", timeout=screenshots.MAX_WAIT_SECONDS * 1000)
        yield capture(commander, RUN, 1200)
    screenshots.wait_for_recovery(commander)
    commander.reload()
    yield capture(commander, RECOVERY, 4000)


def main() -> None:
    """Write an animated PNG. Viewers that do not animate it show the approval."""
    with screenshots.open_demo("Record the README's animation from a fresh demo.") as demo:
        frames = list(record(demo))
    still = next(frame.image for frame in frames if frame.caption == APPROVAL)
    still.save(
        PATH,
        save_all=True,
        default_image=True,
        append_images=[frame.image for frame in frames],
        duration=[frame.milliseconds for frame in frames],
        optimize=True,
    )
    print(f"{PATH.relative_to(screenshots.ROOT)} {PATH.stat().st_size:,} bytes")


if __name__ == "__main__":
    main()
