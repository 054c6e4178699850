# shellcheck shell=bash
# Starts and stops a server from the system's packages. A server NAME consists of these functions and a variable:
#   NAME_url PORT         prints the value for the variable that the tests read
#   NAME_install          makes the programs of the server available, or calls `cannot`
#   NAME_init DIR         creates DIR/data.new, the files of a new server
#   NAME_start DIR PORT   starts the server with start_process
#   NAME_ready DIR PORT   reports whether the server on PORT answers and uses DIR/data, so that it is not another server
#   NAME_signal           the signal that ends the server cleanly (a variable, with _ instead of -)
#   NAME_compose          prepares what its container needs (optional)

server_up() { # NAME
  local name=$1 dir=$state/$1 began=$SECONDS
  # process.sh needs setsid and /proc.
  [ "$(uname -s)" = Linux ] || cannot "$name" "outside a container, this script can run it only on Linux"
  mkdir -p "$dir"
  give "$dir"
  "${name}_install"
  if alive "$dir"; then
    await_ready "$name" && log "$name is up already" && return 0
    cannot "$name" "it runs but does not answer, see $dir/log; scripts/services down $name stops it"
  fi
  init_server "$name"
  # Try again, because another process may take the port before the server does, or the children of a killed server may
  # still run.
  for _ in 1 2 3; do
    choose_port "$dir"
    "${name}_start" "$dir" "$(<"$dir/port")"
    if await_ready "$name"; then
      log "$name is up on port $(<"$dir/port") after $((SECONDS - began)) s"
      return 0
    fi
    alive "$dir" && break
    sleep 1
  done
  tail -n 5 "$dir/log" >&2
  stop_process "$dir" "$(signal_of "$name")"
  cannot "$name" "it ended or did not answer, see $dir/log; scripts/services down $name removes its data"
}

# The data gets its final name only when it is complete. So if the first start is interrupted, the next start begins
# again.
init_server() { # NAME
  local dir=$state/$1
  [ ! -e "$dir/data" ] || return 0
  rm -rf "$dir/data.new"
  "${1}_init" "$dir" >"$dir/init.log" 2>&1 || {
    tail -n 5 "$dir/init.log" >&2
    cannot "$1" "its data cannot be created, see $dir/init.log"
  }
  mv "$dir/data.new" "$dir/data"
}

await_ready() { # NAME: waits until the server answers, for up to three minutes
  local dir=$state/$1
  wait_until 180 ready_or_gone "$1" "$dir" && alive "$dir"
}
ready_or_gone() { ! alive "$2" || "${1}_ready" "$2" "$(<"$2/port")" >/dev/null 2>&1; }

# Stops a server, and removes its folder with all data, which may be in memory.
server_down() { # NAME
  local dir=$state/$1
  [ -d "$dir" ] || return 0
  stop_process "$dir" "$(signal_of "$1")"
  rm -rf "${dir:?}"
  log "$1 is down"
}

# Ends the server at once, with all processes that it has started, as a power failure would.
server_kill() { # NAME
  local dir=$state/$1 pid
  alive "$dir" || die "$1 does not run"
  read -r pid _ <"$dir/pid"
  # shellcheck disable=SC2046 # the output is one word for each process
  kill -KILL "$pid" $(cat "/proc/$pid/task/"*/children 2>/dev/null)
  wait_until 30 not listening "$(<"$dir/port")" # so that the server can use the same port again
}

signal_of() {
  local variable=${1//-/_}_signal
  echo "${!variable}"
}
