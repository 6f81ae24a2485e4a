# BEGIN Rollback Portal hold
# These services were rolled back, and ignore new images while this block exists.
# To deploy again, roll forward in the portal, or delete this block (or the file, if it has nothing else).
# Replaces: 0d48a92e89a1 4e65a1b51e69
x-rollback-portal-warning: $ROLLBACK_PORTAL_HOLD_BLOCKS_NEW_IMAGES_UNTIL_YOU_REMOVE_IT
services:
  "web":
    image: acme/shop@sha256:0a75d96674ca4f190f004302fe3e7c45fedca2ab65c83adf3ab760a6d4ff8ac1
    pull_policy: missing
    build: !reset null
# END Rollback Portal hold
