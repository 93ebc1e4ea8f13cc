# Publishes the packages and the image when a tag such as v0.2.0 is pushed. `npm run release -- VERSION` prepares that commit.
name: Release
on:
  push:
    tags: ['v*']

jobs:
  # Nothing is published with a known vulnerability in a package that users install.
  audit:
    runs-on: ubuntu-latest
    permissions: { contents: read }
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 24 }
      - run: npm audit --omit=dev

  packages:
    needs: audit
    runs-on: ubuntu-latest
    # npm signs which commit and which run built the packages.
    permissions: { contents: read, id-token: write }
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 24, registry-url: 'https://registry.npmjs.org' }
      - run: npm ci
      - run: npm run release -- publish
        env: { NODE_AUTH_TOKEN: '${{ secrets.NPM_TOKEN }}' }

  # On a runner of each architecture, because Node.js can crash when it is emulated.
  image:
    needs: audit
    strategy:
      matrix:
        include: [{ arch: amd64, runner: ubuntu-latest }, { arch: arm64, runner: ubuntu-24.04-arm }]
    runs-on: ${{ matrix.runner }}
    permissions: { contents: read, packages: write }
    steps:
      - uses: actions/checkout@v4
      - uses: docker/login-action@v3
        with: { registry: ghcr.io, username: '${{ github.actor }}', password: '${{ secrets.GITHUB_TOKEN }}' }
      - run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}:$GITHUB_REF_NAME-${{ matrix.arch }}"
          docker build --tag "$image" .
          docker push "$image"

  both-images:
    needs: image
    runs-on: ubuntu-latest
    permissions: { packages: write }
    steps:
      - uses: docker/login-action@v3
        with: { registry: ghcr.io, username: '${{ github.actor }}', password: '${{ secrets.GITHUB_TOKEN }}' }
      - run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}:$GITHUB_REF_NAME"
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
