"""A minimal RESP2 and RESP3 client that keeps the wire type of every reply."""

import socket
from typing import NamedTuple

HOST = "127.0.0.1"
AGGREGATES = {"*": 1, "~": 1, ">": 1, "%": 2}


class Reply(NamedTuple):
    """`kind` is the type byte, or a word if no reply arrived. An aggregate's value is a flat tuple, also for a map."""

    kind: str
    value: object

    @property
    def is_error(self):
        return self.kind in ("-", "!")

    @property
    def is_aggregate(self):
        return isinstance(self.value, tuple)

    @property
    def is_missing(self):
        return len(self.kind) > 1

    def plain(self):
        if self.is_error or self.is_missing:
            raise AssertionError(f"the server replied {self}")
        if self.is_aggregate:
            return [item.plain() for item in self.value]
        return int(self.value) if self.kind == ":" else self.value

    def __str__(self):
        if self.is_missing:
            return f"({self.kind}{'' if self.value is None else f' {self.value!r}'})"
        if self.is_aggregate:
            more = f", ... {len(self.value)} in all" if len(self.value) > 24 else ""
            return f"{self.kind}[{', '.join(map(str, self.value[:24]))}{more}]"
        if self.value is None:
            return f"{self.kind}nil"
        return self.kind + (quote(self.value) if self.kind in "$=" else repr(self.value)[2:-1])


OK = Reply("+", b"OK")
QUEUED = Reply("+", b"QUEUED")


def to_bytes(word):
    return word if isinstance(word, bytes) else str(word).encode()


def encode(command):
    words = [to_bytes(word) for word in command]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def quote(word):
    """Quotes as redis-cli and the files in cases/ expect."""
    text = "".join(chr(byte) if 32 <= byte < 127 and byte not in b'"\\' else f"\\x{byte:02x}" for byte in word[:400])
    return f'"{text}"' + (f"... ({len(word)} bytes)" if len(word) > 400 else "")


def show(command):
    words = map(to_bytes, command)
    return " ".join(word.decode() if len(word) < 100 and word.translate(None, b"-+.:_*(").isalnum() else quote(word)
                    for word in words)


def parse(stream):
    line = stream.readline()
    if not line:
        raise EOFError
    if not line.endswith(b"\r\n"):
        raise ValueError(line[:80])
    kind, text = chr(line[0]), line[1:-2]
    if kind in "+-:,#(":
        return Reply(kind, text)
    if line == b"_\r\n" or (kind in "$*" and text == b"-1"):
        return Reply(kind, None)
    if text.isdigit() and kind in "$=!":
        data = stream.read(int(text) + 2)
        if data[int(text):] != b"\r\n":
            raise ValueError(line + data[:80])
        return Reply(kind, data[:-2])
    if text.isdigit() and kind in AGGREGATES:
        return Reply(kind, tuple(parse(stream) for _ in range(int(text) * AGGREGATES[kind])))
    raise ValueError(line[:80])


class Connection:
    def __init__(self, port, timeout=30):
        self.socket = socket.create_connection((HOST, port), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream = self.socket.makefile("rb")
        self.failure = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.stream.close()
        self.socket.close()

    def send(self, data):
        try:
            self.socket.sendall(data)
        except OSError:
            # The server may have sent an error before it closed the connection. The next read shows either.
            pass

    def read(self):
        if not self.failure:
            try:
                return parse(self.stream)
            except TimeoutError:
                self.failure = Reply("no reply", None)
            except (EOFError, OSError):
                self.failure = Reply("closed", None)
            except ValueError as error:
                self.failure = Reply("malformed", error.args[0])
        return self.failure

    def pipeline(self, commands):
        self.send(b"".join(map(encode, commands)))
        return [self.read() for _ in commands]

    def call(self, *command):
        return self.pipeline([command])[0]

    def __call__(self, *command):
        """Returns the reply as a plain value, and fails on an error."""
        reply = self.call(*command)
        assert not reply.is_error and not reply.is_missing, f"{show(command)[:200]}: {reply}"
        return reply.plain()
