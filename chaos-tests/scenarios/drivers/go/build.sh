#!/usr/bin/env bash
# usage: build.sh PROGRAM
# The driver has no module of its own, so that it needs no third copy of the SDK's go.sum.
set -euo pipefail
cd "$(dirname "$0")"
go -C ../../../../client/go build -race -o "$1" "$PWD/main.go"
