package upload

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
)

// A requirement is a condition in SQL, and the error if it is false.
type requirement struct{ condition, otherwise string }

// An unsupportedError explains why a server cannot have continuous backups.
type unsupportedError string

func (e unsupportedError) Error() string { return string(e) }

// Each requirement may rely on the ones before it.
var (
	slotRequirements = []requirement{
		{`current_setting('server_version_num')::int >= 130000`,
			"continuous backups need PostgreSQL 13 or later; upgrade the image"},
		{`current_setting('is_superuser')::bool`,
			"continuous backups need a superuser; set POSTGRES_USER and POSTGRES_PASSWORD to one"},
	}
	logRequirements = []requirement{
		{`pg_stat_file('patroni.dynamic.json', true) IS NULL`,
			"continuous backups do not support Patroni, which drops their replication slot; set continuous: false"},
		{`NOT pg_is_in_recovery()`,
			"the server is a standby, and only a primary has continuous backups; set continuous: false"},
		{`current_setting('wal_level') <> 'minimal'`,
			"with wal_level=minimal, the log cannot restore the database; set wal_level=replica"},
		{`current_setting('max_wal_senders')::int >= 3 AND current_setting('max_replication_slots')::int >= 1`,
			"continuous backups need three WAL senders and a replication slot; raise max_wal_senders and max_replication_slots"},
	}
	baseRequirement = requirement{`(SELECT count(*) <= 2 FROM pg_tablespace)`,
		"continuous backups do not support additional tablespaces; move their tables to pg_default and drop them"}

	// A standby must be able to reconnect while a base backup runs.
	sendersRequirement = requirement{`(SELECT count(*) + 3 <= current_setting('max_wal_senders')::int
		FROM pg_stat_replication WHERE application_name NOT LIKE 'gitswarm-%')`,
		"continuous backups need three WAL senders besides those in use; raise max_wal_senders"}
)

// identify describes the server, or says why it cannot have continuous backups.
func (s *session) identify() (server continuous.Server, err error) {
	if err := s.require(logRequirements...); err != nil {
		return server, err
	}
	err = s.query(&server, `SELECT json_build_object('System', system_identifier::text,
		'Major', (current_setting('server_version_num')::int / 10000)::text,
		'Timeline', ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint,
		'SegmentSize', bytes_per_wal_segment) FROM pg_control_system(), pg_control_init()`)
	return server, err
}

func (s *session) require(requirements ...requirement) error {
	for _, r := range requirements {
		var met bool
		if err := s.query(&met, "SELECT to_json("+r.condition+")"); err != nil {
			return err
		} else if !met {
			return unsupportedError(r.otherwise)
		}
	}
	return nil
}

// A sample is the state of the log at one moment.
type sample struct {
	Millis   int64 // the server's clock
	Inserted continuous.LSN
	Flushed  continuous.LSN // the files in pg_wal are final up to here
	Retained continuous.LSN // by the slot, from the start of this position's segment; 0 if it is missing or lost
	PageSize int64
}

// sample reads the clock before the positions, as a Mark requires.
func (s *session) sample() (now sample, err error) {
	err = s.query(&now, `SELECT json_build_object('Millis', floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint,
		'Inserted', pg_current_wal_insert_lsn() - '0/0', 'Flushed', pg_current_wal_flush_lsn() - '0/0',
		'Retained', (SELECT restart_lsn - '0/0' `+fromUsableSlot+`),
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

// takeOver ends the session of an earlier call, and reconnects as a WAL sender that never streams. Unlike an
// ordinary session, it does not hold up a smart shutdown.
func (s *session) takeOver() error { return s.query(nil, reconnectAs("gitswarm-log")) }

// reconnectAs returns the psql commands that end the session with an application name, and take its place.
func reconnectAs(name string) string {
	return `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = '` + name + `';
		\connect "replication=database application_name=` + name + `"
		` + sessionSettings
}
