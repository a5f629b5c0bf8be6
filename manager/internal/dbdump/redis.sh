# shellcheck shell=sh disable=SC2154 # common.sh precedes this file
# Redis and Valkey.

connect() {
	client=$(program valkey-cli redis-cli) || exit
	eval "password=${GITSWARM_REDIS_PASSWORD-} config=${GITSWARM_REDIS_CONFIG-}"
	[ -n "$password" ] || password=$(configured_password "$config")
	[ -n "$password" ] || password=$(printf '%s\n' " ${REDIS_ARGS-} ${REDIS_EXTRA_FLAGS-} ${VALKEY_EXTRA_FLAGS-}" | sed -n 's/.* --requirepass  *\([^ ]*\).*/\1/p')
	[ -n "$password" ] || password=$(setting REDISCLI_AUTH VALKEYCLI_AUTH REDIS_PASSWORD VALKEY_PASSWORD) || exit
	for config in /opt/bitnami/redis/etc/redis.conf /opt/bitnami/valkey/etc/valkey.conf; do
		[ -n "$password" ] || password=$(configured_password "$config")
	done
	await ready
}

# configured_password FILE: prints the last requirepass of a configuration file and its includes.
configured_password() {
	[ -f "$1" ] || return 0
	found=
	while read -r key value || [ -n "$key" ]; do
		case $value in
		\"*\") value=$(printf %s "$value" | sed 's/^"//; s/"$//; s/\\\(.\)/\1/g') ;;
		\'*\') value=$(printf %s "$value" | sed "s/^'//; s/'\$//") ;;
		esac
		case $key in
		requirepass) found=$value ;;
		include) value=$(configured_password "$value") && found=${value:-$found} ;;
		esac
	done <"$1"
	printf %s "$found"
}

# The server replaces its command line with a title such as "redis-server *:6379".
ready() {
	find_server redis-server valkey-server || return
	host=127.0.0.1 port=$(option --port) socket=
	title=${args%%"$newline"*} && address=${title#* } && address=${address%% *}
	case $address in
	unixsocket:*) socket=${address#*:} ;;
	\*:* | 0.0.0.0:* | ::*) port=${address##*:} ;;
	*:*) host=${address%:*} port=${address##*:} ;;
	esac
	# A password is sent only if the server asks for it: it rejects one that it does not need.
	unset REDISCLI_AUTH VALKEYCLI_AUTH
	reply=$(cli PING 2>&1)
	case $reply in NOAUTH*)
		[ -z "$password" ] || export REDISCLI_AUTH="$password"
		reply=$(cli PING 2>&1)
		;;
	esac
	case $reply in
	PONG) ;;
	*NOAUTH* | *WRONGPASS*) fail "the server requires a password, and none was found that it accepts; set REDIS_PASSWORD or REDIS_PASSWORD_FILE on the service" ;;
	*) return 1 ;;
	esac
}

cli() {
	if [ -n "$socket" ]; then
		"$client" -s "$socket" "$@"
	else
		"$client" -h "$host" -p "${port:-6379}" "$@"
	fi
}

config_get() {
	reply=$(cli CONFIG GET "$1")
	[ "${reply%%"$newline"*}" = "$1" ] || fail "CONFIG GET $1 failed, but a restore needs the CONFIG command: $reply"
	printf %s "${reply#*"$newline"}"
}

config_set() {
	reply=$(cli CONFIG SET "$1" "$2")
	[ "$reply" = OK ] || fail "CONFIG SET $1 failed: $reply"
}

dump() {
	connect
	cli --rdb -
}

check() {
	connect
	(config_get dir) >/dev/null 2>&1 || echo "the CONFIG command is disabled or renamed; a restore needs it, so enable it before you restore"
}

restore() {
	connect
	checker=$(program valkey-check-rdb redis-check-rdb) && dir=$(config_get dir) && rdb=$(config_get dbfilename) &&
		append_only=$(config_get appendonly) && cd "$dir" || exit
	expect_volume "$dir"
	cat >gitswarm-restore.rdb && trim_marker gitswarm-restore.rdb || exit
	"$checker" gitswarm-restore.rdb >/dev/null 2>&1 || fail "the dump is truncated or corrupt, or a newer server wrote it; restore another backup"
	[ "$(id -u)" != 0 ] || chown "$(stat -c %u:%g "/proc/$pid")" gitswarm-restore.rdb || exit

	# The running server is empty, and would overwrite the files when it stops.
	config_set save ''
	config_set appendonly no
	cli CONFIG SET shutdown-on-sigterm nosave shutdown-on-sigint nosave >/dev/null # unknown before Redis 7
	await idle
	if [ "$append_only" = yes ]; then
		# The server then ignores the RDB file. It accepts RDB data as an append-only file, and
		# since Redis 7 moves such a file into appenddirname if that directory does not exist.
		aof_dir=$(config_get appenddirname 2>/dev/null) && rm -rf "./${aof_dir:?}"
		rdb=$(config_get appendfilename 2>/dev/null) || rdb=appendonly.aof
	fi
	mv gitswarm-restore.rdb "$rdb" && sync "$rdb"
}

# Diskless replication ends with 40 hex digits, which redis-cli cannot remove from standard output.
trim_marker() {
	[ "$(tail -c 40 "$1" | tr -cd 0-9a-f | wc -c)" -ne 40 ] || truncate -s $(($(wc -c <"$1") - 40)) "$1"
}

idle() {
	case $(cli INFO persistence) in *rdb_bgsave_in_progress:1* | *aof_rewrite_in_progress:1*) return 1 ;; esac
}

query() {
	connect
	output=$(printf '%s\n' "$1" | cli --no-raw) || exit
	case $output in
	'(error) '* | 'Invalid argument'*) fail "$output" ;;
	'(nil)' | '(empty '*) output= ;;
	'(integer) '*) output=${output#* } ;;
	\"*\") output=${output#\"} && output=${output%\"} ;;
	esac
	judge "$output"
}

client() {
	connect
	cli
}
