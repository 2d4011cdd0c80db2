# shellcheck shell=bash
# Checks for the toolchains that the scripts and tests need. Debian 12's own packages of all of them are too old.

# Whether a version is the minimum or a later one. at_least MINIMUM VERSION
at_least() { printf '%s\n' "$1" "$2" | sort -VC; }

has_go() { at_least 1.27 "$(go env GOVERSION 2>/dev/null | sed 's/^go//')"; }
has_java() { at_least 25 "$(java --version 2>/dev/null | awk 'NR == 1 { print $2 }')"; }
has_maven() { at_least 3.10 "$(mvn --batch-mode --version 2>/dev/null | awk '/^Apache Maven / { print $3 }')"; }
has_node() { command -v npm >/dev/null && at_least 26 "$(node --print process.versions.node 2>/dev/null)"; }
has_python() { python3 -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; }
has_pip() { has_python && python3 -m pip --version >/dev/null 2>&1; }
