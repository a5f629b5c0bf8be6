package build

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestMain lets the test binary act as both sides of an upgrade. The first argument selects the
// role:
//
//   - "version" prints the version of this build. A binary named level-N reports data level N.
//   - "daemon" and "script" run the binary that the next argument names. The remaining arguments
//     are its environment.
func TestMain(m *testing.M) {
	switch os.Args[min(1, len(os.Args)-1)] {
	case "version":
		version := ForCaller(context.Background())
		own, _ := os.Executable()
		if level, old := strings.CutPrefix(filepath.Base(own), "level-"); old {
			version.Level, _ = strconv.Atoi(level)
		}
		_ = json.NewEncoder(os.Stdout).Encode(map[string]control.Version{"client": version})
	case "daemon", "script":
		cmd := exec.Command(os.Args[2], "version", "-o", "json")
		cmd.Env, cmd.Stdout = os.Args[3:], os.Stdout
		if cmd.Run() != nil {
			os.Exit(1)
		}
	default:
		m.Run()
	}
}

func TestForCallerLowersLevelOnlyForOldDaemon(t *testing.T) {
	own, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	binary, err := os.ReadFile(own)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		command     string
		level, want int
		env         []string
	}{
		{"daemon", 7, 8, []string{noDaemon}},
		{"daemon", 13, 14, []string{noDaemon}},
		{"daemon", 14, 15, []string{noDaemon}},
		{"daemon", swarm.Level + 3, swarm.Level, []string{noDaemon}},
		{"daemon", 7, swarm.Level, []string{noDaemon, "HOME=/root"}},
		{"script", 7, swarm.Level, []string{noDaemon}},
	} {
		parent := filepath.Join(t.TempDir(), fmt.Sprint("level-", c.level))
		if err := os.WriteFile(parent, binary, 0o755); err != nil {
			t.Fatal(err)
		}
		text, err := exec.Command(parent, append([]string{c.command, own}, c.env...)...).Output()
		var got map[string]control.Version
		if err != nil || json.Unmarshal(text, &got) != nil || got["client"].Level != c.want {
			t.Errorf("%s of level %d with %q got %s (%v), want level %d", c.command, c.level, c.env, text, err, c.want)
		}
	}
}
