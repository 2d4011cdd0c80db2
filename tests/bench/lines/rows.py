"""Generates the rows. A row depends only on its number, so every system and every run gets the same data."""

import functools
import json
import random
from collections.abc import Callable

Rows = dict[str, bytes]
Values = Callable[[int], bytes]
VALUE_BYTES = 271
FIRST_NAMES = ["Amara", "Bruno", "Chen", "Dagny", "Elif", "Farid", "Greta", "Hiro", "Ines", "Jonas", "Kavya", "Liam"]
LAST_NAMES = ["Almeida", "Berg", "Costa", "Dubois", "Eriksen", "Fischer", "Gupta", "Haddad", "Ito", "Jansen", "Kowalski"]


def key_of(number: int) -> str:
    return f"order-{number:08}"


@functools.cache
def json_value(number: int) -> bytes:
    """Returns an order of VALUE_BYTES on average, with fixed field names, a few common words, and random numbers."""
    draw = random.Random(number)
    lines = [{"product": draw.randrange(10_000, 20_000), "count": draw.randint(1, 4), "cents": draw.randrange(199, 30_000)}
             for _ in range(draw.randint(1, 3))]
    order = {
        "number": 1_000_000 + number,
        "placed": f"2025-03-14T{number // 3600 % 24:02}:{number // 60 % 60:02}:{number % 60:02}.{draw.randrange(1000):03}Z",
        "shop": draw.randrange(10, 60),
        "state": draw.choice(["open", "authorized", "packed", "delivered"]),
        "buyer": {"name": f"{draw.choice(FIRST_NAMES)} {draw.choice(LAST_NAMES)}", "country": draw.choice(["DE", "FR", "JP", "US"])},
        "payment": f"pay_{draw.randbytes(8).hex()}",
        "express": draw.random() < 0.2,
        "lines": lines,
    }
    return json.dumps(order, separators=(",", ":")).encode()


@functools.cache
def random_value(number: int) -> bytes:
    return random.Random(number).randbytes(VALUE_BYTES)


VALUES: dict[str, Values] = {"JSON": json_value, "random": random_value}
