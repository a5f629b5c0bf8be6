package up

import (
	"os/exec"
	"strings"
	"testing"
)

func TestASubmoduleThatIsNotCheckedOutIsNamedAndIsNoDataDirectory(t *testing.T) {
	for keys, warns := range map[string]bool{"volumes: ['./theme:/theme']": true, "volumes: ['.:/app']": true, "env_file: theme/web.env": true, "init: true": false} {
		enter(t, files{"compose.yaml": "services: {web: {image: app, " + keys + "}}\n"})
		script := "git init -q && mkdir theme && git update-index --add --cacheinfo 160000," + strings.Repeat("1", 40) + ",theme"
		if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		s := snap(t, projectFlags{})
		if warnings := s.submoduleWarnings(); (len(warnings) == 1) != warns || len(s.dataDirs) > 0 {
			t.Errorf("%s: warnings %q, data directories %q", keys, warnings, s.dataDirs)
		}
	}
}
