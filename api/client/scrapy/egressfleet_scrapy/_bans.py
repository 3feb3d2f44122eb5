"""Tells a banned exit from a page that is forbidden for everyone."""

from __future__ import annotations

from dataclasses import dataclass, field
from uuid import uuid4

ROUNDS_TO_BAN = 3
MAX_SUSPECTS = 10_000


@dataclass
class _Suspect:
    proxy_status: str
    rounds: int = 0
    round_id: str = field(default_factory=lambda: uuid4().hex)  # unique, because requests outlive a process in JOBDIR


class BanWatch:
    """A false ban can replace a machine, so an exit must fail several rounds, and be served nothing in between.

    In a round, the exit is refused a page, and then another exit is served that page. Only a refusal that comes after
    the previous round counts. Otherwise a site that refuses everyone for a moment would complete all rounds at once.
    """

    def __init__(self) -> None:
        self._suspects: dict[tuple[str, str], _Suspect] = {}

    def refused(self, host: str, exit: str, proxy_status: str) -> str:
        """Notes a refusal, and returns the ID of its round."""
        if (host, exit) not in self._suspects:
            if len(self._suspects) >= MAX_SUSPECTS:
                del self._suspects[next(iter(self._suspects))]  # the oldest
            self._suspects[host, exit] = _Suspect(proxy_status)
        return self._suspects[host, exit].round_id

    def served(self, host: str, exit: str, refusals: dict[str, str]) -> list[str]:
        """Notes that exit was served a page, and returns the Proxy-Status of each exit that this shows to be banned.

        refusals has the round ID of each exit that was refused the page.
        """
        self._suspects.pop((host, exit), None)
        banned = []
        for other, round_id in refusals.items():
            suspect = self._suspects.get((host, other))
            if suspect is None or suspect.round_id != round_id:
                continue
            del self._suspects[host, other]
            if suspect.rounds + 1 < ROUNDS_TO_BAN:
                self._suspects[host, other] = _Suspect(suspect.proxy_status, suspect.rounds + 1)
            else:
                banned.append(suspect.proxy_status)
        return banned
