"""Serializers for GitHub users and repositories, with every field that strict clients require."""

from .access import Repository, format_timestamp

USER_URL_TEMPLATES = (
    "followers", "following{/other_user}", "gists{/gist_id}", "starred{/owner}{/repo}", "subscriptions", "orgs",
    "repos", "events{/privacy}", "received_events",
)  # fmt: skip
URL_FIELD_NAMES = {"orgs": "organizations"}
REPOSITORY_URL_TEMPLATES = {
    "archive": "{archive_format}{/ref}", "assignees": "assignees{/user}", "blobs": "git/blobs{/sha}",
    "branches": "branches{/branch}", "collaborators": "collaborators{/collaborator}",
    "comments": "comments{/number}", "commits": "commits{/sha}", "compare": "compare/{base}...{head}",
    "contents": "contents/{+path}", "contributors": "contributors", "deployments": "deployments",
    "downloads": "downloads", "events": "events", "forks": "forks", "git_commits": "git/commits{/sha}",
    "git_refs": "git/refs{/sha}", "git_tags": "git/tags{/sha}", "hooks": "hooks",
    "issue_comment": "issues/comments{/number}", "issue_events": "issues/events{/number}",
    "issues": "issues{/number}", "keys": "keys{/key_id}", "labels": "labels{/name}", "languages": "languages",
    "merges": "merges", "milestones": "milestones{/number}",
    "notifications": "notifications{?since,all,participating}", "pulls": "pulls{/number}",
    "releases": "releases{/id}", "stargazers": "stargazers", "statuses": "statuses/{sha}",
    "subscribers": "subscribers", "subscription": "subscription", "tags": "tags", "teams": "teams",
    "trees": "git/trees{/sha}",
}  # fmt: skip
COUNT_FIELDS = ("forks", "forks_count", "open_issues", "open_issues_count", "size", "stargazers_count", "watchers")
EXTRA_COUNT_FIELDS = ("watchers_count", "network_count", "subscribers_count")
MERGE_OPTION_FIELDS = {"allow_merge_commit": "merge", "allow_squash_merge": "squash", "allow_rebase_merge": "rebase"}
BOT_LOGIN = "rollback-portal"


def get_repo_url(base_url: str, repository: Repository) -> str:
    """Return the repository's API URL."""
    return f"{base_url}/repos/{repository['full_name']}"


def to_html_url(api_url: str) -> str:
    """Convert an API URL to the matching web page URL."""
    return api_url.replace("/repos/", "/", 1)


def serialize_user(
    base_url: str, login: str = BOT_LOGIN, user_id: int = 1, user_type: str = "User"
) -> dict[str, object]:
    """Serialize a user, organisation or app."""
    url = f"{base_url}/users/{login}"
    links = {}
    for path in USER_URL_TEMPLATES:
        name, _, _ = path.partition("{")  # drop the URI template suffix
        field_name = URL_FIELD_NAMES.get(name, name)
        links[f"{field_name}_url"] = f"{url}/{path}"
    fields = {"login": login, "id": user_id, "node_id": f"U_{user_id}", "type": user_type, "site_admin": False}
    return {
        **fields,
        "avatar_url": f"{url}.png",
        "gravatar_id": "",
        "url": url,
        "html_url": f"{base_url}/{login}",
        **links,
    }


def serialize_authenticated_user(base_url: str) -> dict[str, object]:
    """Serialize the token owner's private profile."""
    null_fields = dict.fromkeys(("name", "company", "location", "email", "hireable", "bio"))
    count_fields = ("public_repos", "public_gists", "followers", "following", "private_gists", "total_private_repos")
    extra_count_fields = ("owned_private_repos", "disk_usage", "collaborators")
    zero_counts = dict.fromkeys((*count_fields, *extra_count_fields), 0)
    timestamps = {"created_at": format_timestamp(0), "updated_at": format_timestamp(0)}
    return {
        **serialize_user(base_url),
        **null_fields,
        "blog": "",
        **zero_counts,
        **timestamps,
        "two_factor_authentication": True,
    }


def serialize_nested_repository(
    repository: Repository, base_url: str, *, include_merge_options: bool = False
) -> dict[str, object]:
    """Serialize a repository nested in a commit or run. Pull requests also include the merge options."""
    omitted = {"network_count", "subscribers_count"}
    if not include_merge_options:
        omitted.update(MERGE_OPTION_FIELDS)
    return {name: value for name, value in serialize_repository(repository, base_url).items() if name not in omitted}


def serialize_repository(
    repository: Repository, base_url: str, *, permissions: dict[str, bool] | None = None
) -> dict[str, object]:
    """Serialize a repository with every documented field. `permissions` are the caller's."""
    repo_url = get_repo_url(base_url, repository)
    html_url = to_html_url(repo_url)
    login, _, _ = repository["full_name"].partition("/")
    false_fields = ("fork", "disabled", "has_pages", "has_discussions", "is_template", "web_commit_signoff_required")
    effective_permissions = permissions or {"admin": True, "push": True, "pull": True}
    return {
        "id": repository["id"],
        "node_id": f"R_{repository['id']}",
        "name": repository["name"],
        "full_name": repository["full_name"],
        "private": repository["private"],
        "visibility": "private" if repository["private"] else "public",
        "archived": repository["archived"],
        "default_branch": repository["default_branch"],
        "owner": serialize_user(base_url, login, user_id=repository["id"] + 1, user_type="Organization"),
        "permissions": {
            **effective_permissions,
            "maintain": effective_permissions["admin"],
            "triage": effective_permissions["push"],
        },
        "url": repo_url,
        "html_url": html_url,
        "git_url": f"{html_url}.git".replace("http", "git", 1),
        "ssh_url": f"git@github.example:{repository['full_name']}.git",
        "clone_url": f"{html_url}.git",
        "svn_url": html_url,
        # The remaining fields are not simulated, and have fixed values.
        **dict.fromkeys(("description", "homepage", "language", "license", "mirror_url")),
        **dict.fromkeys(false_fields, False),
        **dict.fromkeys(("has_issues", "has_projects", "has_wiki", "has_downloads"), True),
        **dict.fromkeys(MERGE_OPTION_FIELDS, True),
        **dict.fromkeys((*COUNT_FIELDS, *EXTRA_COUNT_FIELDS), 0),
        **{f"{name}_url": f"{repo_url}/{path}" for name, path in REPOSITORY_URL_TEMPLATES.items()},
        **{f"{name}_at": format_timestamp(0) for name in ("created", "updated", "pushed")},
    }
