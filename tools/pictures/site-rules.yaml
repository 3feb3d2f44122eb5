    # pictures.sh adds these rules to gateway.sites.
    - {match: shop.example, rate: 10}
    - {match: news.example, retryBanned: true}
    - {match: docs.example, robots: obey}
