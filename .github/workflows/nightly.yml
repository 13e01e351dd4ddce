name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  slices:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --volume /dev:/dev
      volumes:
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    steps:
      - name: Make room for the builds and for the slice process-tiers
        if: runner.environment == 'github-hosted'
        run: find /unused -mindepth 2 -delete
      - uses: actions/checkout@v5
        with:
          # `cargo install --git` cannot clone a shallow checkout.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - uses: actions/cache/restore@v5
        with:
          path: target/slices.txt
          key: slices-${{ github.run_id }}
          restore-keys: slices-
      - run: cargo xtask test --install --long --minutes 180
      - if: always()
        uses: actions/cache/save@v5
        with:
          path: target/slices.txt
          key: slices-${{ github.run_id }}
  advisories:
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: cargo xtask deny
