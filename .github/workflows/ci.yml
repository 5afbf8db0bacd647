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
  test:
    name: npm test
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-go@v6
        with:
          go-version-file: test/support/etcd-releases/3.7/go.mod
          cache: false
      - name: Download the scenarios of etcd's Raft library
        run: go -C test/support/etcd-releases/3.7 mod download go.etcd.io/raft/v3
      - run: npm ci
      - run: npm test
        env:
          ETCDKIT_REQUIRE_ALL: "1"

  rest:
    name: The rest of .ci/run
    uses: ./.github/workflows/shards.yml
    with:
      command: npx vitest run --mode=ci
      minutes: 60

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
          node-version: 26
      - run: npm ci
      - run: npm pack --ignore-scripts
      - uses: actions/upload-artifact@v4
        with:
          name: package
          path: etcdkit-*.tgz

  tour:
    name: Tour on ${{ matrix.system }}
    needs: package
    runs-on: ${{ matrix.system }}
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-latest, macos-latest, windows-latest]
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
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
