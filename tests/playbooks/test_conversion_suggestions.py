"""Commands in manual steps are offered as automated steps, and nothing else is."""

from __future__ import annotations

import json
import random
import sys

import pytest

from apps.playbooks.commands.apply import apply_offer
from apps.playbooks.commands.offers import Offer, find_offers
from apps.playbooks.commands.requested import is_offer_key
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.linter import lint
from tests.playbooks.support.offers import ACTIONS, ROLLBACKS, TARGET, fence

NOT_OFFERED = (
    "# helm rollback laundry",
    "echo 'helm rollback laundry'",
    "echo helm rollback laundry",
    "helm rollback laundry --dry-run",
    "helm rollback --help",
    "vercel rollback -h",
    "vercel rollback status",
    "kubectl rollout undo deployment/web --dry-run=server",
    "kubectl rollout history deployment/web",
    "docker compose up -d postgres redis",
    "docker compose stop app\npsql shop < dump.sql\ndocker compose up -d",
    "aws ecs update-service --cluster prod --service api --desired-count 0",
    "gcloud run services update-traffic shop --to-revisions a=90,b=10",
    "gcloud run services update-traffic shop --to-latest",
    "wrangler versions deploy a@90% b@10%",
    "az webapp deployment slot swap -s staging --action preview",
    "fly deploy --app shop",
    "git revert --abort",
    "redis-cli --scan --pattern 'share:*'",
    "redis-cli --scan --pattern '*:share:*' | xargs redis-cli del",
    "psql shop -f backup.sql",
    "npm run build",
    "curl https://db.internal/health",
    "curl -X POST https://shop.example.com/reset",
    "if ./broken.sh; then\n  helm rollback laundry\n  ./page.sh\nfi",
    "for app in web mail; do\n  kubectl rollout undo deployment/$app\ndone",
    # Options and variables that the action would drop
    "aws ecs update-service --service api --task-definition api:4 --desired-count 0",
    "redis-cli -n 2 flushdb",
    "psql shop -v order=17 -f down.sql",
    "git -C ../config revert HEAD",
    "git revert --no-commit HEAD\nsed -i s/2/3/ VERSION\ngit commit -am Revert",
    "git revert v1.2..HEAD",
    "yarn db:rollback --step 3",
    "pnpm release:rollback --region eu",
    "DRY_RUN=1 npm run db:rollback",
    "export TARGET=v1\nnpm run release:rollback",
    # Scripts that may only look
    "npm run db:migrations:pending",
    "npm run rollback:candidates",
    "npm run preview:rollback",
    "npm run config:rollback\nnpm run config:rollback -- --apply",
    # Restarts and drills
    "docker compose pull\ndocker compose up -d",
    "git checkout -- .env\ndocker compose up -d",
    "git checkout v1 nginx.conf\ndocker compose up -d",
    "docker compose up -d\ngit checkout v1",
    "cd /tmp/shop\nTAG=v1 docker compose up -d",
    "cp -r shop trial && cd trial && git checkout v1 && docker compose up -d",
    "TAG=v1 docker compose -p trial up -d",
    "git checkout v1\ndocker compose up -d\ndocker compose down",
    # Several targets, or alternatives that are not marked
    "heroku rollback -a shop\nheroku rollback -a blog",
    "helm rollback shop --kube-context eu\nhelm rollback shop --kube-context us",
    "kubectl rollout undo deploy/api -n shop\nkubectl rollout undo deploy/worker -n jobs",
    "git revert abc1234\ngit revert def5678",
    "psql shop -f one.sql\npsql shop -f two.sql",
    "npm run db:rollback:last\nnpm run db:rollback:all",
    "npm run db:rollback\npsql shop -f down.sql",
    "npm run db:rollback\nalembic downgrade -1",
)


def get_offer(markdown: str) -> Offer:
    [offer] = find_offers(markdown)
    return offer


def convert(script: str, name: str = "Roll back") -> list[str]:
    """Apply the first offer, and return each step's action or manual instructions."""
    markdown = fence(script)
    return [step.get("use") or step["human"] for step in apply_offer(name, markdown, find_offers(markdown)[0])]


@pytest.mark.parametrize("script", ROLLBACKS)
def test_rollback_command_is_offered_with_its_workload(script: str) -> None:
    offer = get_offer(fence(script))
    assert offer.steps == ({"name": f"Roll back {ROLLBACKS[script]}", "use": "hosting.rollback", "with": TARGET},)
    assert (offer.rolls_back, offer.destructive, offer.exact, offer.inputs) == (True, False, False, {})


@pytest.mark.parametrize("script", ACTIONS)
def test_command_becomes_valid_steps(script: str) -> None:
    offer = get_offer(fence(script))
    assert (offer.key, offer.steps[0].get("with")) == ACTIONS[script]
    assert offer.destructive == offer.key.startswith(("database.", "cache.flush"))
    document = {"version": 1, "slug": "x", "name": "X", "inputs": offer.inputs, "steps": offer.steps}
    findings = lint(parse(json.dumps(document)), get_installed_catalogue())
    assert [finding.code for finding in findings if "parameter" in finding.code or "placeholder" in finding.code] == []


@pytest.mark.parametrize("script", NOT_OFFERED)
def test_other_commands_get_no_offer(script: str) -> None:
    assert find_offers(fence(script)) == []


def test_prohibited_command_gets_no_offer() -> None:
    assert find_offers("Never run `helm rollback laundry`.") == []
    assert get_offer("Run `helm rollback laundry`.").key == "hosting.rollback"


@pytest.mark.parametrize(
    ("markdown", "is_exact"),
    [
        ("`vercel rollback`", True),
        (fence("$ npx vercel rollback <deployment id> --yes"), True),
        ("Run `curl -fsS https://shop.example.com/health`.", True),
        ("`curl -sSi '<public URL>/health'`", True),
        ("`vercel rollback dpl_123`", False),
        ("`vercel rollback --scope other`", False),
        ("`VERCEL_PROJECT_ID=other vercel rollback`", False),
        ("If the CTO agrees, run `vercel rollback`.", False),
    ],
)
def test_only_a_sole_equivalent_command_is_exact(markdown: str, is_exact: bool) -> None:
    assert get_offer(markdown).exact is is_exact


def test_variants_and_read_only_commands_become_one_step() -> None:
    script = (
        "kubectl rollout history deploy/web\nkubectl rollout undo deploy/web\n# or to a specific revision\n"
        "kubectl rollout undo deploy/web --to-revision=3\nkubectl rollout status deploy/web"
    )
    assert len(get_offer(fence(script)).commands) == 2
    assert convert(script) == ["hosting.rollback"]


def test_note_names_the_connection_and_further_workloads() -> None:
    script = "\n".join(f"kubectl rollout undo deploy/{name} -n housing --context eu" for name in ("web", "mail"))
    note = get_offer(fence(script)).note
    assert all(text in note for text in ("Kubernetes", "deploy/web", "housing", "deploy/mail", "--context"))


def test_other_changes_stay_manual_and_in_order() -> None:
    assert convert(
        "kubectl scale deploy/web --replicas=0\npsql shop < dump.sql\nkubectl scale deploy/web --replicas=3"
    ) == [
        "hosting.scale",
        fence("psql shop < dump.sql"),
        "hosting.scale",
    ]
    assert convert("cd /srv && ./drain.sh && helm rollback shop && ./warm.sh") == [
        fence("cd /srv && ./drain.sh"),
        "hosting.rollback",
        fence("cd /srv && ./warm.sh"),
    ]
    assert convert(
        "export NS=shop\n# Roll back\nhelm rollback \\\n  shop\nkubectl apply -f - <<EOF\nkind: Job\nEOF"
    ) == [
        "hosting.rollback",
        fence("export NS=shop\nkubectl apply -f - <<EOF\nkind: Job\nEOF"),
    ]


def test_remaining_step_keeps_its_text_and_risk() -> None:
    markdown = f"{fence('helm rollback shop')}\n\nAsk the DBA first, then:\n\n{fence('psql shop < dump.sql')}"
    _, step = apply_offer("Roll back", markdown, get_offer(markdown))
    assert step["human"] == f"Ask the DBA first, then:\n\n{fence('psql shop < dump.sql')}"
    assert (step["risk"], step["restores"]) == ("destructive", True)


def test_possible_alternative_is_not_run_automatically() -> None:
    staging = "# Staging\ngh workflow run undo.yml -f env=staging"
    assert convert(f"gh workflow run undo.yml -f env=prod\n\n{staging}") == ["code.dispatch_unmarked", fence(staging)]


@pytest.mark.parametrize(
    "script",
    [
        "helm rollback shop\n# Or revert the commit\ngit revert HEAD\ngit push",
        "./redeploy.sh\n\n# Alternatively\nhelm rollback shop",
        "# Option A\n./reset.sh\n\n# Then push\ngit push -f\n\n# Option B: Helm\nhelm rollback shop",
    ],
)
def test_marked_alternatives_are_replaced_too(script: str) -> None:
    assert convert(f"./drain.sh\n\n# Roll back\n{script}\n\n# Finish\n./warm.sh") == [
        fence("./drain.sh"),
        "hosting.rollback",
        fence("# Finish\n./warm.sh"),
    ]


def test_action_covers_only_harmless_adjacent_commands() -> None:
    revert = ["code.revert_pull_request", "code.merge_pull_request"]
    assert convert("git checkout main\ngit revert HEAD\ngit push origin main") == revert
    assert convert("git revert HEAD\ngit push -f") == [*revert, fence("git push -f")]
    assert convert("git revert HEAD\ngit push heroku main") == [*revert, fence("git push heroku main")]
    assert convert("git revert HEAD\ngit push origin main:live") == [*revert, fence("git push origin main:live")]
    assert convert("git switch -c undo\ngit revert HEAD\ngit push -u origin undo\ngh pr create --fill") == revert
    up = "TAG=v1 docker compose up -d"
    assert convert(f"docker compose down\ndocker compose pull\n{up}") == ["hosting.rollback"]
    assert convert("docker compose down\ngit reset --hard v1\ndocker compose up -d") == ["hosting.rollback"]
    assert convert(f"docker compose down -v\n{up}")[0] == fence("docker compose down -v")
    assert convert(f"docker compose stop\n./repair.sh\n{up}")[0] == fence("docker compose stop\n./repair.sh")


HELM = fence("helm rollback shop")


@pytest.mark.parametrize(
    ("markdown", "expected"),
    [
        ("Run `helm rollback shop`. Pin the image afterwards.", ["hosting.rollback", "Pin the image afterwards."]),
        ("Run `helm rollback shop` and tell support.", ["hosting.rollback", "tell support."]),
        ("Drain the queue, then run\n`helm rollback shop` to go\nback.", ["Drain the queue", "hosting.rollback"]),
        ("If the CTO agrees, run `helm rollback shop`.", ["If the CTO agrees, run the next step.", "hosting.rollback"]),
        ("Run `helm rollback shop` (page the DBA).", ["Run the next step (page the DBA).", "hosting.rollback"]),
        (f"Team informieren, danach ausführen:\n\n{HELM}", ["Team informieren, danach ausführen:", "hosting.rollback"]),
        (f"To go back one release, run this:\n\n{HELM}", ["hosting.rollback"]),
        (
            fence("# Page the DBA\n# Go back\nhelm rollback shop"),
            [fence("# Page the DBA\n# Go back"), "hosting.rollback"],
        ),
        (f"Page the DBA. Go back:\n\n{HELM}", ["Page the DBA.", "hosting.rollback"]),
        (f"Only outside sales:\n\n{HELM}", ["Only outside sales:", "hosting.rollback"]),
        (f"Use helm rollback shop like so:\n\n{HELM}", ["hosting.rollback"]),
        (fence("# Never during billing\nhelm rollback shop"), [fence("# Never during billing"), "hosting.rollback"]),
        (fence("# Go back\nhelm rollback shop\n\n# Pin the chart"), ["hosting.rollback", fence("# Pin the chart")]),
        (fence("helm rollback shop\ncurl localhost/health"), ["hosting.rollback", fence("curl localhost/health")]),
        (fence("helm rollback shop\n\n# Or in the console:\n# 1. Select Roll back"), ["hosting.rollback"]),
        (f"{HELM}\n\nAlternatively, use the console. Pin the chart.", ["hosting.rollback", "Pin the chart."]),
        (f"{HELM}\n\nOr in the console:\n\n1. Open it\n2. Roll back", ["hosting.rollback"]),
        (
            "- Go back:\n\n    ```bash\n    helm rollback shop\n    ./warm.sh\n    ```",
            ["hosting.rollback", fence("./warm.sh")],
        ),
        (f"List them:\n\n{fence('helm history shop')}\n\nGo back:\n\n{HELM}", ["hosting.rollback"]),
    ],
)
def test_instructions_that_the_action_does_not_follow_stay_manual(markdown: str, expected: list[str]) -> None:
    steps = apply_offer("Roll back", markdown, get_offer(markdown))
    assert [step.get("use") or step["human"] for step in steps] == expected


@pytest.mark.parametrize("name", ["Click the menu", "helm rollback laundry", "Run this", "Step 2", ""])
def test_unsuitable_name_is_replaced_and_a_heading_is_kept(name: str) -> None:
    markdown = fence("helm rollback laundry")
    offer = get_offer(markdown)
    assert apply_offer(name, markdown, offer)[0]["name"] == offer.title
    assert apply_offer("Restore the booking app", markdown, offer)[0]["name"] == "Restore the booking app"
    assert offer.steps[0]["name"] == offer.title


def test_mutated_commands_give_consistent_offers() -> None:
    generator = random.Random(40)
    scripts = [*ROLLBACKS, *ACTIONS, *NOT_OFFERED]
    noise = [*"\"'`\\|;&()<>{}[]$#=\n-", "&&", "||", "$(", "--", "```", "<a b>", "{x}", "do", "fi", "ü"]
    offer_count = 0
    for _ in range(800):
        words = generator.choice(["\n", " && "]).join(generator.sample(scripts, generator.randint(1, 3))).split(" ")
        for _ in range(generator.randint(0, 3)):
            words[generator.randrange(len(words))] += generator.choice(["", " "]) + generator.choice(noise)
        markdown = generator.choice([fence, "Run `{}`.".format])(" ".join(words))
        offers = find_offers(markdown)
        assert len({offer.key for offer in offers}) == len(offers)
        for offer in offers:
            offer_count += 1
            steps = apply_offer("Roll back", markdown, offer)
            assert [step.get("with") for step in steps if "human" not in step] == [
                step.get("with") for step in offer.steps
            ]
            assert is_offer_key(offer.key)
            assert not (offer.exact and offer.destructive)
            document = {"version": 1, "slug": "x", "name": "X", "inputs": offer.inputs, "steps": steps}
            assert parse(json.dumps(document, ensure_ascii=False)).steps, markdown
    assert offer_count > 200


def count_calls(markdown: str) -> int:
    calls = 0

    def count(*event: object) -> None:
        nonlocal calls
        calls += 1

    sys.setprofile(count)
    try:
        for offer in find_offers(markdown):
            apply_offer("Roll back", markdown, offer)
    finally:
        sys.setprofile(None)
    return calls


@pytest.mark.parametrize("line", ["helm rollback app{n}\n./warm.sh\n", "kubectl scale deploy/web --replicas={n}\n"])
def test_work_grows_linearly_with_the_text(line: str) -> None:
    find_offers("`vercel rollback`")  # builds the index of declarations
    short, long = (count_calls(fence("".join(line.format(n=n) for n in range(count)))) for count in (40, 160))
    assert long < 5 * short
