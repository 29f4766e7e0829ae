#!/usr/bin/env bash
# Builds the brokers of the suite `peers`, into WAYMARK_PEERS (~/.cache/waymark-peers).
#
#   install.sh [NAME...]    default: kfake tansu
#
# kfake needs Go. Tansu needs Rust and a C compiler, and is built from about 400 crates.
set -euo pipefail
cd "$(dirname "$0")"

home=$(realpath -m "${WAYMARK_PEERS:-$HOME/.cache/waymark-peers}")
TANSU_VERSION=0.6.0

# Each of these functions builds $1/bin/NAME, and prints its version.

install_kfake() {
  go -C kfake build -o "$1/bin/kfake" .
  go -C kfake list -m -f '{{.Version}}' github.com/twmb/franz-go/pkg/kfake
}

# The feature dynostore is Tansu's storage in S3.
install_tansu() {
  cargo install "tansu@$TANSU_VERSION" --locked --features dynostore --root "$1" >&2
  echo "$TANSU_VERSION"
}

[ $# -gt 0 ] || set -- kfake tansu
for name; do
  declare -F "install_$name" >/dev/null || { echo "install.sh: there is no peer $name" >&2; exit 1; }
  version=$(set -e; "install_$name" "$home/$name")
  # Written last: a folder that has this file is whole. The bench looks for it.
  echo "$version" >"$home/$name/installed"
done
