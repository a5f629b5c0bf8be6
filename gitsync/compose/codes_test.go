package compose

import (
	"errors"
	"slices"
	"testing"

	"golang.org/x/tools/txtar"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestFindingCodesSurviveTheLoaderProcess(t *testing.T) {
	w := newWorker(t)
	const web = "-- shop/compose.yaml --\nservices:\n  web:\n    image: nginx\n"
	for name, tc := range map[string]struct {
		files string
		want  swarm.FindingCode
	}{
		"missing secret":          {web + "    secrets: [key]\nsecrets: {key: {file: key}}\n", swarm.FindingMissingFile},
		"secret is a directory":   {web + "    secrets: [key]\nsecrets: {key: {file: key}}\n-- shop/key/a --\n", 0},
		"missing env file":        {web + "    env_file: app.env\n", 0},
		"unset variable":          {web + "    user: ${WHO}\n", swarm.FindingUnsetVariable},
		"unset next to a plain $": {web + "    command: echo $WHO $(date)\n", swarm.FindingUnsetVariable},
		"unset in an env file":    {web + "    env_file: app.env\n-- shop/app.env --\nA=$WHO\n", swarm.FindingUnsetVariable},
		"unset secret variable":   {web + "    secrets: [key]\nsecrets: {key: {environment: KEY}}\n", swarm.FindingUnsetVariable},
	} {
		t.Run(name, func(t *testing.T) {
			project, tree, _ := story(txtar.Parse([]byte(tc.files)))
			_, err := w.load(t.Context(), tree, project)
			rejected, ok := errors.AsType[*Error](err)
			if !ok {
				t.Fatalf("got %v, want a rejection", err)
			}
			i := slices.IndexFunc(rejected.Findings, func(f swarm.Finding) bool { return f.Class == swarm.Refused })
			if got := rejected.Findings[i]; got.Code != tc.want {
				t.Errorf("%q has code %d, want %d", got.Text, got.Code, tc.want)
			}
		})
	}
}
