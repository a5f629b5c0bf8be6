package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	accounts         = 20
	openingBalance   = 1000
	transferInterval = 400 * time.Millisecond // per client
	checkpointEvery  = 25                     // transfers; checkpoints write to the files that a sync is reading
	auditTimeout     = 20 * time.Second
)

// instanceQuery identifies a database server by its start time in microseconds.
const instanceQuery = "SELECT (extract(epoch FROM pg_postmaster_start_time()) * 1e6)::bigint"

// A transfer is a transaction that the database acknowledged.
type transfer struct {
	id          int
	sent, acked time.Time
	instance    time.Time // start of the server that acknowledged it
	via         string    // node
}

// A bank is the clients' record of the transfers and of what the database and its backups held.
type bank struct {
	opened time.Time // when the accounts existed
	nextID atomic.Int64

	mu        sync.Mutex
	transfers []transfer
	newest    time.Time // instance
	contents  []content
	opens     []recovered
	inherited map[time.Time]map[int]bool // by instance: the transfers that it had when the first client connected
}

func (b *bank) acknowledge(t transfer) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.transfers = append(b.transfers, t); t.instance.After(b.newest) {
		b.newest = t.instance
	}
}

func (b *bank) lastAcknowledged() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.transfers) == 0 {
		return time.Time{}
	}
	return b.transfers[len(b.transfers)-1].acked
}

func (b *bank) newestInstance() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.newest
}

// books holds the rows of the two tables as text: (id, balance) and (id, source, target, amount).
type books struct{ accounts, transfers [][]string }

// check verifies that each balance is the sum of the account's transfers, and returns their IDs.
func (b books) check() (ids map[int]bool, err error) {
	number := func(text string) int {
		n, parseErr := strconv.Atoi(text)
		err = errors.Join(err, parseErr)
		return n
	}
	ids, change := map[int]bool{}, map[string]int{}
	for _, row := range b.transfers {
		if len(row) != 4 || ids[number(row[0])] {
			return nil, fmt.Errorf("transfer %q is malformed or stored twice", row)
		}
		ids[number(row[0])] = true
		change[row[1]] -= number(row[3])
		change[row[2]] += number(row[3])
	}
	if len(b.accounts) != accounts {
		return nil, fmt.Errorf("there are %d accounts instead of %d", len(b.accounts), accounts)
	}
	for _, row := range b.accounts {
		if want := openingBalance + change[row[0]]; len(row) != 2 || number(row[1]) != want {
			return nil, fmt.Errorf("account %q should have a balance of %d", row, want)
		}
	}
	return ids, err
}

// record checks the books of a database or backup that must have the transfers up to a time.
func (d *dataRun) record(name string, upTo time.Time, b books) {
	ids, err := b.check()
	if err != nil {
		d.failf(checkCorrupt, "%s: %v", name, err)
		return
	}
	d.bank.mu.Lock()
	defer d.bank.mu.Unlock()
	d.bank.contents = append(d.bank.contents, content{name, upTo, ids})
}

func (d *dataRun) dial(ctx context.Context, n *node) (*pgconn.PgConn, error) {
	return d.connect(ctx, n, "postgres", "postgres")
}

// dialClient connects, and notes which transfers the server has inherited from the ones before it.
func (d *dataRun) dialClient(ctx context.Context, n *node) (*pgconn.PgConn, error) {
	conn, err := d.dial(ctx, n)
	if err != nil {
		return nil, err
	}
	tables, err := query(ctx, conn, instanceQuery+"; SELECT id FROM transfer")
	if err != nil {
		conn.Close(ctx)
		return nil, err
	}
	ids := map[int]bool{}
	for _, row := range tables[1] {
		id, _ := strconv.Atoi(row[0]) // the column is an int
		ids[id] = true
	}
	d.bank.mu.Lock()
	defer d.bank.mu.Unlock()
	if instance := instanceOf(tables[0]); d.bank.inherited[instance] == nil {
		d.bank.inherited[instance] = ids
	}
	return conn, nil
}

// query runs statements in one transaction, and returns the rows of each.
func query(ctx context.Context, conn *pgconn.PgConn, sql string) (tables [][][]string, err error) {
	results, err := conn.Exec(ctx, sql).ReadAll()
	for _, result := range results {
		var rows [][]string
		for _, row := range result.Rows {
			var cells []string
			for _, cell := range row {
				cells = append(cells, string(cell))
			}
			rows = append(rows, cells)
		}
		tables = append(tables, rows)
	}
	return tables, err
}

func instanceOf(rows [][]string) time.Time {
	micros, _ := strconv.ParseInt(rows[0][0], 10, 64) // the query returns one bigint
	return time.UnixMicro(micros)
}

// once runs statements on a new connection through a node.
func (d *dataRun) once(ctx context.Context, n *node, sql string) ([][][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	conn, err := d.dial(ctx, n)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	return query(ctx, conn, sql)
}

func (d *dataRun) openAccounts(ctx context.Context) error {
	_, err := d.once(ctx, d.nodes[0], fmt.Sprintf(`CREATE EXTENSION IF NOT EXISTS amcheck;
		CREATE TABLE IF NOT EXISTS account (id int PRIMARY KEY, balance int NOT NULL);
		CREATE TABLE IF NOT EXISTS transfer (id int PRIMARY KEY, source int, target int, amount int);
		CREATE INDEX IF NOT EXISTS by_balance ON account (balance);
		INSERT INTO account SELECT generate_series(1, %d), %d ON CONFLICT DO NOTHING`, accounts, openingBalance))
	d.bank.opened = time.Now()
	return err
}

// transferThrough keeps a connection open through a node's published port, and makes transfers
// until ctx is done. When the volume leaves a node, that node's client stays with its server for as
// long as it responds. The others reconnect, so two servers would both get writes.
func (d *dataRun) transferThrough(ctx context.Context, n *node, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	var conn *pgconn.PgConn
	var holder *node // of the volume, when conn was opened
	for sleep.For(ctx, transferInterval) == nil {
		attempt, cancel := context.WithTimeout(ctx, batchTimeout)
		var err error
		if conn != nil && holder != n && holder != d.databaseNode() {
			conn.Close(attempt)
			conn = nil
		}
		if conn == nil {
			holder = d.databaseNode()
			conn, err = d.dialClient(attempt, n)
		}
		if err == nil {
			if err = d.transfer(attempt, conn, n, random); err != nil {
				conn.Close(attempt)
				conn = nil
			}
		}
		cancel()
		if failure, ok := errors.AsType[*pgconn.PgError](err); ok && (failure.Code == undefinedTable || strings.HasPrefix(failure.Code, "XX")) {
			d.failf(checkCorrupt, "a client of %s was served an empty or damaged database: %v", n.Name, failure)
		}
	}
	if conn != nil {
		conn.Close(ctx)
	}
}

func (d *dataRun) transfer(ctx context.Context, conn *pgconn.PgConn, n *node, random *rand.Rand) error {
	t := transfer{id: int(d.bank.nextID.Add(1)), sent: time.Now(), via: n.Name}
	source := 1 + random.IntN(accounts-1)
	target := source + 1 + random.IntN(accounts-source) // a fixed order of locks avoids deadlocks
	tables, err := query(ctx, conn, fmt.Sprintf(`%s;
		UPDATE account SET balance = balance - %[5]d WHERE id = %[3]d;
		UPDATE account SET balance = balance + %[5]d WHERE id = %[4]d;
		INSERT INTO transfer VALUES (%[2]d, %[3]d, %[4]d, %[5]d)`, instanceQuery, t.id, source, target, random.IntN(199)-99))
	if err != nil {
		return err
	}
	t.acked, t.instance = time.Now(), instanceOf(tables[0])
	d.bank.acknowledge(t)
	if t.id%checkpointEvery == 0 {
		_, err = query(ctx, conn, "CHECKPOINT")
	}
	return err
}

// watchInstances audits each database server that starts, whether after a crash, a move, a failover
// or a restore.
func (d *dataRun) watchInstances(ctx context.Context) {
	var audited time.Time
	for turn := 0; sleep.For(ctx, pollInterval) == nil; turn++ {
		if !d.bank.newestInstance().After(audited) {
			continue
		}
		if instance, err := d.audit(ctx, d.nodes[turn%len(d.nodes)]); err == nil {
			audited = instance
		}
	}
}

func (d *dataRun) finalAudit(ctx context.Context) {
	if err := d.await(ctx, d.recovery, func() error { _, err := d.audit(ctx, d.databaseNode()); return err }); err != nil {
		d.failf(checkRecovery, "the database cannot be audited: %v", err)
	}
}

// audit reads the books and runs pg_amcheck. It returns an error only if it could not do so.
func (d *dataRun) audit(ctx context.Context, n *node) (instance time.Time, err error) {
	began := time.Now()
	tables, err := d.once(ctx, n, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; "+instanceQuery+"; TABLE account; TABLE transfer")
	if failure, ok := errors.AsType[*pgconn.PgError](err); ok && strings.HasPrefix(failure.Code, "XX") {
		d.failf(checkCorrupt, "read the books: %v", failure)
	}
	if err != nil {
		return time.Time{}, err
	}
	instance = instanceOf(tables[1])
	name := "the database that started at " + instance.UTC().Format(clock)
	d.record(name, began, books{tables[2], tables[3]})

	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	var output []byte
	err = d.cluster.Within(func() (err error) {
		output, err = exec.CommandContext(ctx, amcheckProgram(), "--heapallindexed", "--host", n.Address, "--port", databasePort, "--username", "postgres", "postgres").CombinedOutput()
		return err
	})
	// It exits with 2 if it finds damage, but may also do so if the server stops meanwhile.
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 2 && !strings.Contains(string(output), "connection") {
		d.failf(checkCorrupt, "pg_amcheck of %s: %.500s", name, output)
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("pg_amcheck: %w: %s", err, lastLine(string(output)))
	}
	d.logf("audited %s: %d transfers", name, len(tables[3]))
	d.count("pg_amcheck runs", 1)
	return instance, nil
}

// amcheckProgram finds pg_amcheck, which Debian does not put on PATH.
func amcheckProgram() string {
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pg_amcheck"); len(found) > 0 {
		return found[len(found)-1]
	}
	return "pg_amcheck"
}
