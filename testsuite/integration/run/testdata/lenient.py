"""Prints the pages that a client gets within $TIMEOUT seconds, and skips the others. Usage: lenient.py CLIENT URL..."""

import asyncio
import os
import sys

TIMEOUT = int(os.environ["TIMEOUT"])


def with_requests(urls: list[str]) -> None:
    """Sends each query once, as the body of a POST. So all pages have one URL."""
    import requests

    session = requests.Session()
    session.headers["Content-Type"] = "application/x-www-form-urlencoded"
    for url in urls:
        endpoint, query = url.split("?")
        try:
            print(session.post(endpoint, data=query, timeout=TIMEOUT).text, end="")
        except requests.RequestException as error:
            print(error, file=sys.stderr)


async def with_aiohttp(urls: list[str]) -> None:
    """Asks for all pages at once, and tries each three times."""
    import aiohttp

    async def fetch(url: str) -> None:
        for _ in range(3):
            try:
                async with session.get(url, raise_for_status=True) as response:
                    print(await response.text(), end="")
                    return
            except (aiohttp.ClientError, asyncio.TimeoutError) as error:
                print(repr(error), file=sys.stderr)
                await asyncio.sleep(1)

    async with aiohttp.ClientSession(trust_env=True, timeout=aiohttp.ClientTimeout(total=TIMEOUT)) as session:
        await asyncio.gather(*map(fetch, urls))


if __name__ == "__main__":
    client, *urls = sys.argv[1:]
    if client == "aiohttp":
        asyncio.run(with_aiohttp(urls))
    else:
        with_requests(urls)
