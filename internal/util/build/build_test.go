package build

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
)

func TestEveryListedReleaseHasAVersionAndAFullCommit(t *testing.T) {
	valid := regexp.MustCompile(`^(#.*|\d+\.\d+\.\d+ [0-9a-f]{40})\n$`)
	for line := range strings.Lines(releaseTable) {
		if !valid.MatchString(line) {
			t.Errorf("internal/util/build/releases has the malformed line %q", line)
		}
	}
}

func TestPlainGoBuildIsNamedAfterTheLastRelease(t *testing.T) {
	words := strings.Fields(releaseTable)
	last := "v" + words[len(words)-2]
	for module, want := range map[string]string{
		"":                                   last + "+dev",
		"(devel)":                            last + "+dev",
		"v0.0.0-20270102000000-0123456789ab": last + "+g0123456789ab",
		"v0.4.1-0.20270102000000-0123456789ab+dirty": last + "+g0123456789ab.changed",
		"v9.0.0-rc.1": "v9.0.0-rc.1",
	} {
		if got := fromModule(module); got != want {
			t.Errorf("module version %q: got %q, want %q", module, got, want)
		}
	}
}

func TestReleasesThatReportACommitAreShownByNumber(t *testing.T) {
	for _, c := range []struct{ version, commit, want string }{
		{"a90fb87", "", "v0.1.0"},
		{"v0.0.0+1500.gb703e10f1802", "", "v0.2.0"},
		{"v0.0.0-20261229000000-414d4560f552", "", "v0.3.0"},
		{"3002b685", "3002b685b18e", "v0.4.0 3002b685b18e"},
		{"3002b685-dirty", "", "3002b685-dirty"},
		{"", "", ""},
		{"0123456", "", "0123456"},
		{"v0.4.0+3.g0123456789ab.changed", "0123456789ab+modified", "v0.4.0+3.g0123456789ab.changed"},
	} {
		version, commit := Describe(control.Version{Version: c.version, Build: c.commit})
		if got := strings.TrimSpace(version + " " + commit); got != c.want {
			t.Errorf("%s %s: got %q, want %q", c.version, c.commit, got, c.want)
		}
	}
}

func TestVersionScriptNeedsNoTags(t *testing.T) {
	script, err := filepath.Abs("../../../scripts/version")
	if err != nil {
		t.Fatal(err)
	}
	const steps = `
commit() { git -c user.name=ana -c user.email=ana@example.org commit -qam change --allow-empty; }
expect() { # DIR PACKAGE_VERSION GO_VERSION
	test "$("$1/scripts/version" || echo fails) $("$1/scripts/version" --go)" = "$2 $3"
}
git init -q && mkdir -p scripts internal/util/build && cp "$0" scripts && git add . && commit
echo "0.9.0 $(git rev-parse HEAD)" >internal/util/build/releases
expect . 0.9.0 v0.9.0

git add . && commit && commit && id=$(git rev-parse --short=12 HEAD)
expect . "0.9.0+2.g$id" "v0.9.0+2.g$id"
git clone -q --depth 1 "file://$PWD" shallow
expect shallow fails "v0.9.0+g$id"
git archive --prefix=archive/ HEAD | tar -x
expect archive fails v0.9.0+dev

git tag v0.10.0-rc.1
expect . 0.10.0~rc.1 v0.10.0-rc.1
git tag v0.10.0
expect . 0.10.0 v0.10.0
echo '#' >>internal/util/build/releases
expect . 0.10.0+changed v0.10.0+changed`
	cmd := exec.CommandContext(t.Context(), "sh", "-exc", steps, script)
	cmd.Dir, cmd.Env = t.TempDir(), []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, output)
	}
}
