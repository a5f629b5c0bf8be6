package nodeagent

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/security/redact"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPreStartOutputIsBoundedRedactedAndKeepsTheError(t *testing.T) {
	spec := &swarm.TaskSpec{Env: map[string]string{"TOKEN": "very-secret"}}
	secretspec.AddRef(spec, "sha256:1")
	tail, long := outputTail{partial: map[bool]string{}}, strings.Repeat("x", 9000)
	for range outputLines {
		tail.add(swarm.LogLine{Text: []byte(long)})
	}
	tail.add(swarm.LogLine{Text: []byte("very-"), Part: true})
	tail.add(swarm.LogLine{Text: []byte("no such column"), Stderr: true})
	tail.add(swarm.LogLine{Text: []byte("secret" + long)})
	text := shortenOutput(new(redact.Redactor).With(redact.ValuesOf(spec, nil)).String(tail.text))
	if len(text) > swarm.MaxPreStartOutput || !strings.Contains(text, "\nno such column\n"+secretspec.Redacted) {
		t.Errorf("output:\n%s", text)
	}
}
