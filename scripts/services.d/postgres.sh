# shellcheck shell=bash
# PostgreSQL: the newest version that the system has.

# shellcheck disable=SC2034 # read through signal_of
postgres_signal=INT # ends open sessions; TERM would wait until they end

postgres_url() { echo "postgres://idem:idem@127.0.0.1:$1/idem?sslmode=disable"; }

# Adds the programs of the newest version to PATH. Debian installs them in a separate folder for each version.
postgres_path() {
  local bin
  bin=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)
  PATH=$bin:$PATH
}

# pg_dump refuses a newer server, so the container gets the version of an older pg_dump.
postgres_compose() {
  local major
  major=$(pg_dump --version 2>/dev/null | sed -nE 's/^[^0-9]*([0-9]+).*/\1/p') || return 0
  if [ "$major" -ge 13 ] && [ "$major" -lt 17 ]; then export IDEM_COMPOSE_POSTGRES_VERSION=$major; fi
}

postgres_install() {
  postgres_path
  need postgres postgres postgresql
  postgres_path
}

postgres_init() { # DIR
  local data=$1/data.new
  "${as_user[@]}" initdb --pgdata="$data" --username=idem --auth=trust --no-locale --encoding=UTF8
  # The server checks the password of every role except idem, which most tests use. With the race detector, the check
  # costs a client milliseconds for each connection.
  cat >"$data/pg_hba.conf" <<'CONF'
host all,replication idem 127.0.0.1/32 trust
host all all 127.0.0.1/32 scram-sha-256
CONF
  # All settings for durability keep their safe defaults, because the tests rely on them.
  cat >>"$data/postgresql.conf" <<'CONF'
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
password_encryption = 'scram-sha-256'
max_connections = 400
max_prepared_transactions = 20
CONF
}

postgres_start() { # DIR PORT
  postgres_forget_pid "$1/data/postmaster.pid"
  start_process "$1" postgres -D "$1/data" -p "$2"
}

# PostgreSQL refuses to start while a process with the number in its pid file runs. After a kill and a restart of the
# machine, that can be any process. In a container without an init process, it can be the killed server's zombie.
postgres_forget_pid() {
  local pid
  read -r pid 2>/dev/null <"$1" || return 0
  if start_time "$pid" >/dev/null && [ "$(cat "/proc/$pid/comm" 2>/dev/null)" = postgres ]; then return 0; fi
  rm -f "$1"
}

postgres_ready() { # DIR PORT
  [ "$(postgres_query "$2" postgres 'show data_directory')" = "$1/data" ] || return 1
  [ -n "$(postgres_query "$2" postgres "select 1 from pg_database where datname = 'idem'")" ] ||
    postgres_query "$2" postgres 'create database idem'
}

postgres_query() { # PORT DATABASE STATEMENT; PgBouncer asks for the password
  PGPASSWORD=idem psql --no-psqlrc --quiet --tuples-only --no-align --host=127.0.0.1 --port="$1" --username=idem --dbname="$2" --command="$3"
}
