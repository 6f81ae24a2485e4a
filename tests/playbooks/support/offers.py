"""Helpers shared by `test_conversion_suggestions.py` and related tests."""

from __future__ import annotations

TARGET = {"deployment": "{target.reference}"}
ROLLBACKS = {
    "helm rollback laundry -n housing": "the Helm release laundry",
    "helm --kube-context prod rollback --wait laundry 3 --timeout 5m": "the Helm release laundry",
    'helm rollback "$RELEASE" <GOOD REVISION>': "the Helm release",
    "$ kubectl -n prod rollout undo deploy/x  # back one": "the Kubernetes workload deploy/x",
    "kubectl rollout undo deployment web \\\n  --to-revision=<REVISION>": "the Kubernetes workload deployment/web",
    "kubectl rollout undo deployment -l app=shop": "the Kubernetes workload app=shop",
    "kubectl set image deployment/web app=shop:v1.2.3 proxy=nginx:1": "the Kubernetes workload deployment/web",
    "kubectl argo rollouts undo web": "the Argo rollout web",
    "cd /srv && TAG=v1 sudo -u deploy docker compose -f prod.yml up -d --build": "the Docker Compose project",
    'ssh web1 "cd /srv && git checkout v1 && docker-compose up -d db api"': "the Docker Compose project (db, api)",
    "aws --region eu-west-1 ecs update-service --service api --task-definition api:<N>": "the ECS service api",
    "aws lambda update-alias --function-name pay --name live --function-version 3": "the Lambda function pay",
    "gcloud run services update-traffic tickets --to-revisions <GOOD_REVISION>=100": "the Cloud Run service tickets",
    "heroku rollback v42 -a shop | tee rollback.log": "the Heroku app shop",
    "heroku rollback v42 --remote production": "the Heroku app",
    "vercel rollback dpl_1 -t $TOKEN -S acme": "production on Vercel",
    "helm rollback laundry --history-max 10": "the Helm release laundry",
    "kubectl rollout undo sts/db --request-timeout=30s": "the Kubernetes workload sts/db",
    "argocd app rollback shop 3 --grpc-web": "the Argo CD application shop",
    "flyctl deploy --image $(cat previous) --app=shop": "the Fly.io app shop",
    "npx -y wrangler@latest rollback --message 'bad release'": "the Cloudflare Worker",
    "wrangler versions deploy <id>@100% --name edge -y": "the Cloudflare Worker edge",
    """netlify api restoreSiteDeploy --data '{"site_id": "1", "deploy_id": "2"}'""": "the Netlify site",
    "render deploys create srv-1 --commit $SHA --confirm": "the Render service srv-1",
    "vercel promote [deployment-url] --yes": "production on Vercel",
}
ACTIONS = {
    "kubectl scale sts db --replicas=0": ("hosting.scale", {"replicas": 0, "workload": "sts/db"}),
    "kubectl scale deploy/$APP --replicas $N": ("hosting.scale", {"replicas": "{inputs.replicas}"}),
    "kubectl rollout restart deployment/web": ("hosting.restart", {"workload": "deployment/web"}),
    "kubectl rollout pause deployment/<name>": ("hosting.pause_rollout", None),
    "az webapp deployment slot swap -g shop -n web -s staging": ("hosting.rollback", TARGET),
    "vercel alias set <url> shop.example.com": ("hosting.switch_alias", {"alias": "shop.example.com", **TARGET}),
    "gh workflow run displays.yml": ("code.dispatch_unmarked", {"workflow": "displays.yml"}),
    'gh workflow run "Deploy production"': ("code.dispatch_unmarked", {"workflow": "{inputs.workflow}"}),
    'gh workflow run d.yml -r main -f v=$LAST_GOOD_VERSION -F tag=v1.2.3 -f why=<reason> -f hosts=a,b -f x=""': (
        "code.dispatch_unmarked",
        {
            "workflow": "d.yml",
            "ref": "main",
            "inputs": {
                "v": "{target.version}",
                "tag": "{inputs.tag}",
                "why": "{inputs.reason}",
                "hosts": "a,b",
                "x": "",
            },
        },
    ),
    "glab ci run -b main --variables WORKFLOW:undo,env:prod": (
        "code.dispatch_workflow",
        {"workflow": "undo", "ref": "main", "inputs": {"env": "prod"}},
    ),
    "git revert -m 1 --no-edit abc1234": ("code.revert_pull_request", {"pull_request": "{inputs.pull_request}"}),
    "redis-cli -h cache --scan --pattern 'share:*' | xargs -r redis-cli DEL": (
        "cache.delete_prefix",
        {"prefix": "share:"},
    ),
    "redis-cli FLUSHALL": ("cache.flush", None),
    "psql $DATABASE_URL -f down.sql": ("database.run_script", {"script": "{inputs.script}"}),
    "npm run db:rollback": ("database.run", {"command": "db-rollback"}),
    "ldcli flags toggle-off --project shop --flag checkout": ("flags.flags_off", {"flags": ["checkout"]}),
    "neon branches restore main ^self@2026-01-01T00:00:00Z --preserve-under-name old": (
        "database.restore",
        {"time": "{inputs.time}"},
    ),
}


def fence(script: str) -> str:
    return f"```bash\n{script}\n```"
