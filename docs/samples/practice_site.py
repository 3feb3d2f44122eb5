"""A small shop to practise crawling on. docs/tutorial.md uses it.

Usage: python3 practice_site.py [PORT]

It listens only on 127.0.0.1, and prints the status, sender and path of every request.
Like a real site, it has a robots.txt, and answers 429 to a crawler that is too fast.
"""

import sys
import time
from collections import deque
from http.server import BaseHTTPRequestHandler, HTTPServer

DEFAULT_PORT = 8000
MAX_REQUESTS_PER_SECOND = 5
RETRY_AFTER_SECONDS = 3

PRODUCTS = {f"/products/{n}": f'<h1>Product {n}</h1><p class="price">{n}.99</p>' for n in range(1, 31)}
LINKS = [*PRODUCTS, "/private/orders"]
PAGES = {
    "/": "".join(f'<a href="{path}">{path}</a>\n' for path in LINKS),
    "/robots.txt": "User-agent: *\nDisallow: /\n\nUser-agent: ShopBot\nDisallow: /private/\n",
    "/private/orders": "<h1>Orders</h1>",
    **PRODUCTS,
}

# The times at which the latest pages were served, oldest first.
served: deque[float] = deque(maxlen=MAX_REQUESTS_PER_SECOND)


def is_too_fast() -> bool:
    return len(served) == MAX_REQUESTS_PER_SECOND and time.monotonic() - served[0] < 1


class Shop(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if is_too_fast():
            self.answer(429, "Too many requests")
            return
        served.append(time.monotonic())
        if self.path in PAGES:
            self.answer(200, PAGES[self.path])
        else:
            self.answer(404, "No such page")

    def answer(self, status: int, text: str) -> None:
        agent = self.headers.get("User-Agent", "-")
        print(time.strftime("%H:%M:%S"), status, f"{self.client_address[0]:15}", f"{self.path:13}", agent, flush=True)
        body = f"{text.rstrip()}\n".encode()
        self.send_response_only(status)
        self.send_header("Content-Type", "text/plain" if self.path == "/robots.txt" else "text/html")
        self.send_header("Content-Length", str(len(body)))
        if status == 429:
            self.send_header("Retry-After", str(RETRY_AFTER_SECONDS))
        self.end_headers()
        self.wfile.write(body)


class Server(HTTPServer):
    request_queue_size = 64  # Scrapy can open more connections at once than the default of 5 holds


if __name__ == "__main__":
    port = int(sys.argv[1]) if len(sys.argv) > 1 else DEFAULT_PORT
    with Server(("127.0.0.1", port), Shop) as server:
        print(f"The practice site is at http://127.0.0.1:{port}/", flush=True)
        try:
            server.serve_forever()
        except KeyboardInterrupt:
            pass
