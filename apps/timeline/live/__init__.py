from apps.timeline.live.hub import credential_validator
from apps.timeline.live.stream import (
    as_json,
    bind_credential,
    build_event_stream,
    build_fragment_response,
    build_fragment_stream,
    build_unbuffered_response,
    get_resume_seq,
)
from apps.timeline.live.topics import EVENT_PAGE_SIZE, Topic, event_feed, get_latest_seq, live_topic
