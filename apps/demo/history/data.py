"""The fictional past of Motion Mavericks: services, releases, incidents and drills. Times are local."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from apps.demo.teams import ServiceSpec
from apps.drills.models import Outcome

RollbackResult = Literal["succeeded", "request_rejected", "check_failed"]


@dataclass(frozen=True)
class PastRelease:
    """A production release. `author` is a role."""

    days_ago: int
    time: str
    service: str
    version: str
    author: str
    summary: str


@dataclass(frozen=True)
class Region:
    """An additional production environment, which receives its service's releases from `since_days_ago`.

    `earlier_version` is a release from before then, which only the hosting provider knows.
    """

    service: str
    name: str
    since_days_ago: int
    earlier_version: str = ""


@dataclass(frozen=True)
class PastIncident:
    """A resolved incident. Minutes count from its start.

    `updates` are the public updates for the phases investigating, identified and resolved. `rollback` is the result of
    rolling back the live release, if that was tried. `postmortem` maps sections to their text. If the service
    has regions by then, the incident affects them too, and a coordinated rollback covers them in its second stage.
    """

    days_ago: int
    time: str
    service: str
    severity: str
    title: str
    detection_minutes: float
    duration_minutes: float
    affected_users_percent: float
    updates: tuple[str, str, str]
    rollback: RollbackResult | None = None
    postmortem: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class PastDrill:
    """A tabletop drill on the portal's staging environment. `leader` is a role."""

    days_ago: int
    time: str
    playbook: str
    leader: str
    duration_minutes: int
    outcome: Outcome
    lessons: str


SERVICES = (
    ServiceSpec("review", "Review player", "Agencies and their clients, while they review a cut", 60, ("/",)),
    ServiceSpec("uploads", "Uploads API", "Editors who upload footage and exports", 120, ("/",)),
)

# Its name sorts after the main service's, which forms therefore preselect.
SCENARIO_SERVICE = ServiceSpec("shotlists", "Shot lists", "Crews on a shoot", 60, ("/api/health",))

REGIONS = (
    Region("uploads", "eu", 41),
    Region("uploads", "us", 41),
    # Not ready until a user registers the earlier release as known good.
    Region("review", "eu", 11, earlier_version="v1.18.1"),
)
KNOWN_BAD_VERSION = "v3.8.0"  # live in every region of its service, for trying a coordinated rollback
KNOWN_BAD_REASON = "Uploads that take over an hour stall. Verification does not cover those."

ENGINEER, LEAD, PARTNER = "on-call-engineer", "technical-lead", "reliability-partner"

RELEASES = (
    PastRelease(171, "10:20", "review", "v1.14.0", ENGINEER, "Frame-accurate comments"),
    PastRelease(166, "11:05", "uploads", "v3.2.0", LEAD, "Resumable uploads"),
    PastRelease(152, "14:10", "review", "v1.15.0", LEAD, "Adaptive bitrate playback"),
    PastRelease(150, "10:40", "review", "v1.15.1", LEAD, "Fix the stream manifest for Safari"),
    PastRelease(131, "09:45", "uploads", "v3.3.0", ENGINEER, "Verify checksums after upload"),
    PastRelease(118, "15:30", "uploads", "v3.4.0", ENGINEER, "Upload parts in parallel"),
    PastRelease(116, "11:15", "uploads", "v3.4.1", ENGINEER, "Complete parts in order"),
    PastRelease(97, "10:05", "review", "v1.16.0", ENGINEER, "Compare two versions side by side"),
    PastRelease(74, "13:20", "uploads", "v3.5.0", LEAD, "Shorter-lived upload URLs"),
    PastRelease(74, "14:12", "uploads", "v3.5.1", LEAD, "Use the new storage key"),
    PastRelease(58, "16:00", "review", "v1.17.0", LEAD, "Draw on a frame"),
    PastRelease(56, "10:30", "review", "v1.17.1", LEAD, "Save comments without a drawing"),
    PastRelease(41, "11:50", "uploads", "v3.6.0", PARTNER, "Scan uploads for malware"),
    PastRelease(33, "10:15", "review", "v1.18.0", ENGINEER, "Captions in the player"),
    PastRelease(33, "10:58", "review", "v1.18.1", ENGINEER, "Play videos that have no captions"),
    PastRelease(19, "14:35", "uploads", "v3.7.0", ENGINEER, "Generate thumbnails on upload"),
    PastRelease(18, "09:50", "uploads", "v3.7.1", ENGINEER, "Generate thumbnails in the background"),
    PastRelease(12, "11:25", "review", "v1.19.0", LEAD, "Keyboard shortcuts"),
    PastRelease(11, "15:10", "review", "v1.19.1", LEAD, "Ignore shortcuts while typing"),
    PastRelease(5, "10:45", "uploads", "v3.8.0", PARTNER, "Show the remaining upload time"),
)

INCIDENTS = (
    PastIncident(
        152, "14:13", "review", "P1", "Videos do not play in Safari", 11, 38, 31,
        (
            "Videos do not start in Safari. Other browsers are not affected. We are investigating.",
            "Today's player update is the cause. We are reverting it.",
            "Videos play in Safari again. Reload the page if one still does not start.",
        ),
        rollback="succeeded",
        postmortem={
            "summary": "v1.15.0 served a stream manifest that Safari rejects. We rolled back to v1.14.0.",
            "impact": "About 31% of viewers could not play videos. No comments or approvals were lost.",
            "causes": "The new manifest omitted the codec list. Chrome infers it, but Safari does not.",
            "went_well": "The rollback was approved within minutes and worked on the first attempt.",
            "went_badly": "An agency noticed before we did, because the browser tests ran only in Chrome.",
        },
    ),
    PastIncident(
        118, "15:34", "uploads", "P1", "Uploads over 2 GB fail", 8, 31, 18,
        (
            "Large uploads fail near the end. We are investigating.",
            "Today's update to uploads is the cause. We are reverting it.",
            "Large uploads work again. Please restart any upload that failed.",
        ),
        rollback="succeeded",
    ),
    PastIncident(
        86, "08:52", "portal", "P2", "Email notifications are delayed", 14, 95, 40,
        (
            "Email notifications are arriving late. Notifications in the app are not affected.",
            "Our email provider is working through a backlog. No emails have been lost.",
            "All delayed emails have been delivered.",
        ),
    ),
    PastIncident(
        74, "13:26", "uploads", "P0", "All uploads fail", 3, 58, 100,
        (
            "Uploads are failing for all agencies. Existing files are not affected. We are investigating.",
            "We suspect today's update to uploads and are reverting it.",
            "Uploads work again. The cause was an expired storage key, which we have replaced.",
        ),
        rollback="check_failed",
        postmortem={
            "summary": "The storage key expired six minutes after v3.5.0 went live. Rolling back did not help, and "
            "v3.5.1 restored uploads with a new key.",
            "impact": "No agency could upload for almost an hour. Stored files were not affected.",
            "causes": "The key had a one-year lifetime, and its expiry warning went to an unused mailbox.",
            "went_well": "The rollback's URL check failed, which showed that the release was not the cause.",
            "went_badly": "We blamed the release because of its timing, before reading the storage errors.",
        },
    ),
    PastIncident(
        58, "16:02", "review", "P2", "Some comments are not saved", 7, 26, 22,
        (
            "Some comments on videos fail to save. We are investigating.",
            "Today's player update is the cause. We are reverting it.",
            "Comments are saved again. Please re-enter any comment that showed an error.",
        ),
        rollback="succeeded",
    ),
    PastIncident(
        47, "19:41", "portal", "P1", "The client app is slow to load", 4, 34, 70,
        (
            "Pages load slowly or time out. We are investigating.",
            "A large report export is overloading the database. We are stopping it.",
            "Pages load at normal speed again.",
        ),
        postmortem={
            "summary": "A report export used every database connection until we cancelled it.",
            "impact": "About 70% of page loads were slow or timed out. No data was lost.",
            "causes": "Exports shared the web application's connection pool and had no statement timeout.",
            "went_well": "We ruled out the last release quickly and avoided an unnecessary rollback.",
            "went_badly": "Only one engineer on call had permission to cancel the query.",
        },
    ),
    PastIncident(
        33, "10:17", "review", "P1", "Videos without captions do not play", 4, 49, 55,
        (
            "Some videos show an error instead of playing. We are investigating.",
            "Today's player update is the cause. We are working on a fix.",
            "We have released a fix, and all videos play again.",
        ),
        rollback="request_rejected",
        postmortem={
            "summary": "v1.18.0 failed on videos without captions. Vercel rejected the rollback, so we fixed forward "
            "with v1.18.1.",
            "impact": "About 55% of videos did not play. No data was lost.",
            "causes": "The player assumed that every video has a caption track.",
            "went_well": "The failed rollback changed nothing, and the fix was reviewed and released quickly.",
            "went_badly": "A build was still being promoted, which blocked the rollback, and no one retried it.",
        },
    ),
    PastIncident(
        19, "14:38", "uploads", "P1", "Uploads time out", 3, 17, 45,
        (
            "Some uploads time out after reaching 100%. We are investigating.",
            "Today's update to uploads is the cause. We are reverting it.",
            "Uploads complete normally again. Please restart any upload that timed out.",
        ),
        rollback="succeeded",
        postmortem={
            "summary": "v3.7.0 generated thumbnails during the upload request. We rolled back to v3.6.0 in the main "
            "region first, and then in the EU and the US.",
            "impact": "About 45% of uploads timed out and had to be restarted.",
            "causes": "Thumbnails of long videos take longer than the request timeout.",
            "went_well": "We declared the incident within three minutes, and one approval covered all three regions.",
            "went_badly": "Staging has only short test clips, so the timeout never occurred there.",
        },
    ),
    PastIncident(
        12, "11:28", "review", "P2", "Typing a comment pauses the video", 5, 19, 35,
        (
            "Typing a comment can pause or skip the video. We are investigating.",
            "Today's player update is the cause. We are reverting it.",
            "Typing a comment no longer affects playback.",
        ),
        rollback="succeeded",
    ),
)  # fmt: skip

# The latest drill of each playbook is recent enough that no reminder is due.
DRILLS = (
    PastDrill(
        139, "10:00", "portal-release-rollback", PARTNER, 48, Outcome.TROUBLE,
        "The Founder did not see the approval request for nine minutes. Approvers now get phone notifications.",
    ),
    PastDrill(
        52, "10:00", "portal-release-rollback", PARTNER, 27, Outcome.WORKED,
        "Both approvers responded within three minutes. The smoke tests still match the core workflows.",
    ),
    PastDrill(
        26, "14:00", "portal-rollback", LEAD, 35, Outcome.WORKED,
        "Everyone found the playbook without help. Pausing notifications first avoids duplicate emails.",
    ),
)  # fmt: skip
