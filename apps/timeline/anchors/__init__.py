from apps.timeline.anchors.webhooks import DeliveryError, deliver_pending_anchors
from apps.timeline.anchors.writer import TICK_SECONDS, matches_chain, read_latest_anchors, write_due_anchors
