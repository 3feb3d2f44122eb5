"""Follows links with requests, and prints each page's path and checksum. It skips a lost page. Usage: linked.py URL"""

import hashlib
import re
import sys
from urllib.parse import urljoin, urlsplit

import requests

session = requests.Session()
queue = [sys.argv[1]]
for url in queue:
    try:
        response = session.get(url)
        response.raise_for_status()
    except requests.RequestException as error:
        print(error, file=sys.stderr)
        continue
    print(urlsplit(url).path, hashlib.sha256(response.content).hexdigest(), flush=True)
    queue.extend(urljoin(url, link) for link in re.findall(r'href="([^"]+)"', response.text))
