# Runs the soak with new seeds every night. If it fails, its output is kept, which names the commands that repeat each check.
name: Nightly
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

jobs:
  soak:
    runs-on: ubuntu-latest
    container:
      image: node:24-bookworm
      # Namespaces and file systems on loop devices need it.
      options: --privileged --volume /dev:/dev
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-go@v5
        with: { go-version: stable, cache: false }
      - uses: mamba-org/setup-micromamba@v2
        with: { init-shell: none }
      - run: .ci/install --soak && npm ci
      - run: npm run soak -- --minutes 300
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: soak
          path: /tmp/paxmesh-soak-*
          retention-days: 90
