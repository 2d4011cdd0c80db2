"""The jobs of frameworks.py in Celery. Run as a program, it enqueues those that it is given."""

import os
import sys
import time
from pathlib import Path

from celery import Celery

app = Celery("celery_app", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])
app.conf.update(task_acks_late=True, worker_prefetch_multiplier=1, broker_transport_options={"visibility_timeout": 20})


def record(event, name):
    with open("events", "a") as events:
        events.write(f"{event} {name} {time.time()}\n")


@app.task(bind=True, name="job", max_retries=2, default_retry_delay=1)
def job(task, name):
    hangs = Path("hang").exists()
    record("start", name)
    if hangs:
        time.sleep(600)
    if name == "failing" or name == "retried" and task.request.retries < 2:
        raise task.retry(exc=ValueError("x" * 5000))
    record("done", name)


if __name__ == "__main__":
    for name in sys.argv[1:]:
        record("queued", name)
        job.apply_async([name], countdown=3 if name == "delayed" else None)
