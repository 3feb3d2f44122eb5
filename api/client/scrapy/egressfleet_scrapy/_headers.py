"""The headers that the middleware exchanges with the gateway and with sites."""

from __future__ import annotations

import re
from time import time

from scrapy.http import Headers

from ._dates import split_values, timestamp

MAX_PAUSE = 15 * 60  # seconds, as in the gateway
# A value of Proxy-Connection. Without it, a request for a paused site waits at the gateway, and meanwhile counts
# towards CONCURRENT_REQUESTS.
FAIL_ON_PAUSE = b"fail-on-pause"
SIGNED = "; signed"  # a parameter of Proxy-Status


def proxy_status(headers: Headers) -> str:
    """Returns the gateway's entry of Proxy-Status (RFC 9209), which is the last, or ""."""
    value = _text(headers, "Proxy-Status")
    return value if value.startswith("egressfleet;") else ""


def is_gateway_error(status: str) -> bool:
    """Reports whether a Proxy-Status marks a response as the gateway's own."""
    return status.startswith("egressfleet; error=")


def is_gateway_starting(status: str) -> bool:
    """Reports whether the gateway has yet to load its proxies. Only the text tells this from a lack of exits."""
    return is_gateway_error(status) and details_of(status).startswith("the gateway has no current list of proxies")


def is_pause(status: str) -> bool:
    """Reports whether the gateway has kept a request from a paused site."""
    return is_gateway_error(status) and "paused" in _parameters_of(status)


def is_delayed(status: str) -> bool:
    """Reports whether the gateway has not sent a request because its turn under a Crawl-delay did not come in time."""
    return is_gateway_error(status) and "delayed" in _parameters_of(status)


def is_from_disk(status: str) -> bool:
    """Reports whether "egressfleet run --resume" has answered with what an earlier run has saved."""
    return "resumed" in _parameters_of(status)


def is_signed(status: str) -> bool:
    """Reports whether a Proxy-Status belongs to a response to a request with a signature of Web Bot Auth."""
    return "signed" in _parameters_of(status)


def has_signature(headers: Headers) -> bool:
    """Reports whether the crawler has signed a request itself."""
    return any(b'tag="web-bot-auth"' in value for value in headers.getlist("Signature-Input"))


def _parameters_of(status: str) -> list[str]:
    return status.partition('; details="')[0].split("; ")


def rule_of(status: str) -> str | None:
    """Returns the kind of rule by which the gateway has refused a request, such as "deny", or None."""
    rules = [p.removeprefix("rule=") for p in _parameters_of(status) if p.startswith("rule=")]
    return rules[0] if rules and is_gateway_error(status) else None


def pause_statuses(status: str) -> set[int]:
    """Returns the pauseStatus of the site's rule, which the gateway adds to a Proxy-Status that names an exit."""
    match = re.search(r'; pause-status="([0-9 ]+)"', status)
    return {int(code) for code in match[1].split()} if match else set()


def details_of(status: str) -> str:
    """Returns the gateway's explanation of its error."""
    quoted = status.partition('; details="')[2].removesuffix('"')
    return re.sub(r"\\(.)", r"\1", quoted)


def exit_of(status: str) -> str | None:
    """Returns the exit's IP, or its name if the gateway knows none, as for a list entry."""
    if is_gateway_error(status):
        return None
    match = re.search(r'; exit-ip="([^"]+)"', status) or re.search(r'; next-hop="([^"]+)"', status)
    return match[1] if match else None


def retry_after(headers: Headers) -> float:
    """Returns requested_wait, but no more than the gateway honours."""
    return min(requested_wait(headers), MAX_PAUSE)


def requested_wait(headers: Headers) -> float:
    """Returns the longest Retry-After (RFC 9110, section 10.2.3) in seconds, or 0 if it is missing or invalid."""
    # The site's clock may be wrong, so a date is compared with the response's own.
    dates = split_values(b",".join(headers.getlist("Date")))
    sent = timestamp(dates[0]) if dates else None
    now = time() if sent is None else sent
    return max((_delay_of_line(line, now) for line in headers.getlist("Retry-After")), default=0)


def _delay_of_line(line: bytes, now: float) -> float:
    """Returns 0 unless every value is readable. Otherwise "Jan 2, 2030" would mean 2030 seconds."""
    longest = 0.0
    for value in split_values(line):
        if re.fullmatch(r"\+?([0-9]+\.?[0-9]*|\.[0-9]+)(E[+-]?[0-9]+)?", value):
            longest = max(longest, float(value))
            continue
        until = timestamp(value)
        if until is None:
            return 0
        longest = max(longest, until - now)
    return longest


def _text(headers: Headers, name: str) -> str:
    value: bytes = headers.get(name) or b""
    return value.decode("latin-1").strip()
