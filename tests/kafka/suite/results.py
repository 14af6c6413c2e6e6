"""The results in the folder of a run, and their comparison with the known failures."""

import json
from pathlib import Path

KNOWN = Path(__file__).with_name("failures.txt")


def title(case: dict) -> str:
    return f"{case['class'].rpartition('.')[2]}#{case['method']}"


def line(case: dict) -> str:
    return f"{case['status']} {title(case)} {case['ms'] / 1000:.0f} s {' '.join(case['message'].split())[:400]}"


class Results:
    """The newest result of each case. A line of the file has the cases of one `CLASS#PATTERN`."""

    def __init__(self, folder: Path):
        self.file, self.cases, self.finished = folder / "results.jsonl", {}, set()
        self.known = [it.split(maxsplit=1) for it in KNOWN.read_text().splitlines() if it[:1].isalpha()]
        for text in self.file.read_text().splitlines() if self.file.exists() else []:
            self.note(**json.loads(text))

    def note(self, test: str, cases: list[dict]):
        self.finished.add(test)
        # A failure of the whole class has no passing counterpart that could replace it.
        self.cases = {key: it for key, it in self.cases.items() if it["method"] or it["test"] != test}
        self.cases |= {case["id"]: {**case, "test": test} for case in cases}

    def add(self, test: str, cases: list[dict]):
        with self.file.open("a") as file:
            print(json.dumps({"test": test, "cases": cases}), file=file)
        self.note(test, cases)

    def having(self, status: str) -> list[dict]:
        return [case for case in self.cases.values() if case["status"] == status]

    def unknown_failures(self) -> list[dict]:
        def is_known(case):
            return any(name == title(case) and sign in case["message"] for name, sign in self.known)

        return [case for case in self.having("failed") if not is_known(case)]

    def to_repeat(self) -> list[str]:
        methods, whole = {}, set()
        for case in self.unknown_failures():
            if case["method"]:
                methods.setdefault(case["class"], set()).add(case["method"])
            else:
                whole.add(case["test"])
        return sorted(whole | {f"{name}#{'|'.join(sorted(names))}" for name, names in methods.items()})

    def report(self, goal: int) -> bool:
        """Prints the summary, and returns whether the run is a success."""
        passed, failed, unknown = self.having("passed"), self.having("failed"), self.unknown_failures()
        for name in sorted({name for name, _ in self.known} & set(map(title, passed)) - set(map(title, failed))):
            print(f"{name} is in {KNOWN.name}, but passed")
        for case in unknown:
            print(f"not in {KNOWN.name}: {line(case)}")
        good = sum(bool(case["yakt"]) for case in passed)
        print(f"{good} of {good + len(failed)} cases passed on YAKt; the details are in {self.file.parent}")
        if good < goal:
            print(f"at least {goal} must pass on YAKt")
        print(f"{len(passed)} passed, {len(failed)} failed")
        return bool(passed or failed) and not unknown and good >= goal
