name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    name: ${{ matrix.group }}
    strategy:
      fail-fast: false
      matrix:
        group: [static, unit, e2e, model]
    runs-on: ubuntu-latest
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v5
        with: {go-version-file: go.mod}
      - uses: actions/setup-node@v4
        with: {node-version-file: .node-version}
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo --preserve-env=CI,GOTOOLCHAIN,MAMBA_ROOT_PREFIX env "PATH=$PATH" make nightly GROUP=${{ matrix.group }}
