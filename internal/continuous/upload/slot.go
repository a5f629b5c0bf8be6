package upload

import (
	"context"
	"fmt"
	"io"

	"github.com/gitswarm/gitswarm/internal/continuous"
)

// This file keeps the replication slot, and keeps it from filling the disk. See DESIGN.md.

// The slot's name and gitswarm.slot_limit are stored with the data. dbdump.EndContinuous removes them, and
// ends the sessions.
const (
	slot           = `'` + continuous.Slot + `'`
	fromSlot       = `FROM pg_replication_slots WHERE slot_name = ` + slot
	fromUsableSlot = fromSlot + ` AND wal_status <> 'lost'`
	dropSlot       = `SELECT pg_drop_replication_slot(slot_name) ` + fromSlot

	guardName = "gitswarm-slot-guard"
	fromGuard = `FROM pg_stat_activity WHERE application_name = '` + guardName + `'`
)

// createSlot replaces the slot with one that retains the log from the current segment on.
func (s *session) createSlot() error {
	return s.query(nil, dropSlot+`; SELECT pg_create_physical_replication_slot(`+slot+`, true);
		SELECT pg_replication_slot_advance(`+slot+`, pg_current_wal_flush_lsn())`)
}

// advanceSlot releases the segments before the one that contains a position, unless a base backup will fetch them.
func (s *session) advanceSlot(to continuous.LSN) error {
	const request = `SELECT pg_replication_slot_advance(slot_name, greatest(restart_lsn, '%s')) ` + fromUsableSlot + `
		AND NOT (` + isArchiving + ` AND EXISTS (SELECT FROM pg_stat_activity WHERE application_name = '` + baseName + `'))`
	return s.query(nil, fmt.Sprintf(request, to))
}

// guard drops the slot once the log that it retains before the last checkpoint takes a quarter of the space that
// is available to it. It ends with the slot. SQL cannot read the free space, so it uses a program's exit code.
const guard = `DO $guard$
DECLARE
	excess numeric;
BEGIN
	LOOP
		PERFORM pg_sleep(1);
		SELECT (SELECT redo_lsn FROM pg_control_checkpoint()) - restart_lsn INTO excess ` + fromUsableSlot + `;
		EXIT WHEN NOT FOUND;
		IF excess > pg_size_bytes(current_setting('wal_segment_size')) THEN
			BEGIN
				BEGIN
					EXECUTE format('COPY (SELECT WHERE false) TO PROGRAM %L', format(
						$$df -Pk pg_wal/ | awk 'NR == 2 { free = $4 } END { exit (free < %s) }'$$, div(3 * excess, 1024)));
				EXCEPTION WHEN external_routine_exception THEN
					PERFORM pg_drop_replication_slot(` + slot + `);
					RAISE LOG 'gitswarm dropped replication slot %, whose log would have filled the disk', ` + slot + `;
					CHECKPOINT;
				END;
			EXCEPTION WHEN OTHERS THEN -- the slot is in use, or no process can be started
				NULL;
			END;
		END IF;
		COMMIT;
	END LOOP;
END $guard$`

// startGuard replaces the guard. It kills its client once the statement runs, which the server never notices,
// because the statement sends nothing. It also returns if there is no slot to guard.
func (u Uploader) startGuard(ctx context.Context) error {
	script := `old=$(` + psql + ` -c "SELECT coalesce(max(pid), 0) ` + fromGuard + `") || exit
` + psql + ` --output /dev/null <<'SQL' &
` + reconnectAs(guardName) + `;
` + guard + `;
SQL
client=$!
until [ -n "$(` + psql + ` -c "SELECT 1 ` + fromGuard + ` AND pid <> $old AND wait_event = 'PgSleep'")" ]; do
	kill -0 $client 2>/dev/null || { wait $client; exit; }
	sleep 0.1 2>/dev/null || sleep 1
done
kill -KILL $client
wait $client 2>/dev/null || :`
	if err := u.Run(ctx, script, nil, io.Discard); err != nil {
		return fmt.Errorf("start the guard of replication slot %s: %w", continuous.Slot, err)
	}
	return nil
}

// lacksGuard reports whether there is a slot without a guard.
func (s *session) lacksGuard() (lacks bool, err error) {
	err = s.query(&lacks, `SELECT to_json(EXISTS (SELECT `+fromUsableSlot+`) AND NOT EXISTS (SELECT `+fromGuard+`))`)
	return lacks, err
}

// readFree sets psql's variable "free" to the free space of the log's file system, in KiB.
const readFree = "\\set free `df -Pk \"$PGDATA/pg_wal/\" | awk 'NR == 2 { print $4 }'`\n"

// setLimit lets slots retain a quarter of the space that is available to them, unless the user has set a limit.
// The setting also applies to the user's slots, so with any of those it is nine tenths. A change of less than
// a tenth is not worth a reload. gitswarm.slot_limit repeats the value, to distinguish ours from the user's.
// Before version 17, ALTER SYSTEM accepts only a name that the session knows.
const setLimit = readFree + `SELECT 'SET gitswarm.slot_limit = ' || mb, 'ALTER SYSTEM SET gitswarm.slot_limit = ' || mb,
		'ALTER SYSTEM SET max_slot_wal_keep_size = ' || mb, 'RESET gitswarm.slot_limit', 'SELECT pg_reload_conf()'
	FROM pg_settings, (SELECT greatest(64,
			(nullif(:'free', '')::bigint * 1024 + coalesce(pg_current_wal_lsn() - min(restart_lsn), 0)) / 1048576 *
			CASE WHEN bool_or(slot_name <> ` + slot + `) THEN 0.9 ELSE 0.25 END)::int AS mb
		FROM pg_replication_slots) AS space
	WHERE name = 'max_slot_wal_keep_size' AND setting IN ('-1', current_setting('gitswarm.slot_limit', true))
		AND abs(mb - pg_size_bytes(current_setting('max_slot_wal_keep_size')) / 1048576) > mb / 10
		AND source <> 'command line' AND current_setting('allow_alter_system', true) IS DISTINCT FROM 'off' \gexec`

const errUnlimited = unsupportedError("max_slot_wal_keep_size is unlimited and cannot be changed, so an outage of the " +
	"backup target could fill the disk; add -c max_slot_wal_keep_size=10GB or another size to the service's command")

// limitSlots keeps max_slot_wal_keep_size in line with the free space. That limit protects the disk from a start
// of the server until it has a guard again.
func (s *session) limitSlots() error {
	if err := s.query(nil, setLimit); err != nil {
		return fmt.Errorf("set max_slot_wal_keep_size: %w", err)
	}
	for range 50 { // a reload is asynchronous, and does nothing if a configuration file is invalid
		var limited bool
		if err := s.query(&limited, `SELECT to_json(current_setting('max_slot_wal_keep_size') <> '-1')`); err != nil || limited {
			return err
		}
		if err := s.query(nil, `SELECT pg_sleep(0.05)`); err != nil {
			return err
		}
	}
	return errUnlimited
}
