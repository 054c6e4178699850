# shellcheck shell=bash
# A Galera cluster of two MariaDB nodes that both accept writes. The script galera runs the nodes.

# shellcheck disable=SC2034 # read through signal_of
galera_signal=TERM

galera_url() { # PORT: prints a DSN for each node
  local second=$1
  [ "$1" = PORT ] || second=$(($1 + 1))
  echo "$(mysql_family_url "$1") $(mysql_family_url "$second")"
}

galera_install() {
  PATH=$PATH:/usr/sbin
  need galera mariadbd mariadb-server-core
  need galera mariadb mariadb-client-core
  [ -e /usr/lib/galera/libgalera_smm.so ] || need galera libgalera_smm.so galera-4
}

galera_init() { mariadb_init "$1"; } # DIR

# The user of the servers may not be able to read this checkout, so the text of the script is passed to bash.
galera_start() { # DIR PORT
  local port=$2
  until redis_group_fits "$port"; do port=$(random_port); done
  echo "$port" >"$1/port"
  install -D -m 755 "$checkout/scripts/services.d/galera_transfer" "$programs/galera/wsrep_sst_copied"
  PATH=$PATH:$programs/galera start_process "$1" bash -c "$(<"$checkout/scripts/services.d/galera")" galera "$port"
}

galera_ready() { mysql_family_ready "$1/node1" $(($2 + 1)) mariadb --no-defaults --init-command='DO (SELECT 1 FROM mysql.db LIMIT 1)'; } # DIR PORT
