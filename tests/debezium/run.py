"""The scenarios of scripts/debezium that start servers."""

import signal
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from compare import compare_with_debezium, compare_with_recording, record
from servers import Servers
from speed import measure_speed
from switch import switch

SCENARIOS = {
    "record": record,
    "recorded": compare_with_recording,
    "compare": compare_with_debezium,
    "switch": switch,
    "speed": measure_speed,
}


def main(scenario: str, *binaries: str) -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="tidewire-debezium-") as folder, ExitStack() as stack:
        try:
            SCENARIOS[scenario](Servers(Path(folder), stack), *(Path(binary).resolve() for binary in binaries))
        except Exception:
            for name in "connect", "site":
                for log in Path(folder).glob(f"{name}/log"):
                    print(f"The end of the log of {name}:\n{log.read_text()[-3000:]}")
            raise


if __name__ == "__main__":
    main(*sys.argv[1:])
