# Builds and tours the files of a release, and keeps them with the run. It publishes nothing.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  tests:
    name: Full run
    uses: ./.github/workflows/shards.yml
    with:
      command: npm run test:full --
      minutes: 300

  release:
    name: Build and tour
    needs: tests
    # The image gets the C and C++ libraries of this system.
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # The archive and the image get this Node.js.
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          check-latest: true
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install Buildah, and update the packages that go into the image
        run: |
          sudo apt-get update -q
          sudo apt-get install -y -q buildah ca-certificates libatomic1 libc6 libgcc-s1 libstdc++6
      - run: npm ci
      - run: sudo env "PATH=$PATH" npm run release -- --tested --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: etcdkit-${{ github.ref_name }}
          path: release/
          if-no-files-found: error
