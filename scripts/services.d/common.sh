# shellcheck shell=bash
# Functions that all other files in this folder use: messages, names, the folder of the servers, and the user who runs
# them.

readonly service_user=idem-services

log() { printf 'services: %s\n' "$*" >&2; }
die() {
  log "$*"
  exit 1
}

# variable_of prints the environment variable in which the tests look for a server, and given_url prints its value.
variable_of() {
  local name=${1^^}
  echo "IDEM_TEST_${name//-/_}"
}
given_url() { # NAME
  local variable
  variable=$(variable_of "$1")
  echo "${!variable:-}"
}

# What the user has to do before the servers can run in Docker. `up` sets it if it can't use Docker.
docker_remedy=

# cannot NAME REASON: ends the start of this server, and says what to do instead.
cannot() {
  local with_docker=
  if [ -n "$docker_remedy" ] && [ -n "$(composed "$1")" ]; then with_docker=" To run it in a container, $docker_remedy."; fi
  die "$1 cannot be started: $2.$with_docker You can also set $(variable_of "$1") to your own server, for example to $("$1_url" PORT)"
}

is_root() { [ "$(id -u)" = 0 ]; }

# PostgreSQL and MySQL refuse to run as root, so root runs all servers as a separate user.
as_user=()
choose_user() {
  is_root || return 0
  id "$service_user" >/dev/null 2>&1 ||
    useradd --system --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin "$service_user" 2>/dev/null ||
    id "$service_user" >/dev/null # useradd fails if another checkout has just added the user
  as_user=(setpriv "--reuid=$service_user" "--regid=$service_user" --clear-groups --no-new-privs)
}
give() { # PATH...: makes the user of the servers the owner
  ! is_root || chown "$service_user:" "$@"
}

# Sets $state, the folder for the servers of this checkout, and $programs, the folder for unpacked packages of all
# checkouts. $state is in memory if there is enough, because that makes the tests several times as fast. Otherwise it is
# on the disk.
choose_folders() {
  choose_user
  project=idem-services-$(printf '%s %s %s' "$(id -u)" "$checkout" "${IDEM_SERVICES_SET:-}" | cksum | cut -d' ' -f1)
  programs=/var/tmp/idem-services-programs-$(id -u)
  state=/dev/shm/$project
  if [ ! -d "$state" ] && { [ -d "/var/tmp/$project" ] || [ "${IDEM_SERVICES_SET:-}" = disk ] || ! memory_has_room; }; then state=/var/tmp/$project; fi
  own_folder "$programs"
  own_folder "$state"
}

# Reports whether 4 GiB are free in /dev/shm and in the memory of the machine, which /dev/shm uses.
memory_has_room() {
  local needed=$((4 << 20)) free
  [ -w /dev/shm ] || return 1
  free=$(df -Pk /dev/shm | awk 'NR == 2 { print $4 }')
  [ "$free" -ge $needed ] && [ "$(awk '/^MemAvailable:/ { print $2 }' /proc/meminfo)" -ge $needed ]
}

# Everybody may write to the parents of these folders. So a folder that belongs to another user is refused.
own_folder() { # PATH
  mkdir -p "$1"
  if [ ! -O "$1" ] || [ -L "$1" ]; then die "$1 belongs to another user: remove it"; fi
}
