# Searches for faults with new seeds every night. A job that fails keeps its output, which names the seeds and the commands that repeat
# them.
name: Nightly
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

env:
  SEED: ${{ github.run_number }}000000

jobs:
  search:
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: simulator
            run: npm run sim -- --seed $SEED --count 20000 --keep-going
          - name: world
            run: npm run world -- --seed $SEED --count 1000 --keep-going
          - name: chaos
            run: npm run chaos -- --seed $SEED --minutes 60
          - name: chaos with Redis
            run: npm run chaos -- --seed $SEED --minutes 30 --store redis
          - name: chaos on three machines
            run: npm run chaos -- --seed $SEED --minutes 60 --namespaces
          - name: chaos in a pool
            run: npm run chaos:pool -- --seed $SEED --minutes 30 --namespaces
          - name: deploys of a pool
            run: npm run chaos:pool -- --seed $SEED --minutes 10 --namespaces --only-deploys
          - name: tests on a busy machine
            run: npm run test:busy
          - name: release in Node.js 20
            node: 20
            run: npm run release:rehearse
          - name: release in Node.js 22
            node: 22
            run: npm run release:rehearse
          - name: release in Node.js 24
            run: npm run release:rehearse
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    container:
      image: node:${{ matrix.node || 24 }}-bookworm
      # Namespaces and file systems on loop devices need it.
      options: --privileged --volume /dev:/dev
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-go@v5
        with: { go-version: stable, cache: false }
      - run: apt-get update && apt-get install -y --no-install-recommends redis-server iproute2
      - run: npm ci
      - name: ${{ matrix.name }}
        shell: bash
        run: |
          set -o pipefail
          { ${{ matrix.run }}
          } 2>&1 | tee output.txt
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: ${{ matrix.name }}
          path: |
            output.txt
            /tmp/paxmesh-*
          retention-days: 90

  # The servers that docs/operations/redis.md names. .ci/run only has Debian's Redis 7.
  stores:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { program: redis-server, version: 7 }
          - { program: redis-server, version: 8 }
          - { program: valkey-server, version: 8, backport: true }
          - { program: valkey-server, version: 9 }
    name: store on ${{ matrix.program }} ${{ matrix.version }}
    runs-on: ubuntu-latest
    container: node:24-bookworm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: apt-get update && apt-get install -y --no-install-recommends redis-tools
      - if: ${{ !matrix.backport }}
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-root-path: /opt/mamba
          environment-name: store
          create-args: -c conda-forge ${{ matrix.program }}=${{ matrix.version }}
          init-shell: none
      # conda-forge has no Valkey 8.
      - if: ${{ matrix.backport }}
        run: |
          sed -i 's/bookworm-updates/& bookworm-backports/' /etc/apt/sources.list.d/debian.sources
          apt-get update && apt-get install -y --no-install-recommends -t bookworm-backports valkey-server
      - run: npm ci && npm run build
      - run: $REDIS_SERVER --version | grep ' v=${{ matrix.version }}\.' && node dist/scripts/test.js --no-skips store/redis cluster/redis cluster/fenced cluster/pool
        env:
          REDIS_SERVER: ${{ matrix.backport && '/usr/bin' || '/opt/mamba/envs/store/bin' }}/${{ matrix.program }}
