"""Fetches URLs with one client, and prints the bodies. Usage: fetch.py CLIENT URL..."""

import asyncio
import sys


def with_requests(urls: list[str]) -> None:
    import requests

    for url in urls:
        print(requests.get(url).text)


def with_httpx(urls: list[str]) -> None:
    import httpx

    with httpx.Client() as client:
        for url in urls:
            print(client.get(url).text)


async def with_aiohttp(urls: list[str]) -> None:
    import aiohttp

    async with aiohttp.ClientSession(trust_env=True) as session:
        for response in await asyncio.gather(*map(session.get, urls)):
            print(await response.text())


if __name__ == "__main__":
    client, *urls = sys.argv[1:]
    if client == "aiohttp":
        asyncio.run(with_aiohttp(urls))
    else:
        {"requests": with_requests, "httpx": with_httpx}[client](urls)
