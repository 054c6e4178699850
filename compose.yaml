# The servers of the tests, where a container engine runs: `scripts/services up` chooses the ports and starts them.
# By hand: `docker compose up --wait`, then set the IDEM_TEST_* variables (see scripts/services.d/*.sh, NAME_url).
# The data is in memory, where writing is fast; nothing else weakens what the servers do to keep acknowledged writes: the
# tests check it.

services:
  postgres:
    image: postgres:${IDEM_COMPOSE_POSTGRES_VERSION:-17.5} # not newer than pg_dump; see postgres_compose
    command: ["-c", "max_connections=400", "-c", "max_prepared_transactions=20"]
    environment:
      POSTGRES_USER: idem
      POSTGRES_PASSWORD: idem
      POSTGRES_DB: idem
    tmpfs: [/var/lib/postgresql/data]
    ports: ["127.0.0.1:${IDEM_COMPOSE_POSTGRES_PORT:-25432}:5432"]
    healthcheck:
      # Over TCP, where the server of the first start's initialisation does not listen.
      test: ["CMD", "pg_isready", "--host=127.0.0.1", "--username=idem", "--dbname=idem"]
      interval: 1s
      retries: 60

  mysql:
    image: mysql:${IDEM_MYSQL_VERSION:-8.4.5}
    command: ["--max-connections=400", "--mysqlx=OFF"]
    environment:
      MYSQL_ALLOW_EMPTY_PASSWORD: "yes"
    volumes: ["./scripts/services.d/mysql_family.sql:/docker-entrypoint-initdb.d/idem.sql:ro"]
    tmpfs: [/var/lib/mysql]
    ports: ["127.0.0.1:${IDEM_COMPOSE_MYSQL_PORT:-23306}:3306"]
    healthcheck:
      test: ["CMD", "mysql", "--host=127.0.0.1", "--user=idem", "--password=idem", "--execute=select 1", "idem"]
      interval: 1s
      retries: 60

  mariadb:
    image: mariadb:11.4.5
    command: ["--max-connections=400", "--sync-binlog=1"]
    environment:
      MARIADB_ALLOW_EMPTY_ROOT_PASSWORD: "1"
    volumes: ["./scripts/services.d/mysql_family.sql:/docker-entrypoint-initdb.d/idem.sql:ro"]
    tmpfs: [/var/lib/mysql]
    ports: ["127.0.0.1:${IDEM_COMPOSE_MARIADB_PORT:-23307}:3306"]
    healthcheck:
      test: ["CMD", "mariadb", "--host=127.0.0.1", "--user=idem", "--password=idem", "--execute=select 1", "idem"]
      interval: 1s
      retries: 60

  redis:
    image: redis:7.4.3
    command: ["redis-server", "--maxmemory-policy", "noeviction", "--save", "", "--appendonly", "yes", "--appendfsync", "always"]
    tmpfs: [/data]
    ports: ["127.0.0.1:${IDEM_COMPOSE_REDIS_PORT:-26379}:6379"]
    healthcheck:
      test: ["CMD", "redis-cli", "ping"]
      interval: 1s
      retries: 60

  valkey:
    image: valkey/valkey:8.1.1
    command: ["valkey-server", "--maxmemory-policy", "noeviction", "--save", "", "--appendonly", "yes", "--appendfsync", "always"]
    tmpfs: [/data]
    ports: ["127.0.0.1:${IDEM_COMPOSE_VALKEY_PORT:-26380}:6379"]
    healthcheck:
      test: ["CMD", "valkey-cli", "ping"]
      interval: 1s
      retries: 60

  rabbitmq:
    image: rabbitmq:4.1.0
    user: rabbitmq # otherwise the health check may create the cookie file as root
    environment:
      RABBITMQ_DEFAULT_USER: idem
      RABBITMQ_DEFAULT_PASS: idem
    ports: ["127.0.0.1:${IDEM_COMPOSE_RABBITMQ_PORT:-25672}:5672"]
    healthcheck:
      test: ["CMD", "rabbitmq-diagnostics", "--quiet", "check_port_listener", "5672"]
      interval: 2s
      retries: 60

  mongo:
    image: mongo:${IDEM_MONGO_VERSION:-8.0}
    command: ["--replSet=idem", "--wiredTigerCacheSizeGB=1", "--oplogSize=200", "--setParameter=enableTestCommands=1"]
    tmpfs: [/data/db]
    ports: ["127.0.0.1:${IDEM_COMPOSE_MONGO_PORT:-27117}:27017"]
    healthcheck:
      # The first check creates the replica set.
      test:
        - CMD
        - mongosh
        - --quiet
        - --eval
        - "if (!db.hello().setName) rs.initiate({_id: 'idem', members: [{_id: 0, host: '127.0.0.1:27017'}]}); quit(db.hello().isWritablePrimary ? 0 : 1)"
      interval: 5s
      retries: 30

  # Each group runs in one container. Start them with scripts/services, which builds bin/mongocluster. Members tell clients
  # their addresses, so the ports are the same inside and outside.
  mongo-replicas:
    image: mongo:${IDEM_MONGO_VERSION:-8.0}
    profiles: [groups]
    user: mongodb
    entrypoint: ["/mongocluster", "-dir=/cluster", "-bind=0.0.0.0", "-members=3", "-port=${IDEM_COMPOSE_MONGO_REPLICAS_PORT:-27120}"]
    volumes: ["./bin/mongocluster:/mongocluster:ro"]
    tmpfs: ["/cluster:mode=1777"]
    ports: ["127.0.0.1:${IDEM_COMPOSE_MONGO_REPLICAS_PORTS:-27120-27122}:${IDEM_COMPOSE_MONGO_REPLICAS_PORTS:-27120-27122}"]
    healthcheck:
      test: ["CMD", "test", "-e", "/cluster/ready"]
      interval: 1s
      retries: 180

  mongo-sharded:
    image: mongo:${IDEM_MONGO_VERSION:-8.0}
    profiles: [groups]
    user: mongodb
    entrypoint: ["/mongocluster", "-dir=/cluster", "-bind=0.0.0.0", "-shards=2", "-port=${IDEM_COMPOSE_MONGO_SHARDED_PORT:-27130}"]
    volumes: ["./bin/mongocluster:/mongocluster:ro"]
    tmpfs: ["/cluster:mode=1777"]
    ports: ["127.0.0.1:${IDEM_COMPOSE_MONGO_SHARDED_PORTS:-27130-27132}:${IDEM_COMPOSE_MONGO_SHARDED_PORTS:-27130-27132}"]
    healthcheck:
      test: ["CMD", "test", "-e", "/cluster/ready"]
      interval: 1s
      retries: 180
