#!/usr/bin/env bash
# Installs Apache Kafka from Maven Central: its broker, clients and tools, at the version in pom.xml.
# Needs Java 17 and Maven. The jars go to kafka/libs in WAYMARK_PEERS (~/.cache/waymark-peers).
# `install.sh FOLDER` installs the jars of the pom.xml in that folder, under the folder's name.
set -euo pipefail

folder=$(realpath "${1:-$(dirname "$0")}")
pom=$folder/pom.xml
home=${WAYMARK_PEERS:-$HOME/.cache/waymark-peers}/$(basename "$folder")

cmp -s "$pom" "$home/pom.xml" && exit 0
for program in java mvn; do
  command -v $program >/dev/null || { echo "install.sh: Apache Kafka needs $program" >&2; exit 1; }
done
rm -rf "$home"
mkdir -p "$home"
MAVEN_OPTS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC' mvn --batch-mode --quiet --file "$pom" \
  org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
  -DincludeScope=runtime -DoutputDirectory="$home/libs"
# Copied last: an installation that has this file is whole.
cp "$pom" "$home/pom.xml"
