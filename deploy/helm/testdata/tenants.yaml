tenants:
  shop: {}
  "no": {locks: [no/, migrations/, no/inner/], quotas: {sidecars: 7, memory: 2MiB, requests-per-second: 2000000}}
  "123": {locks: [migrations/, report], confirm-first-prefix: migrations/, prefix: ""}
  operators: {locks: all, resources: {limits: {memory: 777Mi}}}
metricsNamespaces: [monitoring]
