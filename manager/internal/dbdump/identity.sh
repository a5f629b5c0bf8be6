# shellcheck shell=sh disable=SC2154,SC2034 # shares its variables with the other scripts
# Finds the destination's database in a backup that has other names. A type sets $database, and
# defines list_databases and has_tables.

foreign=${GITSWARM_FOREIGN-} # set if the backup may be that of another stack

# The names of the backup's source, as far as they are known, and what the destination's entrypoint created.
source_database='' source_user='' initial_databases='' initial_logins=''

# record NAME VALUE: prints a comment for read_names.
record() { printf '%s\n' "-- gitswarm $1: $(printf %s "$2" | tr '\r\n' '  ')"; }

# read_names consumes the comments that record wrote, which older dumps lack, and the next line.
read_names() {
	while IFS= read -r next_line; do
		case $next_line in
		'-- gitswarm database: '*) source_database=${next_line#*: } ;;
		'-- gitswarm user: '*) source_user=${next_line#*: } ;;
		*) break ;;
		esac
	done
}

rest_of_dump() { printf '%s\n' "$next_line" && cat; }

# contains LINES LINE
contains() {
	case $newline$1$newline in *"$newline$2$newline"*) [ -n "$2" ] ;; *) false ;; esac
}

# matching LINES COMMAND...: prints the lines for which the command succeeds.
matching() {
	lines=$1
	shift
	while IFS= read -r item <&7; do
		[ -z "$item" ] || ! "$@" "$item" || printf '%s\n' "$item"
	done 7<<LINES
$lines
LINES
}

lacks() { ! contains "$@"; }

listed() { printf %s "$1" | sed '$!s/$/, /' | tr -d '\n'; }

# find_source VARIABLE: sets source to the database that must be renamed to $database, or to nothing.
# VARIABLE is the one that sets $database.
find_source() {
	source=''
	present=$(list_databases) || exit
	# The destination needs the databases of its init scripts under their own names.
	others=$(matching "$present" lacks "$initial_databases$newline$database")
	if contains "$present" "$database"; then
		contains "$others" "$source_database" && has_tables "$source_database" || return 0
		if [ -z "$foreign" ]; then
			[ "$database" = postgres ] || has_tables "$database" || source=$source_database
		elif has_tables "$database"; then
			fail "the backup has a database $database besides $source_database, which would replace it; set $1 to another name, or drop $database in the source and back up again"
		else
			source=$source_database
		fi
		return 0
	fi
	if contains "$others" "$source_database"; then
		# An unused default database is just renamed, unless the destination asks for a name of its own.
		source=$source_database
		[ -n "$database_is_set" ] || [ "$source" = postgres ] || return 0
		! has_tables "$source" || return 0
	fi
	if [ "$source_database" != "$database" ]; then
		others=$(matching "$others" lacks postgres)
		used=$(matching "$others" has_tables)
		[ -n "$used" ] || ! contains "$present" postgres || ! has_tables postgres || used=postgres
		source=${used:-${source:-$others}}
	fi
	case $source in
	'') fail "the backup has no database $database${present:+, only $(listed "$present")}; restore another backup, or set $1 to a name that it has" ;;
	*"$newline"*) fail "the backup has no database $database, and does not say which of $(listed "$source") takes its place; make a new dump of the source, or set $1 to one of these names" ;;
	esac
}

# expect_initial KIND BEFORE AFTER: fails if the backup of another stack lacks something that the
# destination's init scripts create. A stack's own backup may lack it because it was dropped.
expect_initial() {
	missing=$(matching "$2" lacks "$3")
	[ -z "$foreign" ] || [ -z "$missing" ] ||
		fail "the backup has no $1 $(listed "$missing"), which the service's init scripts create; give it the name that it has in the source, or create it there and back up again"
}

# Without a variable that names the database, the application may use any.
find_empty() {
	connect
	[ -z "$database_is_set" ] || has_tables "$database" || printf '%s\n' "$database"
}

# print_owner DIRECTORY FILE: prints UID:GID of a data directory that has the file and is on the
# volume that is being restored.
print_owner() {
	[ ! -e "$1/$2" ] || ! (expect_volume "$1") 2>/dev/null || stat -c %u:%g "$1/$2"
}
