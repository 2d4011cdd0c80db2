"""Checks that scripts/scaling measures each command and request, or says why it does not."""

import json
import re
import runpy
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LISTS = runpy.run_path(str(ROOT / "scripts/scaling_probes.py"))
PROBES = [probe.text for name in ("REQUESTS", "COMMANDS", "COMMANDS_WITH_PEER") for probe in LISTS[name]]
LEFT_OUT = [name for names in LISTS["LEFT_OUT"].values() for name in names.split(", ")]


def begins_with(text, command):
    return f"{text} ".startswith(f"{command} ")


class ScalingTest(unittest.TestCase):
    def test_each_command_is_measured_or_left_out_for_a_reason(self):
        commands = re.findall(r"(?m)^#+ `(.*)`$", (ROOT / "docs/reference/commands.md").read_text())
        self.assertGreater(len(commands), 100)
        # The heading of a group is covered by those of its commands.
        missing = [
            command
            for command in commands
            if not any(begins_with(text, command) for text in PROBES + LEFT_OUT)
            and not any(begins_with(command, name) for name in LEFT_OUT)
        ]
        self.assertEqual(missing, [])

    def test_each_request_is_measured_or_left_out_for_a_reason(self):
        paths = json.loads((ROOT / "tidewire/http/src/openapi.json").read_text())["paths"]
        known = [text.partition("?")[0] for text in (*PROBES, *LEFT_OUT, *LISTS["SENT_BY_COMMANDS"])]
        missing = [
            f"{method.upper()} {path}"
            for path, methods in paths.items()
            for method in methods.keys() - {"parameters"}
            # Admin requests are measured through their commands, and /v1/stream is another name for the streams of one tree.
            if not path.startswith(("/v1/admin/", "/v1/stream"))
            and not any(re.fullmatch(f"{method.upper()} {re.sub('{.*?}', '.+', path)}", text) for text in known)
        ]
        self.assertEqual(missing, [])


if __name__ == "__main__":
    unittest.main()
