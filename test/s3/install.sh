#!/usr/bin/env bash
# Installs the bucket servers that the tests start themselves (test/s3/servers.ts), into
# WAYMARK_PEERS (~/.cache/waymark-peers). Needs micromamba, npm and Go, and no root.
#
#   install.sh [NAME...]    default: minio seaweedfs old-seaweedfs azurite fake-gcs-server
#
# A server is installed again only when its version has changed.
set -euo pipefail
cd "$(dirname "$0")"

home=$(realpath -m "${WAYMARK_PEERS:-$HOME/.cache/waymark-peers}")/buckets

# Each of these functions installs the package $2 into the folder $1.

from_conda() {
  micromamba create --yes --quiet --no-rc --override-channels --channel conda-forge --prefix "$1" "$2"
}

# The date holds its dependencies to releases that run on Node 20.
from_npm() {
  npm install --prefix "$1" --ignore-scripts --no-audit --no-fund --loglevel error \
    --before 2026-01-01 "$2"
}

# Without optimisation, which would take longer than the tests do.
from_go() {
  CGO_ENABLED=0 GOBIN=$1/bin go install -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' "$2"
}

declare -A packages=(
  [minio]='conda minio-server=2025.01.20.14.49.07'
  [seaweedfs]='conda seaweedfs=4.18'
  [old-seaweedfs]='conda seaweedfs=4.09'
  [azurite]='npm azurite@3.35.0'
  [fake-gcs-server]='go github.com/fsouza/fake-gcs-server@v1.56.1'
)

[ $# -gt 0 ] || set -- minio seaweedfs old-seaweedfs azurite fake-gcs-server
mkdir -p "$home"
for name; do
  read -r source package <<<"${packages[$name]:?install.sh: there is no server $name}"
  folder=$home/$name
  [ "$package" = "$(cat "$folder/installed" 2>/dev/null)" ] && continue
  rm -rf "$folder"
  "from_$source" "$folder" "$package" || {
    echo "install.sh: $name could not be installed" >&2
    exit 1
  }
  # Written last: a folder that has this file is whole. The tests look for it.
  echo "$package" >"$folder/installed"
done
