package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	rowsPerConnection = 10
	rowInterval       = 50 * time.Millisecond
	batchTimeout      = 4 * time.Second
	undefinedTable    = "42P01" // SQLSTATE
)

// A ledger is the client's record of the rows that PostgreSQL has acknowledged.
type ledger struct {
	mu           sync.Mutex // held during a batch; a restore holds it to stop the client
	next         int
	acknowledged []int
}

// missingRows returns the acknowledged rows that are not stored. Extra stored rows are allowed,
// because an acknowledgement can be lost.
func missingRows(acknowledged, stored []int) (missing []int) {
	present := make(map[int]bool, len(stored))
	for _, id := range stored {
		present[id] = true
	}
	for _, id := range acknowledged {
		if !present[id] {
			missing = append(missing, id)
		}
	}
	return missing
}

// connect opens a connection through a node's published port. The user may include a password.
func (r *run) connect(ctx context.Context, n *node, user, database string) (*pgconn.PgConn, error) {
	config, err := pgconn.ParseConfig("postgres://" + user + "@" + net.JoinHostPort(n.Address, databasePort) + "/" + database + "?sslmode=disable")
	if err != nil {
		return nil, err
	}
	config.DialFunc = r.cluster.Dial
	return pgconn.ConnectConfig(ctx, config)
}

// writeRows writes through each node in turn until ctx is done.
func (r *run) writeRows(ctx context.Context) {
	for turn := 0; sleep.For(ctx, 2*rowInterval) == nil; turn++ {
		_ = r.writeBatch(ctx, r.nodes[turn%len(r.nodes)]) // errors are expected during faults; observe logs them
	}
}

// writeBatch checks that all acknowledged rows are present, and inserts some more.
func (r *run) writeBatch(ctx context.Context, n *node) error {
	l := &r.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	conn, err := r.connect(ctx, n, "chaos:chaos", "chaos")
	if err != nil {
		return err
	}
	defer conn.Close(ctx)

	if len(l.acknowledged) == 0 {
		if err := conn.Exec(ctx, "CREATE TABLE IF NOT EXISTS entry (id int PRIMARY KEY)").Close(); err != nil {
			return err
		}
	}
	stored, err := storedRows(ctx, conn)
	if err != nil {
		return err
	}
	if missing := missingRows(l.acknowledged, stored); len(missing) > 0 {
		r.failf(checkRows, "%d of %d acknowledged rows are missing through %s, from id %d to %d",
			len(missing), len(l.acknowledged), n.Name, missing[0], missing[len(missing)-1])
	}
	for range rowsPerConnection {
		l.next++
		if err := conn.Exec(ctx, fmt.Sprintf("INSERT INTO entry VALUES (%d)", l.next)).Close(); err != nil {
			return err
		}
		l.acknowledged = append(l.acknowledged, l.next)
		if sleep.For(ctx, rowInterval) != nil {
			break
		}
	}
	return nil
}

// storedRows returns the IDs of the rows in the database. It treats a missing table as empty,
// because an empty volume has no table.
func storedRows(ctx context.Context, conn *pgconn.PgConn) (ids []int, err error) {
	result := conn.ExecParams(ctx, "SELECT id FROM entry", nil, nil, nil, nil).Read()
	if failure, ok := errors.AsType[*pgconn.PgError](result.Err); ok && failure.Code == undefinedTable {
		return nil, nil
	}
	for _, row := range result.Rows {
		id, err := strconv.Atoi(string(row[0]))
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, result.Err
}
