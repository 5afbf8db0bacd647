# Looks for new faults. Each shard prints its seed, and the command that repeats a test.
name: Nightly

on:
  schedule:
    - cron: "43 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    name: New seeds and whole tables
    uses: ./.github/workflows/shards.yml
    with:
      command: npm run test:full --
      minutes: 300
