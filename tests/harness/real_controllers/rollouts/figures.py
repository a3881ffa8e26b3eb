"""Counts how rollouts ended, what `simulate` had said, and which remedies were carried out."""

from collections import Counter
from dataclasses import dataclass, field

from harness.real_controllers import progress
from harness.real_controllers.rollouts.judge import finished
from harness.real_controllers.rollouts.situations import WAITER, WEB


@dataclass
class Figures:
    """``in_vain`` has the seeds whose rollout finished despite a warning."""

    outcomes: Counter = field(default_factory=Counter)
    remedies: Counter = field(default_factory=Counter)
    beside_waiter: int = 0
    in_vain: list = field(default_factory=list)
    faults: list = field(default_factory=list)

    def count(self, record, trial):
        kind, done = record.workload(WEB)["kind"], finished(record, trial)
        self.outcomes[kind, "finished" if done else "stopped", trial.warning or "nothing"] += 1
        self.beside_waiter += bool(progress.pending_pods(record, WAITER, trial.began))
        if done and trial.warning:
            self.in_vain.append(trial.situation.seed)
        if trial.remedy:
            self.remedies[kind, trial.remedy.action] += 1

    def __str__(self):
        lines = [f"{self.outcomes.total()} rollouts, {self.beside_waiter} beside a waiting pod"]
        for (kind, end, warning), number in sorted(self.outcomes.items()):
            lines.append(f"{number:5} {kind} {end}; simulate said: {warning}")
        lines.append(f"{len(self.in_vain)} warnings in vain: seeds {self.in_vain}")
        lines.append(f"{self.remedies.total()} remedies carried out")
        lines += [f"{number:5} {kind} {action}" for (kind, action), number in sorted(self.remedies.items())]
        return "\n".join(lines)
