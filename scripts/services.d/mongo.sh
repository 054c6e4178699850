# shellcheck shell=bash
# MongoDB: a replica set of one member, one of three members, and two shards behind two routers. The program
# integration/internal/mongocluster/serve runs all servers of a group.
#
# Debian has no MongoDB. The programs come from the PATH, or else from conda-forge if micromamba is installed.
# IDEM_MONGO_VERSION=8.0.23 selects a version of conda-forge or of the Docker image.

# shellcheck disable=SC2034 # read through signal_of
mongo_signal=TERM mongo_replicas_signal=TERM mongo_sharded_signal=TERM

readonly mongo_version=${IDEM_MONGO_VERSION:-8.3.7}

mongo_url() { echo "mongodb://127.0.0.1:$1/idem?directConnection=true"; }
mongo-replicas_url() { echo "mongodb://$(mongo_hosts "$1" 3)/idem?replicaSet=idem"; }
mongo-sharded_url() { echo "mongodb://$(mongo_hosts "$1" 2)/idem"; }
mongo_hosts() { # PORT COUNT
  if [ "$1" = PORT ]; then echo HOST:PORT,HOST:PORT; else seq -f '127.0.0.1:%g' "$1" $(($1 + $2 - 1)) | paste -sd, -; fi
}

# Prints the path that mongod has, or will have after the installation.
mongod_path() {
  if [ -z "${IDEM_MONGO_VERSION:-}" ] && command -v mongod; then return 0; fi
  echo "$programs/mongodb-$mongo_version/bin/mongod"
}

mongo_install() { mongo_group_install mongo mongod; }
mongo-replicas_install() { mongo_group_install mongo-replicas mongod; }
mongo-sharded_install() { mongo_group_install mongo-sharded mongos; }
mongo_group_install() { # NAME PROGRAM
  local program
  program=$(dirname "$(mongod_path)")/$2
  if [[ $program == "$programs"/* ]]; then conda_forge "$1" mongodb "$mongo_version"; fi
  "${as_user[@]}" test -x "$program" || cannot "$1" "$program is missing, or the user of the servers may not run it"
  mongo_build "$programs/mongocluster" || cannot "$1" "integration/internal/mongocluster/serve cannot be built"
}

# The file is replaced in one step, because another group may be starting it.
mongo_build() { # PATH
  local new=$1.$BASHPID
  go -C "$checkout/integration" build -buildvcs=false -o "$new" ./internal/mongocluster/serve && mv "$new" "$1"
}

# The containers of the groups run the same program. Only they need a static build, which compiles its libraries again.
mongo-replicas_compose() { CGO_ENABLED=0 GOOS=linux mongo_build "$checkout/bin/mongocluster"; }
mongo-sharded_compose() { mongo-replicas_compose; }

mongo_init() { "${as_user[@]}" mkdir "$1/data.new"; } # DIR
mongo-replicas_init() { mongo_init "$1"; }
mongo-sharded_init() { mongo_init "$1"; }

mongo_start() { mongo_group_start "$@" -members=1; }
mongo-replicas_start() { mongo_group_start "$@" -members=3; }
mongo-sharded_start() { mongo_group_start "$@" -shards=2; }

# A replica set stores the ports of its members, so a group that has run keeps them.
mongo_group_start() { # DIR PORT FLAG
  local port=$2
  if [ -e "$1/data/port" ]; then
    port=$(<"$1/data/port")
  else
    rm -rf "$1/data/"*
    until redis_group_fits "$port"; do port=$(random_port); done
  fi
  echo "$port" >"$1/port"
  rm -f "$1/data/ready"
  start_process "$1" "$programs/mongocluster" -mongod="$(mongod_path)" -dir="$1/data" -port="$port" "$3"
}

mongo_ready() { [ -e "$1/data/ready" ] && cp "$1/port" "$1/data/port"; } # DIR
mongo-replicas_ready() { mongo_ready "$1"; }
mongo-sharded_ready() { mongo_ready "$1"; }
