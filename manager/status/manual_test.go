package status

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestTheManualHasEveryProblemCode(t *testing.T) {
	name := filepath.Join("..", "..", "docs", "guides", "troubleshooting.md")
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	const header = "| Code | Label | Severity | Alert event | Meaning | What to do |\n|---|---|---|---|---|---|\n"
	before, got, found := strings.Cut(string(data), header)
	if !found {
		t.Fatalf("%s has no table with the header %q", name, header)
	}
	var want strings.Builder
	for _, d := range Definitions() {
		if !slices.Contains(kindOrder, d.Kind) || d.Severity == "" || d.Meaning == "" || d.Remedy == "" {
			t.Errorf("the definition of %s is incomplete: %+v", d.Code, d)
		}
		fmt.Fprintf(&want, "| `%s` | %s | %s | `%s` | %s | %s |\n", d.Code, d.Kind, d.Severity, d.Event, d.Meaning, d.Remedy)
	}
	if got == want.String() {
		return
	}
	if !*update {
		t.Fatalf("%s differs from the definitions; run go test ./manager/status -run TestTheManual -update", name)
	}
	if err := os.WriteFile(name, []byte(before+header+want.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
