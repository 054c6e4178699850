# shellcheck shell=bash
# RabbitMQ 4 from conda-forge if micromamba is installed, and otherwise the system's package, which
# may be version 3 and then has no default delivery limit. The script rabbitmq in this folder runs
# the server.

# shellcheck disable=SC2034 # read through signal_of
rabbitmq_signal=TERM

readonly rabbitmq_version=4.2.5

rabbitmq_url() { echo "amqp://idem:idem@127.0.0.1:$1/"; }

# Sets rabbitmq_path, the folders that contain rabbitmq-server and its version of Erlang.
rabbitmq_install() {
  local prefix=$programs/rabbitmq-server-$rabbitmq_version
  # The subshell lets this script continue if conda-forge is unreachable, or lacks this platform.
  if command -v micromamba >/dev/null && (conda_forge rabbitmq rabbitmq-server "$rabbitmq_version"); then
    rabbitmq_path=$prefix/lib/rabbitmq/sbin:$prefix/bin
    return
  fi
  log "rabbitmq: using the system's package instead of version $rabbitmq_version from conda-forge"
  PATH=$PATH:/usr/sbin
  need rabbitmq rabbitmq-server rabbitmq-server
  rabbitmq_path=/usr/lib/rabbitmq/bin
}

rabbitmq_init() { "${as_user[@]}" mkdir "$1/data.new"; } # DIR

# The user of the servers may not be able to read this checkout, so the text of the script is passed to bash. The node
# also uses the next two ports.
rabbitmq_start() { # DIR PORT
  local port=$2
  while listening $((port + 1)) || listening $((port + 2)) || listening "$port"; do port=$(random_port); done
  echo "$port" >"$1/port"
  start_process "$1" env "PATH=$rabbitmq_path:$PATH" bash -c "$(<"$checkout/scripts/services.d/rabbitmq")" rabbitmq "$port"
}

rabbitmq_ready() { # DIR PORT
  listening "$2" && grep -q "started TCP listener on 127.0.0.1:$2" "$1/data/log" && grep -q 'Server startup complete' "$1/data/log"
}
