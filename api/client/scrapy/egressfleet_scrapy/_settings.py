"""Reads and checks Scrapy's settings."""

from __future__ import annotations

from scrapy import Request
from scrapy.core.scheduler import Scheduler
from scrapy.downloadermiddlewares.robotstxt import RobotsTxtMiddleware
from scrapy.settings import Settings, default_settings
from scrapy.utils.misc import load_object


def ban_status(settings: Settings) -> set[int]:
    name = "EGRESSFLEET_BAN_STATUS"
    try:
        statuses = {int(status) for status in settings.getlist(name, [403])}
        if all(400 <= status <= 599 and status != 429 for status in statuses):
            return statuses
    except (TypeError, ValueError):
        pass
    raise ValueError(f"{name}: {settings[name]!r} is invalid; use a list of statuses from 400 to 599, except 429")


def check_order(settings: Settings, middleware: type) -> None:
    """Requires a place after RetryMiddleware and RedirectMiddleware, and before HttpProxyMiddleware."""
    for name, order in settings.getdict("DOWNLOADER_MIDDLEWARES").items():
        if order is not None and load_object(name) is middleware and not 600 < order < 750:
            raise ValueError(
                f"DOWNLOADER_MIDDLEWARES: at {order}, {middleware.__name__} would miss responses or lose its login; "
                "use 610, or another number from 601 to 749"
            )


def robots_middleware(settings: Settings) -> type[RobotsTxtMiddleware] | None:
    """Returns the class that enforces robots.txt, if its download can be postponed.

    There must be exactly one, before the gateway's. It must also treat a missing file as Scrapy's own does: a subclass
    that forbids everything then would drop the site's pages.
    """
    if not settings.getbool("ROBOTSTXT_OBEY"):
        return None
    orders: dict[type[RobotsTxtMiddleware], int | None] = {}
    for setting in ("DOWNLOADER_MIDDLEWARES_BASE", "DOWNLOADER_MIDDLEWARES"):
        for name, order in settings.getdict(setting).items():
            try:
                component = load_object(name)
            except (ImportError, NameError, ValueError):  # Scrapy reports it, unless it is turned off
                continue
            if isinstance(component, type) and issubclass(component, RobotsTxtMiddleware):
                orders[component] = order
    enabled = [(component, order) for component, order in orders.items() if order is not None]
    if len(enabled) != 1:
        return None
    robots, order = enabled[0]
    overrides_decision = any(
        getattr(robots, name, None) is not getattr(RobotsTxtMiddleware, name, None)
        for name in ("robot_parser", "process_request_2")
    )
    return robots if order <= 600 and not overrides_decision else None


def has_own_queue(settings: Settings) -> bool:
    """Reports whether the scheduler is Scrapy's. Another one may share its queue with other processes."""
    return issubclass(load_object(settings["SCHEDULER"]), Scheduler)


def has_default_scheduler(settings: Settings) -> bool:
    return load_object(settings["SCHEDULER"]) is Scheduler


def has_default_downloader(settings: Settings) -> bool:
    """Reports whether HTTP and HTTPS go through Scrapy's own downloader and handlers, on Twisted's reactor."""
    handlers = settings.getwithbase("DOWNLOAD_HANDLERS")
    defaults = default_settings.DOWNLOAD_HANDLERS_BASE
    return (
        all(handlers.get(scheme) == defaults[scheme] for scheme in ("http", "https"))
        and settings["DOWNLOADER"] == default_settings.DOWNLOADER
        and bool(settings.getbool("TWISTED_REACTOR_ENABLED", True))
    )


def has_gateway_middleware(settings: Settings) -> bool:
    """Reports whether GatewayMiddleware or a subclass is enabled.

    It goes by the name, because the project has another copy of this package, perhaps of another version.
    """
    for name, order in settings.getwithbase("DOWNLOADER_MIDDLEWARES").items():
        if order is None:
            continue
        try:
            component = load_object(name)
        except (ImportError, NameError, ValueError):  # Scrapy reports it
            continue
        if any(base.__name__ == "GatewayMiddleware" for base in getattr(component, "__mro__", ())):
            return True
    return False


def check_reactor(settings: Settings) -> None:
    if not settings.getbool("TWISTED_REACTOR_ENABLED", True):
        raise ValueError("TWISTED_REACTOR_ENABLED: egressfleet_scrapy needs Twisted's reactor; set it to True")


def bind_address(settings: Settings, request: Request) -> tuple[str, int] | None:
    """Returns the local address from which Scrapy would connect to the gateway."""
    address = request.meta.get("bindaddress") or settings.get("DOWNLOAD_BIND_ADDRESS")
    if not address:
        return None
    if isinstance(address, str):
        return address, 0
    return address[0], address[1]


def is_retried_by_scrapy(settings: Settings, status: int) -> bool:
    return status in {int(code) for code in settings.getlist("RETRY_HTTP_CODES")}


def allows_retry(settings: Settings, request: Request) -> bool:
    return bool(settings.getbool("RETRY_ENABLED")) and not request.meta.get("dont_retry")
