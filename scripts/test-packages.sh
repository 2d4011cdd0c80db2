# shellcheck shell=bash
# The programs that the modes of scripts/test need, and how to install them. That script reads this file, and defines `die`.

# shellcheck source=scripts/toolchains.sh
. scripts/toolchains.sh

nextest=${XDG_CACHE_HOME:-${HOME:-}/.cache}/tidewire/nextest-0.9.132
PATH=$PATH:$nextest/bin

has_nextest() { command -v cargo-nextest >/dev/null; }
has_nginx() { command -v nginx >/dev/null || [ -x /usr/sbin/nginx ]; }
can_install() { [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null; }

install_packages() {
    apt-get update -q && apt-get install -qy --no-install-recommends "$@"
}

# Notes a program or file that is missing, with the Debian packages that have it. want NAME PACKAGE...
want() {
    command -v "$1" >/dev/null || [[ $1 == /* && -e $1 ]] || { missing+=("$1") packages+=("${@:2}"); }
}

# Installs the programs without which a mode cannot run, or names all of them in one message. require_programs MODE
require_programs() {
    local missing=() packages=() toolchains=() advice=""
    # Rust links with the system's C compiler, and librdkafka is C with a C++ wrapper.
    want cc gcc libc6-dev
    want c++ g++
    want make make
    # For scripts/watchdog.
    want pgrep procps
    if [[ $1 =~ ^(quick|repeat|all|packages|real-time|services)$ ]]; then
        has_java || toolchains+=("Java 25")
        has_maven || toolchains+=("Maven 3.10")
    fi
    if [[ ! $1 =~ ^(quick|repeat)$ ]]; then
        # With all features, librdkafka uses the system's TLS.
        want pkg-config pkg-config
        [ "$(uname)" != Linux ] || want /usr/include/openssl/ssl.h libssl-dev
        # The data of released versions is opened at the time when it was recorded.
        want faketime faketime
        # Some guides use it.
        want curl curl
    fi
    # For scripts/lint, which only CI runs.
    if [ "$1" = packages ]; then
        want shellcheck shellcheck
        want phpcs php-codesniffer
        has_pip || toolchains+=("Python 3.15 with pip")
    fi
    if [ ${#missing[@]} -gt 0 ] && can_install; then
        install_packages "${packages[@]}"
        missing=()
    fi
    [ ${#missing[@]} -eq 0 ] || advice+=" On Debian, run: sudo apt-get install ${packages[*]}"
    command -v cargo >/dev/null || { missing+=(cargo) advice=" Install Rust 1.100 or later, for example with rustup.$advice"; }
    if [ ${#toolchains[@]} -gt 0 ]; then
        missing+=("${toolchains[@]}")
        advice+=" Debian 12's packages of Java, Maven and Python are too old, so install those from their makers."
    fi
    [ ${#missing[@]} -eq 0 ] || die "these are missing: $(printf '%s, ' "${missing[@]}" | sed 's/, $//').$advice"
}

# Installs a program whose tests can be left out. Fails if it was not installed just now. offer PACKAGE
offer() {
    can_install || return 1
    install_packages "$1" || { echo "scripts/test: $1 was not installed" >&2; return 1; }
}

# install_programs MODE
install_programs() {
    require_programs "$1"
    if [[ $1 =~ ^(all|packages|browser)$ ]] && ! command -v "${CHROMIUM:-chromium}" >/dev/null; then
        offer chromium || true
    fi
    # The tests start their own nginx and Redis, and do not need those that the packages start.
    if [[ $1 =~ ^(all|packages|real-time|services|browser)$ ]] && ! has_nginx && offer nginx; then
        systemctl disable --now nginx >/dev/null 2>&1 || true
    fi
    if [[ $1 =~ ^(all|packages|redis)$ ]] && ! command -v redis-server >/dev/null && offer redis-server; then
        { systemctl disable --now redis-server || service redis-server stop; } >/dev/null 2>&1 || true
    fi
    if [[ $1 =~ ^(all|packages|run|real-time)$ ]] && ! has_nextest && command -v micromamba >/dev/null; then
        micromamba create -qy -p "$nextest" --override-channels -c conda-forge "cargo-nextest=${nextest##*-}" ||
            echo "scripts/test: cargo-nextest was not installed" >&2
    fi
}

# Prints parts of the names of the tests that need a server of scripts/stores. tests_that_need SERVER
tests_that_need() {
    case $1 in
    minio | azurite) echo "$1" ;;
    rclone) echo a_server_that_ignores_conditions_is_refused ;;
    pgbouncer) echo _a_pooler postgres_neither_acknowledges_nor_shows ;;
    # Nearly all of them use PostgreSQL.
    *) echo needs_stores ;;
    esac
}
