# shellcheck shell=bash
# Reserves loopback ports for the shell scripts that source this file. It also works with the Bash 3.2 of macOS.
#
# Ports 20000 to 31999 form blocks of 50. A process owns a block while it holds a lock on /tmp/tidewire-ports/FIRST_PORT.
# The tests in Rust, Python and JavaScript follow the same rule. Without flock(1), ports are only checked, and not reserved.

# This script's locks are on the descriptors from 200 up to, but not including, this one.
next_lock=200
next_port=0 block_end=0 blocks_tried=0

listens() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# Locks the block that contains a port, or fails if another process has it. lock_block PORT
lock_block() {
    local folder=/tmp/tidewire-ports file
    file=$folder/$(($1 / 50 * 50))
    command -v flock >/dev/null || return 0
    [ -d "$folder" ] || mkdir -m 1777 "$folder" 2>/dev/null || true
    [ -e "$file" ] || (umask 022 && set -o noclobber && : >"$file") 2>/dev/null || true
    [ -r "$file" ] || return 1
    eval "exec $next_lock<\"\$file\""
    flock --nonblock "$next_lock" || { eval "exec $next_lock<&-"; return 1; }
    next_lock=$((next_lock + 1))
}

# Sets the array `ports` to consecutive free ports. They are reserved until this shell ends, so do not call it in `$(...)`.
# take_ports COUNT
take_ports() {
    ports=()
    while [ ${#ports[@]} -lt "$1" ]; do
        if [ "$next_port" -lt "$block_end" ]; then
            if listens "$next_port"; then ports=(); else ports+=("$next_port"); fi
            next_port=$((next_port + 1))
        elif [ "$blocks_tried" -lt 240 ]; then
            ports=() next_port=$((20000 + ($$ + blocks_tried) % 240 * 50)) blocks_tried=$((blocks_tried + 1))
            if lock_block "$next_port"; then block_end=$((next_port + 50)); else block_end=0; fi
        else
            echo "$0: no block of ports is free; see who holds the locks in /tmp/tidewire-ports" >&2
            return 1
        fi
    done
}

# Closes all descriptors except the standard ones and this script's blocks. Call it in a subshell that outlives the script,
# which would otherwise keep the locks and pipes of the script's callers.
close_other_descriptors() {
    local descriptor
    for descriptor in /dev/fd/*; do
        descriptor=${descriptor##*/}
        [[ $descriptor =~ ^[0-9]+$ ]] || continue
        ((descriptor <= 2 || (descriptor >= 200 && descriptor < next_lock))) || eval "exec $descriptor>&-"
    done
}

# Becomes a server that keeps this script's blocks. It gets a session of its own if setsid(1) exists, so that ^C at the terminal
# does not reach it. Call it in the background. daemon COMMAND... &
daemon() {
    close_other_descriptors
    if command -v setsid >/dev/null; then exec setsid "$@"; else exec "$@"; fi
}
