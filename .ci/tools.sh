# shellcheck shell=bash
# The checks install their tools here, outside the checkout, so that a fresh clone on the same machine
# asks no registry again. YAKT_CI_TOOLS chooses another folder.
# shellcheck disable=SC2034
installed=${YAKT_CI_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/yakt-ci}
