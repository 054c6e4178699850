# shellcheck shell=bash
# Stops the script that sources this file if bash is too old for it. Before 4.4, `set -u` rejects an empty array, with a
# message that doesn't name the cause. This file must work in bash 3.2, which macOS ships.

if ((BASH_VERSINFO[0] * 100 + BASH_VERSINFO[1] < 404)); then
  echo "${0##*/}: bash $BASH_VERSION is too old; put bash 4.4 or newer first on your PATH (on macOS, run \`brew install bash\`)," \
    "or run \`go test ./...\` for the tests that don't need a server" >&2
  exit 1
fi
