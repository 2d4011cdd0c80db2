"""The protocol's client for Python appends to a stream, follows it, stops, and resumes."""

import os
from threading import Timer

from durable_streams import DurableStream, stream


def numbers(start, end):
    return [{"n": n} for n in range(start, end)]


def follow(url, offset, live, count):
    """Follows a stream until it has so many items; answers them, and where it stopped."""
    items = []
    with stream(url, offset=offset, live=live) as response:
        for event in response.iter_events():
            items += event.data
            if len(items) >= count:
                return items, event.next_offset
    raise AssertionError(f"{live} ended after {items}")


for live in ("long-poll", "sse"):
    url = f"{os.environ['STREAMS_URL']}/v1/stream/python/{live}"
    with DurableStream.create(url, content_type="application/json") as handle:
        handle.append({"n": 0})
        Timer(0.5, handle.append, [{"n": 1}]).start()
        items, offset = follow(url, "-1", live, 2)
        assert items == numbers(0, 2), items

        # Items written while nobody reads are there for the reader that comes back.
        for item in numbers(2, 50):
            handle.append(item)
        last_append = Timer(0.5, handle.append, [{"n": 50}])
        last_append.start()
        items, _ = follow(url, offset, live, 49)
        # The reader can get the item before the writer gets its response, and the handle must stay open until then.
        last_append.join()
        assert items == numbers(2, 51), items
    print(f"the client for Python appends, follows and resumes by {live}")
