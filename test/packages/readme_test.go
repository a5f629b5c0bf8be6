//go:build packages

package packages

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const installationGuide = "docs/guides/installation.md"

func TestReadmeExampleRunsFromThePackage(t *testing.T) {
	m := newMachine(t)
	m.run(writeLegacyConfig) // as a provisioning script does
	m.run("apt-get install -y " + m.upload(built.current, ".deb"))
	m.upReadmeExample()
	m.checkLegacyConfig()
	m.pushReadmeExample()
	m.uninstall("apt ")
}

func TestReadmeExampleRunsAfterGoInstall(t *testing.T) {
	m := newMachine(t)
	m.run("apt-get install -y --no-install-recommends crun nftables iproute2")
	goCommands, commit := goShell(t, m.Disk)
	goCommands(codeBlock(t, installationGuide, "GOPRIVATE") + codeBlock(t, installationGuide, "go install"))
	m.upReadmeExample()
	expect(t, "the node's version", m.run("gitswarm node ls -o json"), commit[:12])
	m.run("cd hello && gitswarm down")

	copyUnit, enable, _ := strings.Cut(codeBlock(t, installationGuide, "gitswarm.service"), "\n")
	goCommands(codeBlock(t, installationGuide, "GOPRIVATE") + copyUnit)
	m.run(enable)
	m.upReadmeExample()
	m.pushReadmeExample()
	m.run("systemctl is-active gitswarm")
	m.uninstall("rm ")
}

// goShell returns a function that runs the manual's Go commands on this host, because machines have no
// Go. They fetch gitswarm from a local repository that has HEAD, and install into disk. cgo is enabled,
// as it is by default.
func goShell(t *testing.T, disk string) (run func(script string), commit string) {
	repository, scratch := t.TempDir(), t.TempDir()
	output := func(dir string, args ...string) string {
		text, err := command(t.Context(), dir, args...)
		must(t, err)
		return text
	}
	commit = output(root, "git", "rev-parse", "HEAD")
	output(repository, "git", "init", "--bare", "--initial-branch=main")
	output(root, "git", "push", repository, commit+":refs/heads/main")
	proxy := fmt.Sprintf("file://%s/cache/download,%s", output(root, "go", "env", "GOMODCACHE"), output(root, "go", "env", "GOPROXY"))
	paths := strings.NewReplacer("/src/gitswarm", repository, "/usr/local", disk+"/usr/local")
	return func(script string) {
		output(scratch, "env", "CGO_ENABLED=1", "GOPROXY="+proxy, "GOMODCACHE="+scratch+"/modules", "GIT_CONFIG_GLOBAL="+scratch+"/gitconfig",
			"GOFLAGS="+os.Getenv("GOFLAGS")+" -trimpath -modcacherw", // -trimpath reuses the build cache
			"sh", "-ec", paths.Replace(script))
	}, commit
}

// codeBlock returns the first code block of a page that contains part.
func codeBlock(t *testing.T, page, part string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, page))
	must(t, err)
	for _, block := range regexp.MustCompile("(?s)```\\w*\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		if strings.Contains(block[1], part) {
			return block[1]
		}
	}
	t.Fatalf("%s has no code block with %q", page, part)
	return ""
}

// writeReadmeExample saves the README's Compose file, with its base image in the lab's registry.
func (m *machine) writeReadmeExample() {
	m.t.Helper()
	compose := codeBlock(m.t, "README.md", "services:")
	base := regexp.MustCompile(`busybox:\S+`).FindString(compose)
	must(m.t, shared.PushBase(m.t.Context(), base))
	m.run("mkdir -p hello && cat >hello/compose.yaml <<'END'\n" + strings.Replace(compose, base, shared.Registry+"/"+base, 1) + "END")
}

// defineCurl stands in for curl, which machines do not have.
const defineCurl = `curl() { bash -c 'a=${0#http://}; exec 3<>/dev/tcp/${a/://}; printf "GET / HTTP/1.0\r\n\r\n" >&3; cat <&3' "$1"; }; `

func (m *machine) upReadmeExample() {
	m.t.Helper()
	m.writeReadmeExample()
	expect(m.t, "the example", m.run(defineCurl+"set -e\n"+codeBlock(m.t, "README.md", "gitswarm up")), "\r\n\r\nHello\n")
	expect(m.t, "exec", m.run("gitswarm exec hello/web -- cat /www/index.html"), "Hello")
}

// pushReadmeExample hands the example over to git, and pushes a change.
func (m *machine) pushReadmeExample() {
	m.t.Helper()
	const push = "git add . && git -c user.name=me -c user.email=me@example.org commit -m hello && git push -u origin main\n"
	m.run("apt-get install -y --no-install-recommends git && git init --bare -b main /srv/hello.git")
	m.run("cd hello && git init -b main && git remote add origin /srv/hello.git && " + push + codeBlock(m.t, "README.md", "gitswarm init"))
	m.run("cd hello && sed -i s/Hello/Goodbye/ compose.yaml && " + push + "gitswarm status --wait --timeout 5m --revision $(git rev-parse HEAD)")
	expect(m.t, "the pushed change", m.run(defineCurl+"curl http://127.0.0.1:8080"), "Goodbye")
}

// uninstall follows the manual, whose line for this kind of installation starts with prefix.
func (m *machine) uninstall(prefix string) {
	m.t.Helper()
	m.run(codeBlock(m.t, installationGuide, "leave --force"))
	for line := range strings.Lines(codeBlock(m.t, installationGuide, "apt purge")) {
		if strings.HasPrefix(line, prefix) {
			m.run("bash -c '" + line + "'")
		}
	}
	if left := m.leftovers() + strings.Join(m.containers(), "\n"); left != "" {
		m.t.Errorf("left over after uninstalling:\n%s", left)
	}
}
