package dbdump_test

import (
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPolicyWithoutTypeKeepsItsCommands(t *testing.T) {
	policy := swarm.BackupPolicy{Command: []string{"dump"}, Restore: []string{"load"}, Verify: swarm.DrillPolicy{Command: []string{"check"}}}
	if got := dbdump.Resolve(policy); !reflect.DeepEqual(got, policy) {
		t.Errorf("got %+v, want %+v", got, policy)
	}
}

func TestMissingClientIsReported(t *testing.T) {
	for _, kind := range []swarm.DatabaseType{swarm.Postgres, swarm.MySQL, swarm.MariaDB, swarm.Redis, swarm.MongoDB} {
		args := dbdump.Resolve(swarm.BackupPolicy{Type: kind}).Command
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Env = []string{"PATH=" + t.TempDir()}
		if output, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(output), "is not installed in the container") {
			t.Errorf("%s: got output %q and error %v", kind, output, err)
		}
	}
}

func TestRedisPasswordAndConfigComeFromTheCommand(t *testing.T) {
	for _, tt := range []struct {
		command          []string
		password, config string
	}{
		{nil, "", ""},
		{[]string{"redis-server", "/etc/redis.conf"}, "", "/etc/redis.conf"},
		{[]string{"/etc/redis.conf", "--requirepass", `it's $HOME`}, `it's $HOME`, "/etc/redis.conf"},
		{[]string{"--requirepass secret"}, "secret", ""},
		{[]string{"/bin/sh", "-c", `valkey-server /etc/v.conf --requirepass "$SECRET" --save ''`}, "from env", "/etc/v.conf"},
		{[]string{"bash", "-ec", `exec redis-server /r.conf --requirepass "$(echo "a b")"; exit 1`}, "a b", "/r.conf"},
		{[]string{"sh", "-c", "redis-server /r.conf --requirepass \\\n $(echo a)b\n"}, "ab", "/r.conf"},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `eval "p=$GITSWARM_REDIS_PASSWORD c=$GITSWARM_REDIS_CONFIG"; printf '%s|%s' "$p" "$c"`)
		cmd.Env = append(dbdump.Env(swarm.Redis, swarm.TaskSpec{Command: tt.command}), "SECRET=from env")
		if output, err := cmd.CombinedOutput(); err != nil || string(output) != tt.password+"|"+tt.config {
			t.Errorf("%q: got %q and error %v, want %s|%s", tt.command, output, err, tt.password, tt.config)
		}
	}
}
