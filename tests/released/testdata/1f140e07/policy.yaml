# Written for release 1f140e07; it has to work with every later one. Do not change it.
rules:
- locks: [bank/*, vault]
  who: [unit:bank-worker@*.service]
  may: [take, read]
- locks: bank/*
  who: anyone
  may: []
- who: anyone
  may: [take, read, force-release]
quotas:
- who: anyone
  locks: ci/*
  held: 1
