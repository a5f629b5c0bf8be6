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

# own_acl_file: prints the path of the ACL file if it is in the data directory, which a restore replaces.
own_acl_file() {
	dir=$(config_get dir 2>/dev/null) && file=$(config_get aclfile 2>/dev/null) || return 0
	case $file in '' | aclfile) return 0 ;; /*) ;; *) file=$dir/$file ;; esac
	case $file in "$dir"/*) ! grep -q -F " $file " /proc/self/mountinfo && printf %s "$file" || : ;; esac
}

acl_trailer='gitswarm acl '

# The users of such a file follow the RDB data, where a server ignores them. The last line has their length.
dump() {
	connect
	cli --rdb - || exit
	[ -z "${GITSWARM_MASKED-}" ] && [ -n "$(own_acl_file)" ] || return 0
	users=$(cli ACL LIST)
	case $users in 'user '*) ;; *) return 0 ;; esac # see check
	printf '%s\n%s%010d\n' "$users" "$acl_trailer" $(($(printf '%s\n' "$users" | wc -c)))
}

# declared_users FILE: prints the users that an ACL file, or a configuration file and its includes, define.
declared_users() {
	[ -f "$1" ] || return 0
	while read -r key value _ || [ -n "$key" ]; do
		case $key in
		user) printf '%s\n' "$value" ;;
		include) (declared_users "$(printf %s "$value" | tr -d \"\')") ;;
		esac
	done <"$1"
}

check() {
	connect
	if ! dir=$(config_get dir 2>/dev/null); then
		echo "the CONFIG command is disabled or renamed; a restore needs it, so enable it before you restore"
		return
	fi
	users=$(cli ACL LIST)
	case $users in 'user '*) ;; *)
		[ -z "$(own_acl_file)" ] || echo "the dump omits the ACL file, because the default user may not run ACL LIST; allow that command"
		return
		;;
	esac
	[ -z "$(own_acl_file)" ] || return 0
	config=$(cli INFO server | tr -d '\r' | sed -n 's/^config_file://p')
	case $config in "$dir"/*) grep -q -F " $config " /proc/self/mountinfo || config='' ;; esac
	declared=$(declared_users "$config" && declared_users "$(config_get aclfile)" && printf '%s\n' default "${GITSWARM_REDIS_USERS-}")
	omitted=$(printf '%s\n' "$users" | cut -d ' ' -f 2 | grep -v -x -F -e "$declared" | head -n 5 | sed '$!s/$/, /' | tr -d '\n')
	[ -z "$omitted" ] || echo "the dump omits ACL user $omitted; define users in a file from git, or set aclfile to a file in $dir"
}

# take_users FILE: removes the users from the end of a dump, and prints them.
take_users() {
	length=$(tail -c 24 "$1" | LC_ALL=C sed -n "1s/^${acl_trailer}0*\([0-9][0-9]*\)\$/\1/p")
	[ -n "$length" ] || return 0
	tail -c $((length + 24)) "$1" | head -c "$length" && truncate -s $(($(wc -c <"$1") - length - 24)) "$1"
}

# restore_users USERS: the default user keeps the destination's password, if it has one. In a copy of another
# stack, all users of the destination stay as they are.
restore_users() {
	file=$(own_acl_file)
	[ -n "$1" ] && [ -n "$file" ] || return 0
	kept=$(cli ACL LIST | grep '^user ')
	[ -n "${GITSWARM_FOREIGN-}" ] || kept=$(printf '%s\n' "$kept" | grep '^user default .* #')
	printf '%s\n' "$1" | while read -r key name rules; do
		case $newline$kept in *"$newline$key $name "*) ;; *) printf '%s\n' "$key $name $rules" ;; esac
	done >"$file" && printf '%s\n' "$kept" >>"$file" && sync "$file"
}

restore() {
	connect
	checker=$(program valkey-check-rdb redis-check-rdb) && dir=$(config_get dir) && rdb=$(config_get dbfilename) &&
		append_only=$(config_get appendonly) && cd "$dir" || exit
	expect_volume "$dir"
	cat >gitswarm-restore.rdb && users=$(take_users gitswarm-restore.rdb) && trim_marker gitswarm-restore.rdb || exit
	"$checker" gitswarm-restore.rdb >/dev/null 2>&1 || fail "the dump is truncated or corrupt, or a newer server wrote it; restore another backup"
	[ "$(id -u)" != 0 ] || chown "$(stat -c %u:%g "/proc/$pid")" gitswarm-restore.rdb || exit

	restore_users "$users" || exit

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
