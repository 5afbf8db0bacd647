# Runs the tests that need other programs, such as etcd and Kubernetes, on several machines.
name: Shards

on:
  workflow_call:
    inputs:
      command:
        description: The command that starts Vitest, and takes its --shard
        type: string
        required: true
      minutes:
        description: The time limit of a shard
        type: number
        required: true

permissions:
  contents: read

jobs:
  shard:
    name: Shard ${{ matrix.shard }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ inputs.minutes }}
    strategy:
      fail-fast: false
      matrix:
        shard: [1/4, 2/4, 3/4, 4/4]
    container:
      # Debian 12 has etcd 3.4. .ci/run builds the newer releases with Go.
      image: buildpack-deps:bookworm
      # Tests wait until killed processes are gone, which needs a first process that reaps them.
      # The tests of the image and of full disks create mounts.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The test of a rolling upgrade builds earlier commits.
          fetch-depth: 0
      - name: Let the tests run git in the checkout, which another user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-go@v6
        with:
          go-version-file: test/support/etcd-releases/3.7/go.mod
          cache-dependency-path: test/support/**/go.sum
      # .ci/run installs Kubernetes, other builds of Node.js and a compiler with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run ${{ inputs.command }} --shard=${{ matrix.shard }}
        env:
          ETCDKIT_REQUIRE_ALL: "1"
