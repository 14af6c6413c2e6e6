"""Starts child processes, waits for them, and ends them."""

import functools
import subprocess
import time
from collections.abc import Callable, Iterable
from http.client import HTTPException
from pathlib import Path
from typing import Any, TypeVar

ROOT = Path(__file__).resolve().parents[2]
T = TypeVar("T")


def until(
    what: str,
    condition: Callable[[], T],
    seconds: float = 90,
    pause: float = 0.1,
    ignored: tuple[type[Exception], ...] = (OSError, HTTPException),
) -> T:
    """The first true value of `condition`. By default, a server that does not answer counts as false."""
    deadline = time.monotonic() + seconds
    last: object = None
    while time.monotonic() < deadline:
        try:
            if last := condition():
                return last
        except ignored as error:
            last = error
        time.sleep(pause)
    raise AssertionError(f"not within {seconds} s: {what} (last result: {last!r})")


def capture(command: Iterable[object], timeout: float | None, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=timeout, check=False, **options)


@functools.cache
def classpath(release: str, timeout: float | None = None) -> str:
    """Fetches a release of Kafka."""
    done = capture([ROOT / "examples/kafka/classpath", release], timeout)
    if done.returncode:
        raise RuntimeError(f"Kafka {release} could not be fetched:\n{done.stderr}")
    return done.stdout


def spawn(command: Iterable[object], log: Path, **options: Any) -> subprocess.Popen[bytes]:
    with log.open("ab") as file:
        return subprocess.Popen(list(map(str, command)), stdout=file, stderr=file, **options)


def kill(child: subprocess.Popen[bytes]) -> None:
    child.kill()
    child.wait()


class Logged:
    """A process that can start several times, and appends to one log."""

    def __init__(self, log: Path) -> None:
        self.log = log
        self.child: subprocess.Popen[bytes] | None = None

    def launch(self, command: Iterable[object], **options: Any) -> None:
        self.begin = self.log.stat().st_size if self.log.exists() else 0
        self.child = spawn(command, self.log, **options)

    def output(self) -> str:
        """The log since the last start."""
        return self.log.read_bytes()[self.begin :].decode(errors="replace")

    def runs(self) -> bool:
        return self.child is not None and self.child.poll() is None

    def kill(self) -> None:
        if self.child:
            kill(self.child)
