"""A task for Celery. As a program, it has a worker add two numbers."""

import os
import sys
from celery import Celery

ADDRESS = f"redis://127.0.0.1:{os.environ['PORT']}"
app = Celery("celery_tasks", broker=ADDRESS, backend=ADDRESS)


@app.task(name="add")
def add(a, b):
    return a + b


if __name__ == "__main__":
    result = add.delay(int(sys.argv[1]), int(sys.argv[2]))
    print("sent", flush=True)
    print(result.get())
