# shellcheck shell=bash
# Functions for test_topologies.py. The first argument is a server's port, which also names its directory.
export HOME=$PWD
as_postgres=(setpriv --reuid=postgres --regid=postgres --clear-groups)
as_mysql=(setpriv --reuid=mysql --regid=mysql --clear-groups)

holdfast() { "$HOLDFAST_BIN" --endpoint 127.0.0.1:7444 --ca pki/ca.pem --cert pki/operator.pem --key pki/operator.key "$@"; }
probe() {
  "$HOLDFAST_BIN" check run db c -f db.yaml --allow-loopback -o json | jq -er '.probes[0] | "\(.finding) \(.role // .why)"'
}
certificate() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj "/CN=$1" -keyout "$1.key" -out "$1.pem"
}

# agent_serve PORT TOKEN_DIGEST
agent_serve() {
  "$HOLDFAST_BIN" ca init --cluster lab --dir pki
  "$HOLDFAST_BIN" ca issue agent one --address 127.0.0.1 --dir pki
  "$HOLDFAST_BIN" ca issue user operator --dir pki
  cat >zone.yaml <<YAML
apiVersion: holdfast/v1
kind: Zone
metadata: { name: example.test }
spec: { name_servers: [{ name: ns.example.test, addresses: [127.0.0.1] }] }
YAML
  cat >agent.toml <<TOML
node = { name = "one", data_dir = "$1" }
listen = { peer = "127.0.0.1:7443", api = "127.0.0.1:$1", dns = ["127.0.0.1:53"] }
cluster = { id = "lab", members = [{ name = "one", region = "eu", peer = "127.0.0.1:7443", api = "127.0.0.1:$1" }] }
tls = { ca = "pki/ca.pem", cert = "pki/one.pem", key = "pki/one.key" }
probe = { allow_loopback = true }
decision = { listen = "127.0.0.1:7490", haproxy_listen = "127.0.0.1:7491", haproxy_tokens = ["$2"], haproxy_overlap = "30s" }
TOML
  exec "$HOLDFAST_BIN" agent --config agent.toml
}
agent_check() { { echo "test db/endpoint/$1" >&3 && cat <&3; } 3<>/dev/tcp/127.0.0.1/7491; }
haproxy_serve() { exec haproxy -W -db -f haproxy.cfg; }

pg_session() { psql -XAtqw -h 127.0.0.1 -U postgres -p "$@"; }
pg() { pg_session "$1" -c "$2"; }
pg_set() { pg "$1" "ALTER SYSTEM SET $2 = '$3'" && pg "$1" 'SELECT pg_reload_conf()'; }
# pg_serve PORT [UPSTREAM_PORT]
pg_serve() {
  install -d -m 700 -o postgres "$1"
  if [ $# = 1 ]; then
    "${as_postgres[@]}" initdb --no-sync --auth=trust --locale=C --wal-segsize=1 "$1"
    echo "CREATE ROLE probe LOGIN PASSWORD 'right' IN ROLE pg_monitor" | "${as_postgres[@]}" postgres --single -F -D "$1" postgres
  else
    until pg "$2" 'SELECT 1'; do sleep 0.2; done
    "${as_postgres[@]}" pg_basebackup -h 127.0.0.1 -p "$2" -D "$1" --no-sync --checkpoint=fast --write-recovery-conf
  fi
  exec "${as_postgres[@]}" postgres -D "$1" -h 127.0.0.1 -p "$1" -k '' --shared_buffers=8MB --max_connections=10
}
# pgbouncer_serve PORT AUTH_TYPE POOL_MODE
pgbouncer_serve() {
  echo '"probe" "right"' >users
  printf '%s\n' '[databases]' 'postgres = host=127.0.0.1 port=7001' '[pgbouncer]' listen_addr=127.0.0.1 "listen_port=$1" \
    unix_socket_dir= "auth_type=$2" auth_file=users "pool_mode=$3" max_client_conn=5 >"$1.ini"
  exec "${as_postgres[@]}" pgbouncer "$1.ini"
}

my() { mariadb --no-defaults -S "$PWD/$1.sock" -Nse "$2"; }
my_user() { my "$1" "GRANT SLAVE MONITOR, REPLICATION SLAVE ON *.* TO probe IDENTIFIED BY 'right'"; }
my_follow() {
  my "$1" "CHANGE MASTER TO master_host = '127.0.0.1', master_port = $2, master_user = 'probe', master_password = 'right'; START SLAVE"
}
my_serve() {
  local small=(--no-defaults --datadir="$PWD/$1" --innodb-log-file-size=8M --innodb-buffer-pool-size=16M --skip-name-resolve --debug-no-sync)
  "${as_mysql[@]}" mariadb-install-db "${small[@]}" --skip-test-db
  exec "${as_mysql[@]}" mariadbd "${small[@]}" --bind-address=127.0.0.1 --port="$1" --socket="$PWD/$1.sock" \
    --server-id="$1" --log-bin=log --log-slave-updates --binlog-format=ROW "${@:2}"
}
# galera_serve PORT [ADDRESS_OF_A_MEMBER]
galera_serve() {
  my_serve "$1" --wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-cluster-address="gcomm://${2:-}" \
    --wsrep-node-address="127.0.0.1:$(($1 + 1000))" --wsrep-provider-options=gcache.size=4M
}

redis_serve() {
  mkdir "$1"
  exec redis-server --port "$1" --dir "$1" --save '' --repl-diskless-sync-delay 0 "${@:2}"
}
sentinel_serve() {
  printf 'sentinel %s\n' 'monitor db 127.0.0.1 7001 2' 'down-after-milliseconds db 2000' 'failover-timeout db 5000' >"$1.conf"
  exec redis-sentinel "$PWD/$1.conf" --port "$1"
}
