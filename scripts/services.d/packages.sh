# shellcheck shell=bash
# Installs packages of the system, and unpacks packages of Debian unstable without installing them.

# need NAME COMMAND PACKAGE...: installs the packages, unless the command exists.
need() {
  local name=$1 command=$2
  shift 2
  ! command -v "$command" >/dev/null || return 0
  command -v apt-get >/dev/null || cannot "$name" "there is no $command, and this script can install packages only on Debian and Ubuntu"
  is_root || cannot "$name" "there is no $command: run \`apt-get install --no-install-recommends $*\` as root"
  log "$name: installing $*"
  install_packages "$@" >"$state/$name/apt.log" 2>&1 || {
    tail -n 5 "$state/$name/apt.log" >&2
    cannot "$name" "apt-get install $* failed, see $state/$name/apt.log"
  }
}

# Only one process on the machine installs packages at a time, because of the policy file. If the installation fails,
# the package lists may be missing or too old, so they are updated before a second try.
install_packages() {
  (
    flock 8
    forbid_service_starts
    apt_get install "$@" || { apt_get update && apt_get install "$@"; }
  ) 8>/run/lock/idem-services
}

apt_get() { DEBIAN_FRONTEND=noninteractive apt-get -qy -o DPkg::Lock::Timeout=300 --no-install-recommends "$@" </dev/null; }

# Without this, the installation of a server's package would start the server as a system service. Packages call the
# policy file first, and its exit status 101 forbids the start. The file is removed when the subshell ends.
forbid_service_starts() {
  local policy=/usr/sbin/policy-rc.d
  [ ! -e $policy ] || return 0
  printf '#!/bin/sh\nexit 101\n' >$policy
  chmod 755 $policy
  # shellcheck disable=SC2064 # $policy must be expanded now
  trap "rm -f $policy" EXIT
}

# unpack NAME PACKAGE...: unpacks packages of Debian unstable and their dependencies below $programs/NAME. They are not
# installed, so the system keeps its own libraries. The folder appears only when it is complete.
unpack() {
  local name=$1 new=$programs/$1.$$ apt_log=$state/$1/apt.log
  [ ! -d "$programs/$name" ] || return 0
  shift
  [ -n "$(debian_mirror)" ] || cannot "$name" "the system's version is missing or too old, and the apt sources contain no Debian mirror"
  log "$name: unpacking $* of Debian unstable"
  download_and_unpack "$new" "$@" >"$apt_log" 2>&1 || {
    tail -n 5 "$apt_log" >&2
    rm -rf "$new"
    cannot "$name" "its packages cannot be unpacked, see $apt_log"
  }
  mv -T "$new/root" "$programs/$name" 2>/dev/null || true # fails if another checkout has just done the same
  rm -rf "$new"
}

# This apt uses its own state, in which no package is installed, but the mirror and the keys of the system.
download_and_unpack() { # DIR PACKAGE...
  local dir=$1 package
  shift
  mkdir -p "$dir/lists/partial" "$dir/archives/partial" || return 1
  touch "$dir/status"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(debian_mirror) unstable main" >"$dir/sources.list"
  cat >"$dir/apt.conf" <<CONF
Dir::State "$dir";
Dir::State::status "$dir/status";
Dir::Cache "$dir";
Dir::Etc::sourcelist "$dir/sources.list";
Dir::Etc::sourceparts "/dev/null";
Dir::Etc::preferencesparts "/dev/null";
Acquire::Languages "none";
APT::Sandbox::User "$(id -un)";
CONF
  APT_CONFIG=$dir/apt.conf apt_get update || return 1
  APT_CONFIG=$dir/apt.conf apt_get install --download-only "$@" || return 1
  for package in "$dir"/archives/*.deb; do
    case ${package##*/} in perl* | libperl*) continue ;; esac # they are large, and only needed by scripts that we do not run
    dpkg-deb --extract "$package" "$dir/root" || return 1
  done
}

# Prints the Debian mirror of the system, or nothing if there is none. It understands both formats of the apt sources.
debian_mirror() {
  { cat /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources 2>/dev/null || true; } |
    awk '/^(deb |URIs:)/ { for (i = 2; i <= NF && !found; i++) if ($i ~ /:.*\/debian(\.list)?\/?$/) found = $i } END { print found }'
}

# conda_forge NAME PACKAGE VERSION: installs a package of conda-forge below $programs/PACKAGE-VERSION. Such a folder cannot be
# moved, so a file marks it as complete. The files are copied, because links might lead into the home folder of root.
conda_forge() {
  local name=$1 prefix=$programs/$2-$3 conda_log=$state/$1/micromamba.log
  (
    flock 8
    [ ! -e "$prefix/complete" ] || exit 0
    command -v micromamba >/dev/null || cannot "$name" "put the programs of $2 on the PATH, or install micromamba, which gets them from conda-forge"
    log "$name: installing $2 $3 from conda-forge"
    rm -rf "$prefix"
    micromamba create --yes --always-copy --prefix "$prefix" --override-channels --channel conda-forge "$2=$3" </dev/null >"$conda_log" 2>&1 || {
      tail -n 5 "$conda_log" >&2
      cannot "$name" "micromamba cannot install $2 $3, see $conda_log"
    }
    touch "$prefix/complete"
  ) 8>"$prefix.lock" || exit
}
