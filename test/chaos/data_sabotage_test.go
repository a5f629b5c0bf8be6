//go:build data

package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

var binaryFlag = flag.String("binary", "", "path of the gitswarm to test (built from this module unless set)")

// Each subtest damages a real cluster behind gitswarm's back, and expects the violations.
func TestDataChecksDetectSabotage(t *testing.T) {
	privileges.Require(t, privileges.Containers)
	for name, test := range map[string]struct {
		sabotage func(context.Context, *dataRun) error
		want     []string
	}{
		"lost transfer":     {forgetTransfer, []string{"lost-rows: "}},
		"wrong balance":     {changeBalance, []string{"corrupt-copy: ", "should have a balance"}},
		"damaged index":     {damageIndex, []string{"corrupt-copy: pg_amcheck"}},
		"deleted backups":   {deleteBackups, []string{"last-backup-deleted: "}},
		"unfenced failover": {failOverUnfenced, []string{"have the volume mounted read-write", "after its successor"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			args := []string{"-scenario", "data", "-seed", "1", "-logs", t.TempDir()} // this seed has manual failover
			if *binaryFlag != "" {
				args = append(args, "-binary", *binaryFlag)
			}
			o, err := parseOptions(args, t.Output())
			if err != nil {
				t.Fatal(err)
			}
			o.without = slices.Concat(dataOperations, pointOperations, dataFaults, nodeLosses)
			o.sabotage = func(ctx context.Context, d *dataRun) {
				if err := test.sabotage(ctx, d); err != nil {
					t.Errorf("sabotage: %v", err)
				}
			}
			var out bytes.Buffer
			if runSeeds(context.Background(), o, &out) == nil {
				t.Error("the run passed")
			}
			for _, want := range test.want {
				if !strings.Contains(out.String(), want) {
					t.Errorf("no %q in:\n%s", want, &out)
				}
			}
		})
	}
}

// forgetTransfer undoes the oldest transfer, so that the books still balance.
func forgetTransfer(ctx context.Context, d *dataRun) error {
	_, err := d.once(ctx, d.nodes[0], `LOCK account;
		WITH t AS (DELETE FROM transfer WHERE id = (SELECT min(id) FROM transfer) RETURNING *)
		UPDATE account SET balance = balance + CASE account.id WHEN source THEN amount ELSE -amount END FROM t WHERE account.id IN (source, target)`)
	return err
}

func changeBalance(ctx context.Context, d *dataRun) error {
	_, err := d.once(ctx, d.nodes[0], "UPDATE account SET balance = balance + 1 WHERE id = 1")
	return err
}

// damageIndex overwrites a page of an index that no query reads, so only pg_amcheck can notice.
func damageIndex(ctx context.Context, d *dataRun) error {
	tables, err := d.once(ctx, d.nodes[0], `CREATE TABLE spare AS SELECT generate_series(1, 1000) AS n;
		CREATE INDEX spare_n ON spare (n); SELECT pg_relation_filepath('spare_n')`)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(filepath.Join(d.databaseNode().Dir, "data", "volumes", volume, "_data", tables[2][0][0]), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteAt([]byte("damage"), 8192+6000)
	return errors.Join(err, file.Close())
}

func deleteBackups(ctx context.Context, d *dataRun) error {
	objects, err := d.bucket.backups(ctx)
	for _, key := range objects {
		err = errors.Join(err, d.bucket.server.Remove(ctx, seaweed.Bucket, key))
	}
	for _, file := range d.backupFiles() {
		err = errors.Join(err, os.Remove(file))
	}
	return errors.Join(err, d.await(ctx, d.recovery, func() error {
		if len(d.failures()) == 0 {
			return errors.New("not detected")
		}
		return nil
	}))
}

// failOverUnfenced fails over from a database that holds no lease and still runs.
func failOverUnfenced(ctx context.Context, d *dataRun) error {
	return d.loseNode(ctx, event{kind: lossDaemon, duration: 2 * maxLoss, variant: 2})
}
