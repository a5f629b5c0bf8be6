export PGUSER="${POSTGRES_USER:-postgres}"
dump() { pg_dumpall; }
restore() { psql -X -q -d postgres >/dev/null; }
query() { psql -X -At -d "${POSTGRES_DB:-$PGUSER}" -c "$1"; }
