"""Wagtail's migrations, rows for them to work on, and a client that keeps writing."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import django
import psycopg
from django.conf import settings
from django.db import connection
from django.db.migrations.executor import MigrationExecutor
from pipeline import Session

APPS = [
    *(f"wagtail.{name}" for name in ("contrib.forms", "contrib.redirects", "embeds", "sites", "users", "documents", "images", "search", "admin")),
    *(f"django.contrib.{name}" for name in ("admin", "auth", "contenttypes", "sessions", "postgres")),
    "wagtail",
    "taggit",
]
# Migrations expect these tables to contain only what they have put there.
SELF_FILLING = {
    "django_migrations", "django_content_type", "auth_permission", "wagtailcore_collection", "wagtailcore_locale", "wagtailcore_workflowpage",
    "wagtailsearch_indexentry",
}
# An SQL expression for a value of each type in row number n. Later migrations read some texts as JSON.
SAMPLES = {
    "text": """'{"content_type": 1, "title": "é", "n": ' || n || '}'""",
    "varchar": "'v' || n",
    "jsonb": "jsonb_build_object('n', n)",
    "bool": "n = 1",
    "timestamptz": "'2020-02-29 12:00:00.25+02'",
    "date": "'2020-02-29'",
    "uuid": "md5(n::text)",
    "tsvector": "'word:1'",
}
# The name and the type of each column without a sequence, and a query for the values that its foreign key allows.
COLUMNS = """
    SELECT a.attname, typname, 'SELECT ' || quote_ident(target.attname) || ' FROM ' || confrelid::regclass
    FROM pg_attribute a JOIN pg_type ON pg_type.oid = atttypid
    LEFT JOIN pg_constraint ON conrelid = attrelid AND contype = 'f' AND conkey[1] = attnum
    LEFT JOIN pg_attribute target ON target.attrelid = confrelid AND target.attnum = confkey[1]
    WHERE a.attrelid = %s::regclass AND a.attnum > 0 AND a.attidentity = ''
"""
# A column of each table that can be assigned to itself.
FIRST_COLUMNS = "SELECT table_name, min(column_name) FROM information_schema.columns WHERE table_schema = 'public' GROUP BY 1"


def migrate(source: Session) -> Iterator[str]:
    """Applies one migration at each step, and yields its name."""
    info = source.info
    address = {"HOST": info.host, "PORT": info.port, "NAME": info.dbname, "USER": info.user, "PASSWORD": info.password}
    database = {"ENGINE": "django.db.backends.postgresql", **address}
    settings.configure(INSTALLED_APPS=APPS, DATABASES={"default": database}, SECRET_KEY="unused", STATIC_URL="/static/")
    django.setup()
    executor = MigrationExecutor(connection)
    state = executor.migrate([], plan=[])
    for migration, _ in executor.migration_plan(executor.loader.graph.leaf_nodes()):
        state = executor.apply_migration(state, migration)
        yield str(migration)


def fill_empty_tables(source: Session) -> None:
    """Adds three rows to each. A table whose constraints refuse them is tried again after the next migration."""
    for table, _ in source.execute(FIRST_COLUMNS).fetchall():
        if table in SELF_FILLING or source.execute(f'SELECT FROM "{table}" LIMIT 1').rowcount:
            continue
        values = {
            f'"{name}"': f"({allowed} ORDER BY 1 OFFSET (n - 1) % (SELECT greatest(count(*), 1) FROM ({allowed}) a) LIMIT 1)"
            if allowed else f"({SAMPLES.get(kind, 'n')})::{kind}"
            for name, kind, allowed in source.execute(COLUMNS, [table])
        }
        if not values:
            continue
        rows = f"SELECT {', '.join(values.values())} FROM generate_series(1, 3) n"
        with suppress(psycopg.IntegrityError):
            source.execute(f'INSERT INTO "{table}" ({", ".join(values)}) {rows} ON CONFLICT DO NOTHING')


class Load:
    """Moves amounts between two tables, and rewrites one row of every table. The other rows only change by migration."""

    def __init__(self, source: Session, copy: Session) -> None:
        self.source, self.copy, self.transactions = source, copy, 0
        self.failure: Exception | None = None
        for table in "debits", "credits":
            source.execute(f"CREATE TABLE {table} (id int PRIMARY KEY, amount int); INSERT INTO {table} VALUES (1, 0)")
        # In a deadlock with a migration, this client gives way.
        source.execute("SET lock_timeout = '100ms'")

    def write(self) -> None:
        for table, column in self.source.execute(FIRST_COLUMNS).fetchall():
            with suppress(psycopg.errors.LockNotAvailable, psycopg.errors.UndefinedTable, psycopg.errors.UndefinedColumn):
                self.source.execute(
                    "UPDATE debits SET amount = amount + 1;"
                    f'UPDATE "{table}" SET "{column}" = "{column}" WHERE ctid = (SELECT ctid FROM "{table}" t ORDER BY t::text LIMIT 1);'
                    "UPDATE credits SET amount = amount + 1"
                )
                self.transactions += 1
            with suppress(psycopg.errors.UndefinedTable):
                amounts = self.copy.execute("SELECT (SELECT amount FROM debits), (SELECT amount FROM credits)").fetchall()[0]
                assert amounts[0] == amounts[1], f"the copy shows a part of a transaction: {amounts}"

    @contextmanager
    def running(self) -> Iterator[None]:
        stopping = threading.Event()

        def run() -> None:
            try:
                self.write()
                while not stopping.wait(0.05):
                    self.write()
            except (psycopg.Error, AssertionError) as error:
                self.failure = error

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        try:
            yield
        finally:
            stopping.set()
            thread.join()
        if self.failure:
            raise self.failure
