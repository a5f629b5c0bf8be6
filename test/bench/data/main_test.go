//go:build data

package main

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// The benchmark checks every copy that it makes, including those of PostgreSQL under pgbench on
// XFS and ext4.
func TestTheCopiesOfASmallBenchmarkAreCorrect(t *testing.T) {
	privileges.Require(t, privileges.Containers)
	if err := run(t.Context(), t.Output(), options{rounds: 2, size: 32, only: "backup,sync,pause,move"}); err != nil {
		t.Fatal(err)
	}
}

func TestTheRecoveriesOfASmallBenchmarkAreCorrect(t *testing.T) {
	privileges.Require(t, privileges.Containers)
	privileges.Require(t, privileges.Programs("pgbackrest", "pgbench"))
	if err := run(t.Context(), t.Output(), options{rounds: 1, size: 32, only: "commit,recover"}); err != nil {
		t.Fatal(err)
	}
}
