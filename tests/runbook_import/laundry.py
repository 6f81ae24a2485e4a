"""A runbook with two alternatives and a section of unclear purpose, and the lines of its sections."""

from __future__ import annotations

RUNBOOK = b"""# Laundry rollback

## Rollback

### Option A: Helm

1. Announce the change in the channel
2. Go back one release:
   ```bash
   helm history laundry
   helm rollback laundry 4 --wait
   ```

### Option B: Console

1. Open the console
2. Roll back to the previous deployment

## Queue workers

```bash
systemctl restart laundry-worker
```

## Notes

The laundry opens at six.
"""
HELM, HELM_STEP, CONSOLE, CONSOLE_STEP, WORKERS, NOTES = 5, 8, 14, 17, 19, 25
