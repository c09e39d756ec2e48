# Functions for databases.rs. Servers listen at $HOST, and keep their data in a directory named after their port.
export HOME=$PWD TMPDIR=$PWD PATH=$(printf '%s:' /usr/lib/postgresql/*/bin)/usr/sbin:/usr/bin

certificate() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=web.test \
    -addext subjectAltName=DNS:web.test -addext basicConstraints=critical,CA:FALSE -keyout db.key -out db.pem
}

pg() { psql -XAtqw -h "$PWD" -p "$1" -c "$2" postgres; }
pg_set() { pg "$1" "ALTER SYSTEM SET $2 = '$3'"; pg "$1" 'SELECT pg_reload_conf()'; }
pg_copy() { pg_basebackup -h "$PWD" -p 7001 -D 7002 --no-sync --checkpoint=fast --write-recovery-conf; }
pg_create() {
  initdb --no-sync --auth=trust --locale=C --wal-segsize=1 7001
  printf '%s\n' 'local all all trust' 'local replication all trust' 'host all all all md5' >7001/pg_hba.conf
  postgres --single -F -D 7001 postgres <<SQL
CREATE ROLE probe LOGIN PASSWORD 'right' IN ROLE pg_monitor
SET password_encryption = md5
CREATE ROLE md5_user LOGIN PASSWORD 'right'
SQL
}
pg_serve() {
  exec postgres -F -D "$1" -h "$HOST" -p "$1" -k "$PWD" --shared_buffers=8MB --dynamic_shared_memory_type=mmap \
    --ssl=on --ssl_cert_file="$PWD/db.pem" --ssl_key_file="$PWD/db.key"
}

small=(--skip-name-resolve --skip-innodb --default-storage-engine=Aria --debug-no-sync)
my() { mariadb --no-defaults -S "$PWD/$1.sock" -u root -Nse "$2"; }
my_create() {
  mariadb-install-db --no-defaults --datadir="$PWD/7001" --auth-root-authentication-method=normal --skip-test-db "${small[@]}"
  cp -r 7001 7002
  printf '%s\n' 'SET sql_log_bin = 0;' "GRANT SLAVE MONITOR, REPLICATION SLAVE ON *.* TO probe IDENTIFIED BY 'right';" >init.sql
}
my_serve() {
  exec mariadbd --no-defaults --datadir="$PWD/$1" --bind-address="$HOST" --port="$1" --socket="$PWD/$1.sock" \
    --server-id="$1" --log-bin=log --init-file="$PWD/init.sql" "${small[@]}" "${@:2}"
}
my_follow() {
  my 7002 "STOP SLAVE; CHANGE MASTER TO master_host = '$HOST', master_port = 7001, master_user = 'probe',
    master_password = 'right', master_delay = $1; START SLAVE"
}
# Every connection ended with COM_QUIT or with a denied login.
my_saw_no_abort() {
  count() { my "$1" "SHOW GLOBAL STATUS LIKE '$2'" | cut -f2; }
  test "$(count "$1" Aborted_clients) $(count "$1" Aborted_connects)" = "0 $(count "$1" Access_denied_errors)"
}

redis_serve() {
  exec redis-server --bind "$HOST" --port "$1" --dbfilename "$1.rdb" --save '' --requirepass right --masterauth right \
    --repl-diskless-sync-delay 0 --tls-cert-file db.pem --tls-key-file db.key --tls-auth-clients no "${@:2}"
}
