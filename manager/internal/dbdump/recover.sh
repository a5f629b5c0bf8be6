# shellcheck shell=sh disable=SC2154 # shares its variables with the other scripts
# Recovers a base backup to a point in time, in a container that runs no server.

# prepare_recovery MAJOR: empties the data directory. As root, it prints UID:GID for the other functions.
prepare_recovery() {
	read_settings
	for tool in pg_waldump pg_controldata awk find grep tar; do program $tool >/dev/null; done
	installed=$(postgres -V | sed 's/^[^0-9]*\([0-9]*\).*/\1/')
	[ "$installed" = "$1" ] ||
		fail "the continuous backup is of PostgreSQL $1, but the image has version $installed; restore a dump, or use --from in a stack that runs version $1"
	expect_volume "$data"
	(umask 022 && mkdir -p "$data") && find "$data/" -mindepth 1 -maxdepth 1 -exec rm -rf {} + &&
		chmod 700 "$data" && mkdir -m 700 "$data/pg_wal" || exit
	[ "$(id -u)" = 0 ] || return 0
	owner=$(id -u postgres):$(id -g postgres) || fail "the image has no user postgres; set user: in the service"
	chown "$owner" "$data/" "$data/pg_wal" && printf '%s\n' "$owner"
}

# tar may stop before the end of its input.
unpack() {
	read_settings
	tar -x -f - -C "$data" && cat >/dev/null
}

# find_target TIME TIMELINE FROM TO: prints the settings that stop recovery right after the last transaction that had
# ended by TIME. recovery_target_time is fatal if no commit follows. It also replays everything up to the next
# commit, and that includes the deletion of the files by DROP DATABASE.
find_target() {
	[ "$3" != "$4" ] || return 0
	TZ=UTC pg_waldump -p "$data/pg_wal" -t "$2" -s "$3" -e "$4" -r Transaction >"$work/transactions" || exit
	awk -v time="$1" -v target="$3" -v inclusive=off '
		match($0, /[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9] [0-9:]+\.[0-9]+ UTC/) {
			if (substr($0, RSTART, RLENGTH - 4) > time) {
				if (/desc: COMMIT/) exit
			} else if (match($0, /lsn: [0-9A-F\/]+/)) {
				target = substr($0, RSTART + 5, RLENGTH - 5)
				inclusive = "on"
			}
		}
		END { printf "recovery_target_lsn = \047%s\047\nrecovery_target_inclusive = %s\n", target, inclusive }' "$work/transactions"
}

# control FIELD: prints a value of the control file.
control() { LC_ALL=C pg_controldata "$data" | sed -n "s/^$1: *//p"; }

# The limits have to admit what the log may have, even if the source raised them after the base backup. Without
# track_commit_timestamp, the server would delete the source's timestamps. min_wal_size must hold two segments,
# which have up to 1 GB. Without worker processes, no library can run its jobs.
recovery_settings() {
	cat <<SETTINGS
restore_command = 'false'
recovery_target_timeline = current
recovery_target_action = promote
hot_standby = off
listen_addresses = ''
autovacuum = off
max_logical_replication_workers = 0
max_worker_processes = 0
max_prepared_transactions = $(($(control 'max_prepared_xacts setting') + 500))
max_locks_per_transaction = $(control 'max_locks_per_xact setting')
max_replication_slots = 200
track_commit_timestamp = on
shared_buffers = 64MB
fsync = off
wal_recycle = off
min_wal_size = 2GB
max_wal_size = 1TB
checkpoint_timeout = 1d
SETTINGS
	[ "$(cat "$data/PG_VERSION")" -lt 18 ] || echo 'max_active_replication_origins = 200'
}

# preloaded OPTION...: prints the libraries that a server with these options would load from the base backup.
preloaded() { postgres -D "$data" "$@" -C shared_preload_libraries 2>/dev/null; }

# replay LIBRARIES: runs a server that accepts no client until it has been promoted, and then stops it. If the server
# fails before that, so does the function, and $work/log has the reason.
replay() {
	echo 'local all all reject' >"$work/hba" && : >"$data/recovery.signal" || exit
	LC_ALL=C postgres -D "$data" -c config_file="$work/settings" -c hba_file="$work/hba" -c ident_file=/dev/null \
		-c unix_socket_directories="$work" -c shared_preload_libraries="$1" </dev/null >"$work/log" 2>&1 &
	server=$!
	until grep -qs '^ready' "$data/postmaster.pid"; do
		kill -0 $server 2>/dev/null || return
		nap
	done
	kill -INT $server
	wait $server || fail "$(tail -n 1 "$work/log")"
	[ "$(control 'Database cluster state')" = 'shut down' ] || fail "the server did not shut down cleanly: $(tail -n 1 "$work/log")"
}

# number LSN
number() { echo $(((0x${1%/*} << 32) + 0x${1#*/})); }

# recover TIME TIMELINE FROM TO OPTION...: see Recovery. Of the source's settings, only its libraries may apply.
recover() {
	read_settings
	work=$data/$scratch
	[ -s "$data/backup_label" ] || fail "the base backup has no backup_label; restore another backup"
	rm -rf "$work" "$data/standby.signal" && mkdir -m 700 "$work" || exit
	libraries=$(shift 4 && preloaded "$@") || libraries=$(preloaded) # the options may be those of a shell
	[ ! -e "$data/postgresql.auto.conf" ] || mv "$data/postgresql.auto.conf" "$work" || exit
	{ recovery_settings && find_target "$@"; } >"$work/settings" || exit
	# Some extensions write records that only they can replay. Others do not start without their settings.
	replay '' || { [ -n "$libraries" ] && replay "$libraries"; } ||
		fail "$(grep -e FATAL -e PANIC "$work/log" || tail -n 3 "$work/log")"
	# Without a target, recovery succeeds wherever the log breaks off. The new timeline's history says where it ended.
	history=$data/pg_wal/$(printf %08X $(($2 + 1))).history
	reached=$(awk 'NF { position = $2 } END { print position }' "$history") || exit
	[ "$(number "$reached")" -ge "$(number "$3")" ] || fail "recovery ended at $reached instead of $4, because the log is invalid there; restore an earlier time"
	[ -z "$(find "$data/pg_tblspc" -type l)" ] || fail "the database has a tablespace outside its data directory; restore an earlier time, or a dump"
	[ ! -e "$work/postgresql.auto.conf" ] || mv "$work/postgresql.auto.conf" "$data" || exit
	rm -rf "$work" "$data/backup_label.old" "$data/backup_manifest" "$data"/tablespace_map* "$data/postmaster.opts" \
		"$data/pg_wal/$(printf %08X "$2")"???????????????? || exit
	sync -f "$data"
}
