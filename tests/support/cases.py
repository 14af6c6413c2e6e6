"""Parts of the tests that use `unittest`."""

import contextlib
import os
import shutil
import tempfile
import unittest
from collections.abc import Iterator
from pathlib import Path

slow = unittest.skipUnless(os.environ.get("YAKT_SLOW"), "`.ci/release brokers` runs it")


@contextlib.contextmanager
def scratch_folder(prefix: str, result: unittest.TestResult) -> Iterator[Path]:
    """The folder of one test. It stays after a failure."""
    folder, faults = Path(tempfile.mkdtemp(prefix=prefix)), len(result.failures) + len(result.errors)
    try:
        yield folder
    finally:
        if faults == len(result.failures) + len(result.errors):
            shutil.rmtree(folder)
        else:
            print(f"the logs are in {folder}")
