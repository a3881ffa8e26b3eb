"""Counts how rollouts ended, what `simulate` had said, and which remedies were carried out."""

from collections import Counter
from dataclasses import dataclass, field

from harness.real_controllers import progress
from harness.real_controllers.rollouts.situations import BATCH, WAITER
from harness.real_controllers.rollouts.trials import closings, holders, is_outranked, stopped


@dataclass
class Figures:
    """``in_vain`` has the seeds whose rollouts finished despite a warning."""

    outcomes: Counter = field(default_factory=Counter)
    remedies: Counter = field(default_factory=Counter)
    changes: Counter = field(default_factory=Counter)
    in_vain: list = field(default_factory=list)
    faults: list = field(default_factory=list)

    def count(self, record, trial):
        situation, left = trial.situation, stopped(record, trial)
        for name in trial.names:
            end = "stopped" if name in left else "finished"
            self.outcomes[record.workload(name)["kind"], end, trial.warning or "nothing"] += 1
        circumstances = {
            f"of {len(trial.names)} workload(s)": True,
            "beside a waiting pod": progress.pending_pods(record, WAITER, trial.began),
            "beside a Job": situation.job_seconds,
            "beside a waiting pod of higher priority": is_outranked(record, trial.began),
            "on the device of a Job": any(
                BATCH in apps and apps.intersection(trial.names)
                for apps in holders(record, trial.began).values()
            ),
            "with a slow init container": situation.inits,
            "with a closed device": any(closings(record)),
            "with a slow start": situation.slow,
        }
        self.changes.update(text for text, holds in circumstances.items() if holds)
        if trial.warning and not left:
            self.in_vain.append(situation.seed)
        if remedy := trial.remedy:
            actions = ["annotate"] * bool(remedy.annotated) + [step.action for step in remedy.steps]
            self.remedies[record.workload(remedy.owner)["kind"], ", ".join(actions)] += 1

    def __str__(self):
        lines = [f"{number:5} changes {text}" for text, number in sorted(self.changes.items())]
        lines.append(f"{self.outcomes.total()} rollouts")
        for (kind, end, warning), number in sorted(self.outcomes.items()):
            lines.append(f"{number:5} {kind} {end}; simulate said: {warning}")
        lines.append(f"{len(self.in_vain)} warnings in vain: seeds {self.in_vain}")
        lines.append(f"{self.remedies.total()} remedies carried out")
        lines += [f"{number:5} {kind} {action}" for (kind, action), number in sorted(self.remedies.items())]
        return "\n".join(lines)
