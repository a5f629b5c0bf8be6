# shellcheck shell=sh
# Functions for all database types. $0 is the type. Errors are checked explicitly, because set -e
# has no effect in a function whose status is tested.

newline='
'
end_of_dump='gitswarm: end of dump'

fail() {
	printf '%s\n' "$*" >&2
	exit 1
}

# program NAME...: prints the first of the programs that is installed.
program() {
	for name; do
		command -v "$name" && return
	done
	fail "$name is not installed in the container; use the official image, or set command: and restore: instead of type:"
}

# setting NAME...: prints the first variable that is set, directly or through NAME_FILE.
setting() {
	for name; do
		eval "value=\${$name-} file=\${${name}_FILE-}"
		if [ -n "$value" ]; then
			printf %s "$value"
			return
		elif [ -n "$file" ]; then
			cat "$file"
			return
		fi
	done
}

# pipe PRODUCER CONSUMER: a pipeline that fails if either function fails. dash has no pipefail.
pipe() {
	{ failed=$({ { ("$1") || echo producer >&3; } | { ("$2") >&4 || echo consumer >&3; }; } 3>&1); } 4>&1
	[ -z "$failed" ]
}

# await FUNCTION: waits until the function succeeds. On an empty volume, the image's entrypoint first
# runs a temporary server, which must not be mistaken for the real one.
await() {
	attempts=0
	until ! bitnami_setup && "$1"; do
		[ $((attempts += 1)) -lt 620 ] || fail "the $0 server did not accept connections within 10 minutes; check the service's logs"
		if [ $attempts -le 20 ]; then nap; else sleep 1; fi # on existing data, most servers start within a second
	done
}

# nap waits between two checks of a server that is about to be ready. POSIX has only whole seconds.
nap() { sleep 0.05 2>/dev/null || sleep 1; }

# bitnami_setup: succeeds while the entrypoint of a Bitnami image runs. Its temporary servers look
# like the real one, which then replaces the entrypoint's process.
bitnami_setup() {
	for process in /proc/[0-9]*; do
		case $({ tr '\0' '\n' <"$process/cmdline" | head -n 2; } 2>/dev/null) in
		*bash"$newline"*/bitnami/scripts/*/entrypoint.sh) return ;;
		esac
	done
	return 1
}

# find_server PATTERN...: sets pid and args (one per line) of a process whose program name matches.
find_server() {
	for process in /proc/[0-9]*; do
		args=$({ tr '\0' '\n' <"$process/cmdline"; } 2>/dev/null)
		name=${args%%["$newline "]*}
		for pattern; do
			# shellcheck disable=SC2034 # read by the callers
			[ "${name##*/}" = "$pattern" ] && pid=${process#/proc/} && return
		done
	done
	return 1
}

# option NAME: prints the value of a command line option of the process that find_server found.
option() {
	printf '%s\n' "$args" | sed -n -e "/^$1\$/{n;p;}" -e "s/^$1=//p" | tail -n 1
}

# expect_volume DIRECTORY: fails if the server's data is not on the volume that is being restored, but
# where a restore would succeed and then be discarded. GITSWARM_VOLUME_PATHS lists where that volume is
# mounted, one path per line; if it is not set, any mount counts.
expect_volume() {
	[ -n "$1" ] || exit
	resolved=$(cd "$1" 2>/dev/null && pwd -P) || resolved=$1
	cover=
	while read -r _ _ _ _ mount _; do
		mount=$(printf %b "$mount")
		case $resolved/ in "$mount"/*) [ ${#mount} -lt ${#cover} ] || cover=$mount ;; esac
	done </proc/self/mountinfo
	printf '%s\n' "${GITSWARM_VOLUME_PATHS-$cover}" | {
		while IFS= read -r mount; do
			[ -n "$mount" ] && [ "$(cd "$mount" 2>/dev/null && pwd -P || printf %s "$mount")" = "$cover" ] && exit
		done
		exit 1
	} || fail "the server stores its data in $1, which is not on a volume that this restore replaces; mount the volume there and restore again"
}

# expect_header TEXT: consumes the dump's first line, and leaves what follows TEXT in header.
expect_header() {
	IFS= read -r header
	case $header in
	"$1"*) header=${header#"$1"} ;;
	*) fail "the backup was not written by type: $0; to restore it, set the command: and restore: that it was made with" ;;
	esac
}

# expect_end OUTPUT: checks that the client ran the dump's last statement, which prints end_of_dump.
expect_end() {
	[ "${1##*"$newline"}" = "$end_of_dump" ] || fail "the dump is truncated; restore another backup"
}

# pause_jobs: a type whose server has scheduled jobs replaces this.
pause_jobs() { connect; }

# log_in fails unless the container's variables name a login and a database that work.
log_in() { connect; }

# judge OUTPUT: prints the first row of a query's output, and fails if its first value is false.
judge() {
	row=${1%%"$newline"*}
	[ -n "$row" ] || fail "the query returned no rows"
	printf '%s\n' "$row"
	case ${row%%"	"*} in
	'' | f | false | 0 | NULL | null) fail "the query returned $row" ;;
	esac
}

