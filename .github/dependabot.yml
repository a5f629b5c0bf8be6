version: 2
updates:
  # What a release contains. test/traefik is here because it imports the main module, so their
  # requirements must change in one pull request. See "Dependency updates" in RELEASING.md.
  - package-ecosystem: gomod
    directories: [/, /builder, /test/traefik]
    schedule: {interval: weekly}
    commit-message: {prefix: go.mod}
    groups:
      product: {patterns: ["*"]}
    ignore:
      - dependency-name: github.com/gitswarm/gitswarm
      # It imports go-metrics/compat, which the go-metrics that raft 1.8 requires no longer has.
      - dependency-name: github.com/hashicorp/raft-wal
        versions: ["= 0.4.2"]

  - package-ecosystem: gomod
    directories:
      - /internal/testutil/acme/pebble
      - /packaging/tools
      - /test/bench/kv/load
      - /test/bench/router/traefik
      - /test/bench/router/traefik/auth
      - /test/bench/router/traefik/ec2
      - /test/conformance
      - /test/traefik/ext
    schedule: {interval: monthly}
    commit-message: {prefix: go.mod}
    # Go marks the requirement of a tool as indirect, and Dependabot skips those unless they are named.
    allow:
      - dependency-type: direct
      - {dependency-type: all, dependency-name: github.com/goreleaser/nfpm/v2}
      - {dependency-type: all, dependency-name: github.com/letsencrypt/pebble/v2}
      - {dependency-type: all, dependency-name: github.com/summerwind/h2spec}
      - {dependency-type: all, dependency-name: github.com/traefik/traefik/v3}
      - {dependency-type: all, dependency-name: go.etcd.io/etcd/server/v3}
    groups:
      tools: {patterns: ["*"]}

  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    commit-message: {prefix: .github}
    groups:
      actions: {patterns: ["*"]}

  - package-ecosystem: devcontainers
    directory: /
    schedule: {interval: monthly}
    commit-message: {prefix: .devcontainer}
    groups:
      devcontainer: {patterns: ["*"]}
