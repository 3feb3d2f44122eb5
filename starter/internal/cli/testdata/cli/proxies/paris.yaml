metadata: {name: paris-1, labels: {team: crawl}}
spec: {provider: gcp, port: 3128, placement: {zone: europe-west9-b}, cloudInit: {secretRef: {name: squid, key: conf}}}
---
metadata: {name: paris-2}
spec: {provider: gcp, port: 3128}
