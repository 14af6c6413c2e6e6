# shellcheck shell=bash
# The releases, for `.ci/pin` and `.ci/release`.

# One line for each release: its version, its commit, its newest format and machine version.
# shellcheck disable=SC2034
releases=tests/formats/releases.txt

# Unpacks the commit $1 into the folder $2. The files get the present time, so that cargo does not
# take the build of another commit for theirs.
unpack_release() {
    local commit
    commit=$(git rev-parse --verify "$1^{commit}")
    [[ -e $2/.$commit ]] && return
    mkdir -p "$2"
    find "$2" -mindepth 1 -maxdepth 1 ! -name target -exec rm -rf {} +
    git archive "$commit" | tar -x --touch -C "$2"
    touch "$2/.$commit"
}

# Builds the release in the folder $1. Its program is then $1/yakt.
build_release() {
    (cd "$1" && CARGO_TARGET_DIR=target cargo build --locked --package yakt --bin yakt)
    ln -sf target/debug/yakt "$1/yakt"
}
