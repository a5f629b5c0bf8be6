name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+-rc.[0-9]+"]

permissions: {}

defaults:
  run: {shell: bash}

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: read
    strategy:
      matrix:
        include:
          - {name: amd64, command: GOARCH=amd64 scripts/packages}
          - {name: arm64, command: GOARCH=arm64 scripts/packages}
          - {name: clients, command: scripts/clients}
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false}
      - name: Check that the tag is on main and gives the packages their version
        run: |
          set -x
          git merge-base --is-ancestor HEAD origin/main
          test "$(scripts/version --go)" = "$GITHUB_REF_NAME"
      - uses: actions/setup-go@v5
        with: {go-version-file: go.mod, cache: false} # other workflows can write to the cache
      - run: ${{ matrix.command }}
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.name }}
          path: dist/gitswarm* # without the SHA256SUMS of this part
          if-no-files-found: error

  # Only this job may write, and it runs no code from the repository or its dependencies.
  publish:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with: {path: dist, merge-multiple: true}
      - name: Write the checksums
        working-directory: dist
        # GitHub would replace the ~ in a release candidate's file names during the upload.
        run: |
          shopt -s nullglob
          for file in *~*; do mv -- "$file" "${file//\~/.}"; done
          sha256sum -- gitswarm* >SHA256SUMS
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          PRERELEASE: ${{ contains(github.ref_name, '-rc.') }}
        run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --generate-notes --prerelease="$PRERELEASE"
