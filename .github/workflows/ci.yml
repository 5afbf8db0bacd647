name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  checks:
    name: Node ${{ matrix.node }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24, 26]
    container:
      # Debian 12 has etcd 3.4. .ci/run builds the newer releases with Go.
      image: buildpack-deps:bookworm
      # Tests wait until killed processes are gone, which needs a first process that reaps them.
      options: --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Let the tests run git in the checkout, which another user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
      - uses: actions/setup-go@v6
        with:
          go-version-file: test/support/etcd-releases/3.7/go.mod
          cache-dependency-path: test/support/**/go.sum
      # .ci/run installs Kubernetes, other builds of Node.js and a compiler with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run

  package:
    name: Package
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - run: npm ci
      - run: npm pack --ignore-scripts
      - uses: actions/upload-artifact@v4
        with:
          name: package
          path: etcdkit-*.tgz

  tour:
    name: Tour on ${{ matrix.system }}, Node ${{ matrix.node }}
    needs: package
    runs-on: ${{ matrix.system }}
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        system: [macos-latest, windows-latest]
        node: [20, 26]
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
      - uses: actions/download-artifact@v5
        with:
          name: package
      - name: Install the package in a project outside of the checkout
        run: |
          mkdir ../project
          mv etcdkit-*.tgz ../project/etcdkit.tgz
          cd ../project
          npm init --yes
          npm install ./etcdkit.tgz
      - run: node test/tour/tour.mjs ../project
