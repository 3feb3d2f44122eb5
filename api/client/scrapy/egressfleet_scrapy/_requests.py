"""Changes to a request that must last for only one attempt.

Retries, redirects and spiders copy a request's meta. So each change is noted in meta too, and undone in any copy.
"""

from __future__ import annotations

from scrapy import Request
from scrapy.utils.httpobj import urlparse_cached

_SWITCHED_ON = "_egressfleet_switched_on"
_FILTERED = "_egressfleet_filtered"
_PROXIED = "_egressfleet_proxied"
_PRIORITY = "_egressfleet_priority"
_SCHEDULED = "_egressfleet_scheduled"  # has the URL, so that it means nothing in a copy for another page

_FIRST = 2**31 - 1  # a priority above any that a spider would use


def host_of(request: Request) -> str:
    return urlparse_cached(request).hostname or ""


def is_repeated_by_twisted(request: Request) -> bool:
    """Reports whether Twisted sends request again, without telling Scrapy, if a used connection closes under it."""
    return request.method in ("GET", "HEAD") and not request.body


def mark_scheduled(request: Request) -> None:
    request.meta[_SCHEDULED] = request.url


def take_scheduled_mark(request: Request) -> bool:
    """Undoes mark_scheduled, and returns whether request has come from the scheduler."""
    url: str | None = request.meta.pop(_SCHEDULED, None)
    return url is not None and url == request.url


def switch_on(request: Request, key: str) -> None:
    """Sets one of Scrapy's switches in meta, such as dont_cache."""
    if not request.meta.get(key):
        request.meta[key] = True
        request.meta[_SWITCHED_ON] = [*request.meta.get(_SWITCHED_ON, []), key]


def set_proxy(request: Request, url: str, login: bytes | None = None) -> None:
    request.meta["proxy"] = url
    request.meta[_PROXIED] = url
    if login:
        request.headers["Proxy-Authorization"] = login


def is_proxied(request: Request) -> bool:
    """Reports whether request has the proxy from set_proxy, which a later middleware may have replaced."""
    return _PROXIED in request.meta and request.meta[_PROXIED] == request.meta.get("proxy")


def unset_proxy(request: Request) -> None:
    """Keeps the login out of the cache, and out of copies of the request."""
    if is_proxied(request):
        del request.meta["proxy"]
        request.headers.pop("Proxy-Authorization", None)
        request.headers.pop("Proxy-Connection", None)
    request.meta.pop(_PROXIED, None)


def rescheduled(request: Request) -> Request:
    """Returns a copy that passes the duplicate filter, and uses none of the request's retries."""
    copy = request.replace(dont_filter=True)
    unset_proxy(copy)
    if not request.dont_filter:
        copy.meta[_FILTERED] = True  # or its redirects would pass the duplicate and offsite filters too
    return copy


def put_first(request: Request) -> None:
    """Makes request the next that the scheduler hands out."""
    request.meta[_PRIORITY] = request.priority
    request.priority = _FIRST


def restore_priority(request: Request) -> None:
    """Undoes put_first."""
    request.priority = request.meta.pop(_PRIORITY, request.priority)


def undo_changes(request: Request) -> None:
    unset_proxy(request)
    for key in request.meta.pop(_SWITCHED_ON, []):
        request.meta.pop(key, None)
    if request.meta.pop(_FILTERED, False):
        request.dont_filter = False
