# shellcheck shell=bash
# MySQL of Oracle, version 8.4 or newer. Of all releases of Debian, only unstable has it, and Ubuntu's version may be
# too old. Then the packages of Debian unstable are unpacked, and run with their own loader and libraries.
#
# IDEM_MYSQL_VERSION=8.4.2 selects a version from conda-forge instead, which may be older, or a tag of the Docker image.

# shellcheck disable=SC2034 # read through signal_of
mysql_signal=TERM

mysql_url() { mysql_family_url "$1"; }

# Sets mysql_server and mysql_client, the commands that run the server and the client.
mysql_install() {
  if [ -n "${IDEM_MYSQL_VERSION:-}" ]; then
    mysql_use_conda_forge "$IDEM_MYSQL_VERSION"
    return
  fi
  PATH=$PATH:/usr/sbin
  mysql_server=(mysqld) mysql_client=(mysql)
  if mysql_recent_enough; then return 0; fi
  unpack mysql mysql-server-core mysql-client-core
  mysql_use_unpacked "$programs/mysql/usr"
}

# The version is checked, because MariaDB installs programs with the same names.
mysql_recent_enough() {
  local version
  version=$(mysqld --version 2>/dev/null) && [[ $version != *MariaDB* ]] || return 1
  [[ $version =~ Ver\ ([0-9]+)\.([0-9]+) ]] && ((BASH_REMATCH[1] * 100 + BASH_REMATCH[2] >= 804))
}

mysql_use_conda_forge() { # VERSION
  command -v micromamba >/dev/null || cannot mysql "install micromamba, which gets version $1 from conda-forge"
  conda_forge mysql mysql "$1"
  mysql_server=("$programs/mysql-$1/bin/mysqld" --no-defaults)
  mysql_client=("$programs/mysql-$1/bin/mysql")
}

mysql_use_unpacked() { # the unpacked usr folder
  local usr=$1 loader
  loader=$(printf '%s\n' "$usr"/lib/*-linux-gnu/ld-linux-*.so.* | head -n 1)
  mysql_server=("$loader" --library-path "${loader%/*}" "$usr/sbin/mysqld" "--no-defaults" "--basedir=$usr"
    "--lc-messages-dir=$usr/share/mysql" "--character-sets-dir=$usr/share/mysql/charsets" "--plugin-dir=$usr/lib/mysql/plugin")
  mysql_client=("$loader" --library-path "${loader%/*}" "$usr/bin/mysql")
}

mysql_init() { # DIR
  mysql_family_prepare "$1"
  "${as_user[@]}" "${mysql_server[@]}" --initialize-insecure --datadir="$1/data.new" --tmpdir="$1/tmp"
}

mysql_start() { # DIR PORT
  local options
  mapfile -t options < <(mysql_family_options "$1" "$2")
  # Tests read only the locks in performance_schema, so its other instruments would only cost time.
  options+=(--performance-schema-instrument={memory,stage,statement,wait}/%=OFF)
  start_process "$1" "${mysql_server[@]}" --mysqlx=OFF --secure-file-priv=NULL "${options[@]}"
}

# The connection is not encrypted, so the client needs the server's public key to encrypt the password.
mysql_ready() { mysql_family_ready "$1" "$2" "${mysql_client[@]}" --no-defaults --get-server-public-key; } # DIR PORT
