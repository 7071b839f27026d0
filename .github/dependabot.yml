version: 2
updates:
  # The nested modules follow the main one, so all are updated in one pull request.
  - package-ecosystem: gomod
    directories:
      - /
      - /tests/bench/others
      - /deploy/schematest
      - /sdk/go/guard/sqltest
      - /sdk/go/kubelock
      - /tests/gorecipes
      - /tools
      - /tools/release
    schedule:
      interval: weekly
    groups:
      go:
        patterns: ["*"]
        exclude-patterns: ["github.com/hashicorp/*"] # each needs a review: see consensus/README.md
    ignore: # see docs/decisions/0001-dependencies.md
      - dependency-name: github.com/armon/go-metrics
      - dependency-name: github.com/hashicorp/go-metrics
        versions: [">= 0.7.0"]
      - dependency-name: github.com/hashicorp/memberlist
        versions: ["0.7.0"]
      - dependency-name: github.com/hashicorp/raft
        versions: ["1.8.0"]
      - dependency-name: github.com/hashicorp/raft-boltdb/v2
        versions: ["2.3.1"]
      - dependency-name: github.com/hashicorp/serf
        versions: ["0.11.0"]

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/install]
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]

  - package-ecosystem: pip
    directories: [/sdk/python/requirements, /site]
    exclude-paths: [oldest.txt, generate.txt] # these are old on purpose
    schedule:
      interval: monthly
    groups:
      python:
        patterns: ["*"]

  - package-ecosystem: npm
    directories: [/sdk/node, /site]
    schedule:
      interval: monthly
    groups:
      node:
        patterns: ["*"]

  - package-ecosystem: maven
    directory: /sdk/java
    schedule:
      interval: monthly
    groups:
      java:
        patterns: ["*"]
