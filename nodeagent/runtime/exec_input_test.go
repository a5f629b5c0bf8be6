package runtime

import (
	"errors"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestExecDetectsUnreadInput(t *testing.T) {
	r := shared.open(t)
	c := started(t, tinySpec(t))
	for name, tt := range map[string]struct {
		script, input string
		want          error
	}{
		"reads everything":              {"wc -c", "rows\n", nil},
		"reads every byte, but not EOF": {"read line", "rows\n", nil},
		"leaves the padding of a tar":   {"read line", "rows\n\x00\x00\x00", nil},
		"reads nothing":                 {"true", "rows\n", errUnreadInput},
		"reads a part":                  {"read line", "rows\nmore\n", errUnreadInput},
		"more than fits in the pipe":    {"true", strings.Repeat("x", 1<<20), errUnreadInput},
		"fails by itself":               {"exit 3", "rows\n", nil},
	} {
		s := newTalk()
		s.frames <- swarm.ExecFrame{Stdin: []byte(tt.input)}
		s.frames <- swarm.ExecFrame{EOF: true}
		request := swarm.ExecRequest{Task: c.ID, Args: []string{"/bin/sh", "-c", tt.script}, Stdin: true, ReadsAll: true}
		if err := r.Exec(t.Context(), request, s); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
		close(s.frames)
	}
}
