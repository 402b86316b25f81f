"""The feed. After a kill of the agent, it goes on behind the last event that the caller got."""

import base64
from collections.abc import Iterator
from datetime import datetime

from ._client import Client
from ._connection import Message


def changes_of(client: Client, path: str, since: str | datetime | None, follow: bool) -> Iterator[Message]:
    if isinstance(since, datetime):
        since = f"t{int(since.timestamp() * 1000)}"
    request = {"call": "changes", "path": path, "follows": bool(follow)}
    request["since"] = client.call(request) if since is None else since

    def events() -> Iterator[Message]:
        for event, _ in client.stream(lambda: request):
            if event is not None:
                request["since"] = event["position"]
                for field in "path", "from":
                    if exact := event.get(f"{field}Base64"):
                        event[field] = base64.b64decode(exact).decode("utf-8", "surrogateescape")
                yield event

    return events()
