name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    name: ${{ matrix.group }}
    strategy:
      fail-fast: false
      matrix:
        group: [static, unit, e2e, model]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v5
        with: {go-version-file: go.mod, cache: false}
      - uses: actions/setup-node@v4
        with: {node-version-file: .node-version}
      # Each group compiles different packages, so each has its own cache.
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/go-build
            ~/.cache/gitswarm
            ~/go/pkg/mod
          key: ${{ matrix.group }}-${{ hashFiles('**/go.mod', 'internal/util/build/releases') }}
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo --preserve-env=CI,GOTOOLCHAIN,MAMBA_ROOT_PREFIX env "PATH=$PATH" "HOME=$HOME" make ci GROUP=${{ matrix.group }}
      - name: Make the caches readable
        run: sudo chown -R "$USER" ~/.cache ~/go
      - if: failure()
        uses: actions/upload-artifact@v4
        with: {name: "logs-${{ matrix.group }}", path: bin/ci}

  govulncheck:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with: {persist-credentials: false}
      - uses: actions/setup-go@v5
        with: {go-version-file: go.mod}
      - run: go run golang.org/x/vuln/cmd/govulncheck@latest ./...
