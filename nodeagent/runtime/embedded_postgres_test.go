package runtime

import (
	"slices"
	"testing"
)

func TestPostgresDirsAreFoundByTheirProcesses(t *testing.T) {
	r, c := shared.open(t), named(t, "app")
	c.Spec = shell(t, `for name in postgres psql; do
		(mkdir /$name; cd /$name; printf $name >/proc/self/comm; : >postmaster.pid; while :; do sleep 1; done) &
	done; wait`)
	start(t, c)
	inside(t, c.ID, "until [ -e /postgres/postmaster.pid -a -e /psql/postmaster.pid ]; do sleep 0.1; done")
	if got := r.PostgresDirs(c.ID); !slices.Equal(got, []string{"/postgres"}) {
		t.Errorf("the directories are %q, want only /postgres", got)
	}
}
