package main

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func TestEveryCommandSuggestsTheNearestName(t *testing.T) {
	t.Parallel()
	w := newWorld(t, t.TempDir())
	defer w.store.Close()
	defer w.serve(t)()
	for _, line := range []string{"watch file:///srv/stacks.git", "push shop b81e0041 Ana begin web=1@web:1", "healthy shop", "volume shop/data"} {
		w.command(nil, false, strings.Fields(line))
	}
	typos := []struct{ placeholder, typo, want string }{
		{"STACK/VOLUME", "shop/dta", "shop/data"}, {"/SERVICE", "shop/wbe", "shop/web"}, {"STACK", "shpo", "shop"},
		{"NODE", "ww1", "w1"}, {"SOURCE", "stakcs", "stacks"},
	}
	// What follows the name, by the command's last word. The default is "x" for each required argument.
	rest := map[string]string{
		"cp": ":/etc -", "scale": "=2", "exec": " -- sh", "port-forward": " 80", "label": " a=b", "expedite": " --reason x",
		"grant": " privileged", "download": " -o -", "adopt": " --node w1", "import": " -",
	}
	// These need git, Docker, SSH or an image before they use the name, or the fake manager does not check it.
	skip := regexp.MustCompile(`^gitswarm (release|import move|image push|image rm|node replace|run|volume move|policy revoke)$`)
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		for _, child := range cmd.Commands() {
			visit(child)
		}
		words := strings.Fields(strings.ReplaceAll(cmd.Use, " | ", "|"))
		for _, tt := range typos {
			if len(words) < 2 || !strings.Contains(words[1], tt.placeholder) || skip.MatchString(cmd.CommandPath()) {
				continue
			}
			more, given := rest[cmd.Name()]
			for i := 2; !given && i < len(words) && words[i][0] != '['; i++ {
				more += " x"
			}
			if cmd.Flags().Lookup("poll") != nil {
				more += " --poll 1d"
			} else if cmd.Flags().Lookup("recurse") != nil {
				more += " key"
			}
			line := strings.Fields(cmd.CommandPath() + " " + tt.typo + more)
			if _, stderr := runProcess(process(t, w.host, line[1:]...)); strings.Count(stderr, "did you mean "+tt.want+"?") != 1 {
				t.Errorf("%s: %q does not suggest %s once", line, stderr, tt.want)
			}
			return
		}
	}
	visit(rootCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard}))
}
