"""Crawls with requests, httpx or aiohttp: clients.py LIBRARY CHAIN...

crawler.Client describes the arguments and the output. None of these libraries retries by default.
"""

import asyncio
import itertools
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import aiohttp
import httpx
import requests


def report(line: str) -> None:
    # One write, so that the lines of two threads do not mix.
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def is_last(url: str, body: str) -> bool:
    if body == "last":
        report("done")
    elif body != "more":  # with urllib3 1, requests returns a truncated body without an error
        report(f"lost {url} truncated")
    return body == "last"


def follow(chain: str, get: Callable[[str], str]) -> None:
    for page in itertools.count():
        try:
            body = get(f"{chain}/{page}")
        except (requests.RequestException, httpx.HTTPError) as error:
            report(f"lost {chain}/{page} {error!r}")
            continue
        if is_last(f"{chain}/{page}", body):
            return


def with_requests(chain: str) -> None:
    with requests.Session() as session:
        follow(chain, lambda url: session.get(url).text)


def with_httpx(chain: str) -> None:
    with httpx.Client() as client:
        follow(chain, lambda url: client.get(url).text)


async def with_aiohttp(chain: str) -> None:
    async with aiohttp.ClientSession(trust_env=True) as session:
        for page in itertools.count():
            try:
                async with session.get(f"{chain}/{page}") as response:
                    body = await response.text()
            except aiohttp.ClientError as error:
                report(f"lost {chain}/{page} {error!r}")
                continue
            if is_last(f"{chain}/{page}", body):
                return


LIBRARIES: dict[str, tuple[str, Callable[[str], None]]] = {
    "requests": (requests.__version__, with_requests),
    "httpx": (httpx.__version__, with_httpx),
    "aiohttp": (aiohttp.__version__, lambda chain: asyncio.run(with_aiohttp(chain))),
}

if __name__ == "__main__":
    version, crawl = LIBRARIES[sys.argv[1]]
    report(f"version {version}")
    chains = sys.argv[2:]
    with ThreadPoolExecutor(len(chains)) as threads:
        list(threads.map(crawl, chains))
