"""Judges a rollback by what users get, and its plan by whether it warns about exactly the differences."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from tests.runners.docker.generated.nginx import MEDIA_PATH
from tests.runners.docker.generated.projects import (
    ASSETS_PATH,
    QUEUE_PATH,
    UPLOADS_PATH,
    AfterSwitch,
    Project,
)
from tests.runners.docker.generated.server import Plan, mentions
from tests.runners.docker.generated.visits import Visit

DATA_VOLUME_NAMES = ("photos", "shop_photos", UPLOADS_PATH, MEDIA_PATH, "spool", "shop_spool", QUEUE_PATH)


@dataclass(frozen=True)
class Comparison:
    """What users got after the rollback, and after the team's script had deployed the target.

    `references` has a visit to the target's first deployment, and one after the script ran with the old tag in the bad
    release's checkout, unless that breaks the site.
    """

    project: Project
    plan: Plan
    visit: Visit
    references: Sequence[Visit]
    has_switched_worker: bool

    def check(self) -> None:
        print("After the rollback:", self.visit, "After the team's script:", *self.references, sep="\n")
        assert all(self.visit.home_page == reference.home_page for reference in self.references)
        self.check_script()
        self.check_stylesheet()
        self.check_job_result()
        for name in DATA_VOLUME_NAMES:
            assert not mentions(self.plan.warnings, name), f"The plan warns about the data in {name}."
        assert not mentions(self.plan.warnings, "task", "after_switch"), (
            "The plan warns about a job that fills nothing."
        )

    def check_script(self) -> None:
        if any(self.visit.script != reference.script for reference in self.references):
            assert mentions(self.plan.warnings, "web", ASSETS_PATH), "The plan omits the mount that hides code."
        else:
            assert not mentions(self.plan.warnings, ASSETS_PATH), "The plan warns about code that does not differ."

    def check_stylesheet(self) -> None:
        warnings = self.plan.static_file_warnings
        if any(self.visit.stylesheet != reference.stylesheet for reference in self.references):
            assert self.project.after_switch is AfterSwitch.NONE, "The command did not restore the static files."
            assert mentions(warnings, "setup", "after_switch"), "The plan omits the static files, or their remedy."
        else:
            assert not warnings, "The plan warns about static files that do not differ."

    def check_job_result(self) -> None:
        for reference in self.references:
            if self.visit.job_result == reference.job_result:
                continue
            if self.has_switched_worker:
                # Every plan has warnings that name a replaced worker, so only a risk counts.
                assert self.visit.job_result.split()[0] == self.project.target.version, "Another release ran the job."
                assert mentions(self.plan.risks, "worker", "command"), "The plan omits the worker's other options."
            else:
                assert mentions(self.plan.warnings, "worker"), "The plan omits that the worker is not rolled back."
