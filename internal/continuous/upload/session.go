package upload

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
)

const psql = "psql --no-psqlrc --no-password --quiet --no-align --tuples-only --set ON_ERROR_STOP=1"

// sessionSettings override the user's defaults. Above all, a commit must not wait for a standby. The
// statements stay out of the user's logs and statistics.
const sessionSettings = `SELECT pg_catalog.set_config(name, value, false) FROM pg_catalog.pg_settings JOIN (VALUES
	('search_path', 'pg_catalog'), ('synchronous_commit', 'local'), ('default_transaction_read_only', 'off'),
	('statement_timeout', '0'), ('idle_session_timeout', '0'), ('client_min_messages', 'error'),
	('transaction_timeout', '0'), ('client_connection_check_interval', '0'),
	('log_statement', 'none'), ('log_min_duration_statement', '-1'), ('log_duration', 'off'), ('pgaudit.log', 'none'),
	('auto_explain.log_min_duration', '-1'), ('pg_stat_statements.track', 'none'), ('pg_stat_monitor.pgsm_track', 'none')
	) AS wanted (name, value) USING (name)
	WHERE context = 'user' OR pg_catalog.current_setting('is_superuser')::bool`

// A session is a psql process. Any error ends it. It is safe for concurrent use.
type session struct {
	mu     sync.Mutex // held from a request to the end of its response
	input  io.Writer
	output *bufio.Reader
	close  func() // ends the process and waits for it
}

// connect starts a session.
func (u Uploader) connect(ctx context.Context) (*session, error) {
	ctx, cancel := context.WithCancel(ctx)
	stdin, input := io.Pipe()
	output, stdout := io.Pipe()
	context.AfterFunc(ctx, func() { output.CloseWithError(ctx.Err()) }) // the process may be blocked in a write
	var running sync.WaitGroup
	running.Go(func() {
		err := cmp.Or(u.Run(ctx, "exec "+psql, stdin, stdout), io.ErrUnexpectedEOF)
		stdout.CloseWithError(err)
		stdin.Close()
	})
	s := &session{input: input, output: bufio.NewReader(output), close: func() { cancel(); running.Wait() }}
	if err := s.query(nil, sessionSettings); err != nil {
		s.close()
		return nil, fmt.Errorf("connect to PostgreSQL: %w", err)
	}
	return s, nil
}

// send writes a request. If the process has ended, reading the response gives the reason.
func (s *session) send(request string) { _, _ = io.WriteString(s.input, request) }

// query runs statements. Unless result is nil, it receives the last row, which must be one JSON value.
func (s *session) query(result any, statements string) error {
	const end = "gitswarm: end of response\n"
	s.mu.Lock()
	defer s.mu.Unlock()
	s.send(statements + "\n;\n\\echo " + end)
	for last := ""; ; {
		line, err := s.output.ReadString('\n')
		switch {
		case err != nil:
			return err
		case line != end:
			last = line
		case result == nil:
			return nil
		default:
			return json.Unmarshal([]byte(last), result)
		}
	}
}

// readLog returns a range of a file in pg_wal, or fewer bytes if the file is missing. Each row has at most
// 1 MiB, which bounds the memory that is needed in the container.
func (s *session) readLog(file string, offset, length int64) ([]byte, error) {
	const request = `COPY (SELECT pg_read_binary_file('pg_wal/%s', at, least(1048576, %[3]d - at), true)
		FROM generate_series(%[2]d, %[3]d - 1, 1048576) AS at) TO STDOUT (FORMAT binary);` + "\n"
	const headerSize, trailer = 19, -1 // see "Binary Format" in the manual of COPY
	s.mu.Lock()
	defer s.mu.Unlock()
	s.send(fmt.Sprintf(request, file, offset, offset+length))
	if _, err := s.output.Discard(headerSize); err != nil {
		return nil, err
	}
	for data := make([]byte, 0, length); ; {
		var columns int16
		if err := binary.Read(s.output, binary.BigEndian, &columns); err != nil || columns == trailer {
			return data, err
		}
		var size int32 // -1 for NULL
		if err := binary.Read(s.output, binary.BigEndian, &size); err != nil {
			return nil, err
		}
		end := len(data) + max(int(size), 0)
		if columns != 1 || end > cap(data) {
			return nil, errors.New("read the log: unexpected output from psql")
		}
		if _, err := io.ReadFull(s.output, data[len(data):end]); err != nil {
			return nil, err
		}
		data = data[:end]
	}
}
