"""Access to Twisted's reactor."""

from typing import Any

from scrapy.utils.defer import maybe_deferred_to_future
from twisted.internet.task import deferLater


def reactor() -> Any:
    # At the top of a module, this import would install the default reactor before Scrapy can install its own.
    from twisted.internet import reactor as installed

    return installed


async def sleep(seconds: float) -> None:
    await maybe_deferred_to_future(deferLater(reactor(), seconds))
