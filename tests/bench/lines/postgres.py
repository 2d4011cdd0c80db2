"""Runs two PostgreSQL servers with a publication and a subscription, and sends them simple queries."""

import shutil
import struct
from pathlib import Path

from rows import Rows
from testbed import SOURCE, TARGET, Testbed, address_of

PORT, USER, PROTOCOL_VERSION = 5432, "postgres", 3 << 16
TABLE = "create table orders (key text primary key, value bytea not null)"
SETTINGS = ("logical replication of one table over TLS, with `wal_level = logical` and otherwise default settings. The subscription has "
            "`binary = true`, so values are not sent in hexadecimal. The target does not wait for its syncs, except for confirmed writes.")


def find_postgres() -> Path | None:
    """Returns the server on the PATH, or the newest one of Debian's packages."""
    if on_path := shutil.which("postgres"):
        return Path(on_path).resolve()
    return max(Path("/usr/lib/postgresql").glob("*/bin/postgres"), key=lambda path: float(path.parts[-3]), default=None)


class PostgresClient:
    def __init__(self, testbed: Testbed, host: int) -> None:
        self.socket = testbed.connect(host, PORT)
        self.replies = testbed.stack.enter_context(self.socket.makefile("rb"))
        self.exchange(b"", struct.pack("!I", PROTOCOL_VERSION) + f"user\0{USER}\0\0".encode())

    def exchange(self, kind: bytes, message: bytes) -> list[str]:
        """Sends a message, and returns the rows of the reply. They must have one column, which is not null."""
        self.socket.sendall(kind + struct.pack("!I", len(message) + 4) + message)
        rows: list[str] = []
        while header := self.replies.read(5):
            body = self.replies.read(int.from_bytes(header[1:], "big") - 4)
            match header[:1]:
                case b"D":
                    rows.append(body[6:].decode())
                case b"Z":
                    return rows
                case b"E" if b"\0C57P03\0" in body:
                    raise ConnectionRefusedError("PostgreSQL is still starting")
                case b"E":
                    raise RuntimeError("PostgreSQL: " + body.replace(b"\0", b" ").decode())
        raise RuntimeError("PostgreSQL closed the connection")

    def query(self, text: str) -> list[str]:
        return self.exchange(b"Q", text.encode() + b"\0")

    def write(self, rows: Rows) -> None:
        self.query("insert into orders values " + ",".join(f"('{key}', '\\x{value.hex()}')" for key, value in rows.items()))

    def has(self, key: str) -> bool:
        return bool(self.query(f"select 1 from orders where key = '{key}'"))

    def read_all(self) -> Rows:
        pairs = (row.split() for row in self.query("select key || ' ' || encode(value, 'hex') from orders"))
        return {key: bytes.fromhex(value) for key, value in pairs}


class PostgresServers:
    def __init__(self, program: Path, testbed: Testbed) -> None:
        self.program, self.testbed, self.folder = program, testbed, testbed.folder / "postgres"
        self.certificate, key = testbed.certificate()
        self.folder.mkdir()
        for path in self.folder, self.certificate, key:
            shutil.chown(path, USER)
        data = self.folder / str(SOURCE)
        testbed.run(SOURCE, program.with_name("initdb"), "--no-sync", "--auth=trust", "--no-locale", "--encoding=UTF8", data, user=USER)
        testbed.run(SOURCE, "cp", "-a", data, self.folder / str(TARGET), user=USER)
        with (data / "pg_hba.conf").open("a") as rules:
            rules.write(f"hostssl all all {address_of(TARGET)}/32 trust\n")
        source = self.start(SOURCE, "--wal_level=logical", "--ssl=on", f"--ssl_cert_file={self.certificate}", f"--ssl_key_file={key}")
        source.query("create publication orders for table orders")
        source.query("select 1 from pg_create_logical_replication_slot('orders', 'pgoutput')")

    def start(self, host: int, *settings: str) -> PostgresClient:
        self.testbed.serve(host, self.program, "-D", self.folder / str(host), f"--port={PORT}", "--listen_addresses=0.0.0.0",
                           "--unix_socket_directories=", *settings, user=USER)
        self.testbed.wait_for("PostgreSQL to start", lambda: self.client(host))
        client = self.client(host)
        client.query(TABLE)
        return client

    def start_target(self) -> None:
        # The path starts at the data directory, and so needs no quoting.
        source = f"host={address_of(SOURCE)} port={PORT} user={USER} sslmode=verify-full sslrootcert=../../{self.certificate.name}"
        self.start(TARGET).query(f"create subscription orders connection '{source}' publication orders "
                                 "with (create_slot = false, copy_data = false, binary = true)")

    def client(self, host: int) -> PostgresClient:
        return PostgresClient(self.testbed, host)

    def confirming_client(self) -> PostgresClient:
        self.client(TARGET).query("alter subscription orders set (synchronous_commit = on)")
        source = self.client(SOURCE)
        # Other clients still wait only for the source's disk.
        source.query("alter system set synchronous_commit = local")
        source.query("alter system set synchronous_standby_names = orders")
        source.query("select pg_reload_conf()")
        self.testbed.wait_for("a synchronous standby", lambda: source.query("select 1 from pg_stat_replication where sync_state = 'sync'"))
        source.query("set synchronous_commit = on")
        return source
