"""Follows docs/guides/from-redis.md in one shell, by the same rules as tidewire/tests/processes/guides.rs.

Every command of an `sh` block must succeed. If a `text` block follows, the step only reads, and is repeated until its output
has those lines in order, with `...` for any text. Only the ports are replaced.
"""

import os
import re
import signal
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

import servers

PORTS = [6379, 6380, 6381, 7400, 7401, 7410, 7411]


def steps():
    """Returns the commands of each block with their sample output. Ports are replaced by free ones."""
    ports = {port: servers.free_port() for port in PORTS}
    page = (servers.ROOT / "docs/guides/from-redis.md").read_text()
    page = re.sub(r"\b\d{4}\b", lambda number: str(ports.get(int(number[0]), number[0])), page)
    found = []
    for block in page.split("```")[1::2]:
        language, text = block.split("\n", 1)
        if language == "text":
            found[-1][1] = text
        else:
            assert language == "sh", "the guide has a block that is neither commands nor output"
            # No command may fall back to a default address.
            for line in text.splitlines():
                assert "redis-cli" not in line or re.search(r"-p \d{5}\b", line), f"no known port in: {line}"
            found.append([text, None])
    return found


def shows(output, sample):
    lines = (" ".join(line.split()) for line in output.splitlines())
    patterns = (".*".join(re.escape(" ".join(part.split())) for part in line.split("...")) for line in sample.splitlines())
    return all(any(re.fullmatch(pattern, line) for line in lines) for pattern in patterns)


@contextmanager
def terminal(binary):
    """Yields a function that runs commands in a shell, and returns whether all succeeded, and their output."""
    with servers.scratch() as name:
        folder = Path(name)
        for part in "work", "bin":
            (folder / part).mkdir()
        (folder / "bin/tidewire").symlink_to(binary)
        environment = {**servers.environment(), "PATH": f"{folder / 'bin'}:{os.environ['PATH']}", "STEP": name}

        def execute(commands):
            (folder / "commands").write_text(f"trap 'failed=1' ERR\n{commands}\ntrap - ERR\n")
            (folder / "failed").write_text("")
            shell.stdin.write(b'failed=0; . "$STEP/commands" </dev/null >"$STEP/output" 2>&1; echo $failed >"$STEP/failed"\n')
            servers.eventually(commands, (folder / "failed").read_text, 180)
            return (folder / "failed").read_text().strip() == "0", (folder / "output").read_text(errors="replace")

        with subprocess.Popen(["bash"], cwd=folder / "work", env=environment, stdin=subprocess.PIPE, bufsize=0,
                              start_new_session=True) as shell:
            try:
                yield execute
            finally:
                os.killpg(shell.pid, signal.SIGKILL)


def follow(execute, commands, sample):
    deadline = time.monotonic() + 60
    while True:
        succeeded, output = execute(commands)
        if succeeded and shows(output, sample or ""):
            return output
        assert sample and time.monotonic() < deadline, f"{commands}printed:\n{output}\nthe guide shows:\n{sample or ''}"
        time.sleep(0.2)


def run(options):
    found = steps()
    if servers.is_redis(options.binary):
        print("LEFT OUT: Redis cannot stand in for the tidewire command")
        return True
    with terminal(options.binary) as execute:
        for commands, sample in found:
            follow(execute, commands, sample)
    print(f"{len(found)} steps")
    return True
