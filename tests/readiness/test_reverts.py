"""Whether the commits since the live release revert a rolled-back one."""

from random import Random

import pytest

from apps.rollbacks.outcomes.commits.reverts import is_reverted
from rollback_portal.sdk import Commit


def sha(name):
    return name * 40


def commit(name, parents, message="Change"):
    return Commit(sha(name), message.partition("\n")[0], "Ada", message=message, parents=tuple(map(sha, parents)))


def revert(name, parent, target):
    return commit(name, parent, f"Revert\n\nThis reverts commit {sha(target)}.")


def merge(message):
    """Commits a and b, merged as c into the live commit 0."""
    return [commit("a", "0"), commit("b", "a"), commit("c", "0b", message)]


GITHUB = merge("Merge pull request #4 from shop/cart")
GITLAB = merge("Merge branch 'cart'\n\nSee merge request shop/web!4")
HISTORIES = {
    "merge reverted": ([*GITHUB, revert("d", "c", "c")], True),
    "each commit reverted": ([*GITHUB, revert("d", "c", "b"), revert("e", "d", "a")], True),
    "one of two reverted": ([*GITHUB, revert("d", "c", "b")], False),
    "pull request reverted": ([*GITHUB, commit("d", "c", "Revert (#5)\n\nReverts shop/web#4")], True),
    "other pull request": ([*GITHUB, commit("d", "c", "Revert (#45)\n\nReverts shop/web#44")], False),
    "merge request reverted": ([*GITLAB, commit("d", "c", "Revert\n\nThis reverts merge request !4")], True),
    "squash reverted": ([commit("c", "0", "Cart (#4)"), commit("d", "c", "Revert (#5)\n\nReverts shop/web#4")], True),
    "later commit reverted": ([*GITHUB, commit("d", "c"), revert("e", "d", "d")], False),
    "merged revert reverted": ([*GITHUB, revert("d", "c", "c"), commit("e", "cd"), revert("f", "e", "e")], False),
    "mentioned in prose": ([*GITHUB, commit("d", "c", f"Not yet: This reverts commit {sha('c')}")], False),
    "rebased": ([commit("d", "0")], False),
}


@pytest.mark.parametrize(("history", "expected"), HISTORIES.values(), ids=HISTORIES)
def test_release_is_reverted_only_if_all_its_changes_are(history, expected):
    assert is_reverted(sha("c")[:7], history[::-1]) is expected


def test_chain_of_reverts_alternates_whatever_else_the_messages_say():
    random = Random(1)
    words = ["This reverts commit", "Reverts", "#", "!", "(#1)", "\n", "*", sha("f"), "See merge request", "é", " "]
    for _ in range(200):
        history, last, count = [commit("c", "0")], "c", 0
        for name in "123456789"[: random.randrange(10)]:
            parent = history[-1].sha[0]
            if random.random() < 0.5:
                history.append(revert(name, parent, last))
                last, count = name, count + 1
            else:
                history.append(commit(name, parent, " ".join(random.choices(words, k=8))))
        assert is_reverted(sha("c"), history[::-1]) is (count % 2 == 1), history
