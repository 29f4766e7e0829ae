#!/usr/bin/env bash
# Builds librdkafka and its tests into librdkafka in WAYMARK_PEERS (~/.cache/waymark-peers).
# Needs gcc, g++, make, and the headers of OpenSSL, zlib, zstd and RapidJSON.
set -euo pipefail

version=2.15.1
# Confluent's package for Node contains the whole source of that version.
package=@confluentinc/kafka-javascript@1.10.1
home=$(realpath -m "${WAYMARK_PEERS:-$HOME/.cache/waymark-peers}")/librdkafka
script=$(realpath "$0")

fail() {
  echo "build.sh: $*" >&2
  exit 1
}

cmp -s "$script" "$home/built-by" && exit 0
printf '#include <%s>\n' openssl/ssl.h zlib.h zstd.h rapidjson/rapidjson.h |
  g++ -x c++ -E - >/dev/null ||
  fail "on Debian, install g++ make libssl-dev zlib1g-dev libzstd-dev rapidjson-dev"
rm -rf "$home"
mkdir -p "$home"
cd "$home"
archive=$(npm pack --silent $package)
tar -xzf "$archive" --strip-components=3 package/deps/librdkafka
rm "$archive"
grep -q "^# librdkafka v$version\$" <(head -n 1 CHANGELOG.md) || fail "$package has another version"

# One part of this test connects to a port that is not ours, and no setting leaves it out.
sed -i 's/^\( *\)do_test_list_groups_hang();/\1(void)do_test_list_groups_hang;/' tests/0019-*.c
if grep -q 'do_test_list_groups_hang()' tests/0019-*.c; then fail "test 0019 has changed"; fi

echo "build.sh: building librdkafka $version, which takes some minutes" >&2
{
  ./configure --no-download --enable-zlib --enable-zstd --enable-ssl --disable-lz4-ext \
    --disable-gssapi --disable-curl --disable-optimization --disable-debug-symbols &&
    make --jobs "$(nproc)" libs &&
    make --jobs "$(nproc)" --directory tests build
} >build.log 2>&1 || fail "the build has failed: see $home/build.log"
# Copied last: a build that has this file is whole, and was made in this way.
cp "$script" built-by
