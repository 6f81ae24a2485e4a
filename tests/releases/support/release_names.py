"""Helpers shared by `test_release_names.py` and related tests."""

from __future__ import annotations

from dataclasses import dataclass

NUMBERS = ("1.2.0", "1.2.0-rc.1", "1.2.0-rc.10", "1.2.1", "1.2.10", "11.2.0", "1.2.0.1", "2026.12.27")


@dataclass(frozen=True)
class Build:
    number: str
    commit: str
    digest: str

    def list_equal_names(self):
        number = self.number
        return [
            number,
            f"v{number}",
            f"V{number}",
            f"refs/tags/v{number}",
            f"refs/tags/{number}^{{}}",
            f"registry.example:5000/team/app:v{number}",
        ]

    def list_version_names(self):
        number = self.number
        return [
            *self.list_equal_names(),
            f"app:{number}",
            f"app@{number}",
            f"app-v{number}",
            f"release/{number}",
            f"{number}+build.5",
            f"app:{number}_build.5",
            f"v{number}-0-g{self.commit[:7]}",
        ]

    def list_content_names(self):
        short = self.commit[:7]
        return [
            self.commit,
            self.commit.upper(),
            short,
            self.commit[:12].upper(),
            f"sha-{short}",
            f"ghcr.io/team/app:sha-{self.commit}",
            f"v0.9.0-14-g{short}",
            f"main-{short}",
            f"main-{short}-1798347600",
            f"main@sha1:{self.commit}",
            self.digest,
            self.digest.upper(),
            self.digest[:19],
            self.digest[7:],
            f"app@{self.digest}",
            f"registry.example:5000/app:latest@{self.digest}",
            f"docker-pullable://app@{self.digest}",
            f"containerd://{self.digest}",
        ]


def generate_builds(rng):
    commits = [rng.randbytes(20).hex() for _ in NUMBERS]
    commits[0] = f"{rng.randrange(10**6, 10**7)}{commits[0][7:]}"  # one in 27 short hashes has no letter
    rng.shuffle(commits)
    return [
        Build(number, commit, f"sha256:{rng.randbytes(32).hex()}")
        for number, commit in zip(NUMBERS, commits, strict=True)
    ]
