"""A Scrapy downloader middleware for the egressfleet gateway. See docs/guides/scrapy.md in the repository.

The path of one request, which _middleware drives:

1. It waits until the gateway is up and its host has room (_admission). While the host is paused, it waits outside
   Scrapy's downloader (_parking), and the host's robots.txt is postponed (_robots).
2. Plain HTTP goes straight to the gateway (_gateway). HTTPS gets a tunnel to itself (_tunnels), through a relay
   that reads which exit the gateway chose (_relay).
3. The response is judged before any middleware sees it (_verdicts). A refusal is kept from Scrapy's cache and
   redirects (_requests).
4. Rate limits and bans are reported to the gateway (_feedback, _bans, _refusals).

"egressfleet run" has a copy of the package. Through _entry and _commands, it gives a project without this middleware
one that mainly holds requests back (_holding), and that spares saved answers the project's delay (_resume).

The package patches no part of Scrapy or Twisted, and uses none of their private names.
"""

from ._middleware import GatewayMiddleware

__all__ = ["GatewayMiddleware"]
