package upload

import (
	"errors"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
)

// requirements are conditions in SQL. Each may rely on the ones before it.
var requirements = []struct{ condition, otherwise string }{
	{`current_setting('server_version_num')::int >= 130000`,
		"continuous backups need PostgreSQL 13 or later; upgrade the image"},
	{`current_setting('is_superuser')::bool`,
		"continuous backups need a superuser; set POSTGRES_USER and POSTGRES_PASSWORD to one"},
	{`pg_stat_file('patroni.dynamic.json', true) IS NULL`,
		"continuous backups do not support Patroni, which drops their replication slot; remove continuous: and use dumps"},
	{`NOT pg_is_in_recovery()`,
		"the server is a standby; move continuous: to the primary's service"},
	{`current_setting('wal_level') <> 'minimal'`,
		"with wal_level=minimal, the log cannot restore the database; set wal_level=replica"},
	{`current_setting('max_wal_senders')::int >= 2 AND current_setting('max_replication_slots')::int >= 1`,
		"continuous backups need two WAL senders and a replication slot; raise max_wal_senders and max_replication_slots"},
}

// identify describes the server, or says why it cannot have continuous backups.
func (s *session) identify() (server continuous.Server, err error) {
	for _, r := range requirements {
		if err := s.require(r.condition, r.otherwise); err != nil {
			return server, err
		}
	}
	err = s.query(&server, `SELECT json_build_object('System', system_identifier::text,
		'Major', (current_setting('server_version_num')::int / 10000)::text,
		'Timeline', ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint,
		'SegmentSize', bytes_per_wal_segment) FROM pg_control_system(), pg_control_init()`)
	return server, err
}

func (s *session) require(condition, otherwise string) error {
	var met bool
	if err := s.query(&met, "SELECT to_json("+condition+")"); err != nil || met {
		return err
	}
	return errors.New(otherwise)
}

// A sample is the state of the log at one moment.
type sample struct {
	Millis   int64 // the server's clock
	Inserted continuous.LSN
	Flushed  continuous.LSN // the files in pg_wal are final up to here
	Retained continuous.LSN // by the slot, from the start of this position's segment; 0 if it is missing or lost
	Limited  bool           // max_slot_wal_keep_size is set
	PageSize int64
}

// sample reads the clock before the positions, as a Mark requires.
func (s *session) sample() (now sample, err error) {
	err = s.query(&now, `SELECT json_build_object('Millis', floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint,
		'Inserted', pg_current_wal_insert_lsn() - '0/0', 'Flushed', pg_current_wal_flush_lsn() - '0/0',
		'Retained', (SELECT restart_lsn - '0/0' `+fromUsableSlot+`), 'Limited', `+isLimited+`,
		'PageSize', current_setting('wal_block_size')::int)`)
	return now, err
}

// mark returns the end of the last record. At the start of a page, the insert position is past the page's
// header instead, where an idle server's log never arrives.
func (s sample) mark(server continuous.Server) continuous.Mark {
	const segmentHeader, pageHeader = 40, 24
	end := s.Inserted
	if int64(end)%server.SegmentSize == segmentHeader {
		end -= segmentHeader
	} else if int64(end)%s.PageSize == pageHeader {
		end -= pageHeader
	}
	return continuous.Mark{LSN: end, Time: time.UnixMilli(s.Millis).UTC()}
}

// flush commits a transaction that changes no table, which makes the server flush all earlier records.
func (s *session) flush() error {
	return s.query(nil, `SELECT pg_logical_emit_message(true, 'gitswarm', ''::text)`)
}

// The slot's name and gitswarm.slot_limit are stored with the data, and dbdump.EndContinuous removes them.
const (
	slot           = `'gitswarm_backup'`
	fromSlot       = `FROM pg_replication_slots WHERE slot_name = ` + slot
	fromUsableSlot = fromSlot + ` AND wal_status <> 'lost'`
	dropSlot       = `SELECT pg_drop_replication_slot(slot_name) ` + fromSlot
	isLimited      = `current_setting('max_slot_wal_keep_size') <> '-1'`
)

// setLimit lets slots retain a quarter of the space that is available to them, unless the user has set a limit.
// gitswarm.slot_limit repeats the value, which tells the two apart. Before version 17, ALTER SYSTEM accepts
// only a name that the session knows.
const setLimit = `SELECT 'SET gitswarm.slot_limit = ' || mb, 'ALTER SYSTEM SET gitswarm.slot_limit = ' || mb,
		'ALTER SYSTEM SET max_slot_wal_keep_size = ' || mb, 'SELECT pg_reload_conf()'
	FROM pg_settings, (SELECT greatest(64, (nullif(:'free', '')::bigint * 1024 + coalesce(
		(SELECT pg_current_wal_lsn() - restart_lsn ` + fromUsableSlot + `), 0)) / 4 / 1048576)::int AS mb) AS space
	WHERE name = 'max_slot_wal_keep_size' AND setting IN ('-1', current_setting('gitswarm.slot_limit', true))
		AND source <> 'command line' AND current_setting('allow_alter_system', true) IS DISTINCT FROM 'off' \gexec`

var errUnlimited = errors.New("max_slot_wal_keep_size is unlimited and cannot be changed, so an outage of the " +
	"backup target could fill the disk; add -c max_slot_wal_keep_size=10GB or another size to the service's command")

// limitSlots makes sure that the slot cannot fill the disk, and otherwise drops it.
func (s *session) limitSlots() error {
	if err := s.query(nil, setLimit); err != nil {
		return fmt.Errorf("set max_slot_wal_keep_size: %w", err)
	}
	for range 50 { // a reload is asynchronous, and does nothing if a configuration file is invalid
		if now, err := s.sample(); err != nil || now.Limited {
			return err
		}
		if err := s.query(nil, `SELECT pg_sleep(0.05)`); err != nil {
			return err
		}
	}
	return errors.Join(errUnlimited, s.query(nil, dropSlot))
}

// takeOver ends the session of an earlier call, and reconnects as a WAL sender that never streams. Unlike an
// ordinary session, it does not hold up a smart shutdown.
func (s *session) takeOver() error {
	return s.query(nil, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'gitswarm-log';
		\connect "replication=database application_name=gitswarm-log"
		`+sessionSettings)
}

// createSlot replaces the slot with one that retains the log from the current segment on.
func (s *session) createSlot() error {
	return s.query(nil, dropSlot+`; SELECT pg_create_physical_replication_slot(`+slot+`, true);
		SELECT pg_replication_slot_advance(`+slot+`, pg_current_wal_flush_lsn())`)
}

// advanceSlot releases the segments before the one that contains a position.
func (s *session) advanceSlot(to continuous.LSN) error {
	const request = `SELECT pg_replication_slot_advance(slot_name, greatest(restart_lsn, '%s')) ` + fromUsableSlot
	return s.query(nil, fmt.Sprintf(request, to))
}
