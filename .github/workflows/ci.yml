# Runs the gate for each push, and every area each night.
# This workflow is checked with actionlint, but has not been run.
name: CI

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ github.event_name == 'schedule' && 300 || 90 }}
    container:
      image: rust:1.95-bookworm
      # The tests create namespaces, and mount loop devices.
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install the other toolchains
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
          apt-get update
          apt-get install --yes --no-install-recommends default-jdk-headless python3-pip python3-venv
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/unum/target/**/.fingerprint
            ~/.cache/unum/target/**/build
            ~/.cache/unum/target/**/deps
          key: target-${{ hashFiles('Cargo.lock', 'Cargo.toml') }}
      - if: github.event_name != 'schedule'
        run: .ci/run
      - if: github.event_name == 'schedule'
        run: .ci/run all
