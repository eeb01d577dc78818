# Builds a release's files for a tag. docs/internals/releasing.md says how to publish them.
name: Release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  ci:
    uses: ./.github/workflows/ci.yml
  release:
    needs: ci
    runs-on: ubuntu-24.04
    container: swift:6.3.1-bookworm
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends make bzip2
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - name: make release
        env:
          SECRET: ${{ secrets.MINISIGN_SECRET_KEY }}
          RELEASE_URL: ${{ github.server_url }}/${{ github.repository }}/releases/latest/download
        run: |
          git config --global --add safe.directory "$PWD"
          (umask 077 && printf '%s\n' "${SECRET:?is missing: add MINISIGN_SECRET_KEY}" > /tmp/signing.key)
          unset SECRET
          make release SIGNING_KEY=/tmp/signing.key
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: .build/dist
          include-hidden-files: true
          if-no-files-found: error
