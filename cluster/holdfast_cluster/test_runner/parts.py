"""Runs the parts of a test run side by side. Each part starts when the parts that it needs have succeeded."""

import threading
import time
import traceback
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Callable

from holdfast_cluster.builds import PROGRESS_SECONDS, minutes
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.processes import end_all_sessions
from holdfast_cluster.test_runner.reports import Counts

_printing = threading.Lock()


def say(text: str) -> None:
    with _printing:
        print(text, flush=True)


@dataclass
class Part:
    """A build or a run of tests. `work` returns its Counts, or None if it runs no tests; it raises ClusterError.

    The part waits for the parts in `needs` and in `after`. It is left out if one in `needs` has failed.
    """

    name: str
    work: Callable
    needs: tuple = ()
    after: tuple = ()
    # Returns how much is done, such as "3 of 40 modules", or "" if that is unknown.
    progress: Callable = str
    counts: Counts = field(default_factory=Counts)
    # Seconds since the start of the run; None if the part has not begun, or not ended.
    began: float | None = None
    ended: float | None = None
    done: threading.Event = field(default_factory=threading.Event)

    @property
    def result(self) -> str:
        if self.ended is None:
            return "not run"
        if self.counts.passed:
            return f"{self.counts.passed} passed, {len(self.counts.problems)} failed"
        return "failed" if self.counts.problems else "skipped" if self.counts.skipped else "done"

    def run(self, clock: Callable[[], float]) -> None:
        try:
            for other in (*self.needs, *self.after):
                other.done.wait()
            if all(other.ended is not None and not other.counts.problems for other in self.needs):
                self.began = clock()
                say(f"{minutes(self.began):>6}  {self.name}: started")
                self.counts = self._work()
                self.ended = clock()
                say(f"{minutes(self.ended):>6}  {self.name}: {self.result}")
        except KeyboardInterrupt:
            pass  # The main thread reports the interruption.
        finally:
            self.done.set()

    def _work(self):
        try:
            return self.work() or Counts()
        except ClusterError as error:
            say(f"{self.name}: {error}")
            return Counts(problems=[f"{self.name}: {str(error).splitlines()[0].rstrip(':')}; see above"])
        except Exception as error:  # A defect of the runner must fail the run, not only end this thread.
            say(traceback.format_exc())
            return Counts(problems=[f"{self.name}: {error!r}"])


def run_parts(parts: Sequence[Part]) -> Counts:
    """Runs `parts`, then prints the table of their times. Returns the Counts of all."""
    start = time.monotonic()

    def clock():
        return time.monotonic() - start

    try:
        for part in parts:
            threading.Thread(target=part.run, args=(clock,), daemon=True).start()
        for part in parts:
            while not part.done.wait(PROGRESS_SECONDS):
                running = [
                    f"{other.name} {other.progress()}".strip()
                    for other in parts
                    if other.began is not None and not other.done.is_set()
                ]
                say(f"{minutes(clock()):>6}  running: {'; '.join(running)}")
    finally:
        end_all_sessions()
    say(f"\n{'part':<26}{'start':>6}{'end':>7}{'minutes':>9}  result")
    for part in parts:
        times = (
            ""
            if part.ended is None
            else (f"{minutes(part.began):>6}{minutes(part.ended):>7}{(part.ended - part.began) / 60:>9.1f}")
        )
        say(f"{part.name:<26}{times:<22}  {part.result}")
    say(f"{'all, side by side':<26}{minutes(0):>6}{minutes(clock()):>7}{clock() / 60:>9.1f}\n")
    return sum((part.counts for part in parts), Counts())
