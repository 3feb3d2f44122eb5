metadata: {name: rack-2}
spec: {provider: rack, port: 3128, healthCheck: {replaceAfter: 10m}}
