# shellcheck shell=bash
# The frame of `.ci/run` and `.ci/release`. A step is a shell function.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source .ci/tools.sh
exec </dev/null
target=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")
# In a fresh checkout, incremental builds would only cost time. A developer's build is reused.
compgen -G "$target/debug/incremental/*" >/dev/null || export CARGO_INCREMENTAL=0

# The first of the fresh seeds. It is new in every run, and printed. YAKT_SEED_BASE=N repeats a run.
seed_base=${YAKT_SEED_BASE:-$(date +%s)}
unset YAKT_SEED_BASE

step() {
    local begin=$SECONDS
    printf '\n== %s\n' "$1"
    # This must not be a part of a condition, because `set -e` would have no effect in it.
    "$1"
    printf '== %s: %d s\n' "$1" $((SECONDS - begin))
}

# Many steps use only one core. `begin STEP` runs a step in the background. `finish STEP` waits for
# it, prints its output, and fails if the step failed.
scratch=$(mktemp -d)
declare -A running=()

# Stops the steps that still run, and prints their output.
clean_up() {
    local name
    for name in "${!running[@]}"; do
        kill -- "-${running[$name]}" 2>/dev/null || :
        cat "$scratch/$name.log"
    done
    rm -rf "$scratch"
}
trap clean_up EXIT

begin() {
    # Job control gives the step its own process group, so that the trap stops all of it.
    set -m
    (step "$1") >"$scratch/$1.log" 2>&1 &
    running[$1]=$!
    set +m
}

finish() {
    local status=0
    wait "${running[$1]}" || status=$?
    unset 'running[$1]'
    cat "$scratch/$1.log"
    return "$status"
}

# Reports that a step cannot run, now and at the end.
skip() {
    echo "SKIPPED: $1" | tee --append "$scratch/skipped"
}

# Runs the steps in the arguments, or the function `all` if there are none.
main() {
    local name
    for name in "$@"; do step "$name"; done
    (($#)) || all
    if [[ -e $scratch/skipped ]]; then
        printf '\n%s\nthe other steps passed in %d s\n' "$(<"$scratch/skipped")" "$SECONDS"
    else
        printf '\n%s passed in %d s\n' "${*:-all}" "$SECONDS"
    fi
}

# Runs the command in the README's code block after the comment $1, with the further arguments.
readme() {
    local command
    command=$(sed -n "/^<!-- $1 -->$/,/^\`\`\`$/{/^cargo /p}" README.md)
    if [[ $(wc -l <<<"$command") -ne 1 || -z $command ]]; then
        echo "README.md has no single cargo command after <!-- $1 -->" >&2
        return 1
    fi
    echo "$ $command ${*:2}"
    bash -euo pipefail -c "$command \"\$@\"" readme "${@:2}"
}

chromium_path() {
    command -v chromium || command -v chromium-browser || command -v google-chrome
}

install_debian() {
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends "$@" >/dev/null
}

tools() {
    local missing=()
    chromium_path >/dev/null || missing+=(chromium)
    command -v javac >/dev/null || missing+=(default-jdk-headless)
    command -v mvn >/dev/null || missing+=(maven)
    command -v ip >/dev/null || missing+=(iproute2)
    command -v nft >/dev/null || missing+=(nftables)
    command -v faketime >/dev/null || missing+=(faketime)
    ((${#missing[@]} == 0)) || install_debian "${missing[@]}"
}

# The test that waits five minutes.
timer_test=one_search_returns_more_than_a_round_of_preferred_leaders

# Runs the tests of real processes that need neither root, nor minutes, nor the program of a release.
test_processes() {
    cargo test --test processes -- "$@" --skip machines:: --skip "$timer_test" --skip _of_a_pinned_release_
}
