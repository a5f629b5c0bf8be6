package main

import (
	"crypto/rand"
	"fmt"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

func eachRuntime(t *testing.T, test func(*testing.T, *node)) {
	for _, runtime := range []string{"crun", "runc"} {
		t.Run(runtime, func(t *testing.T) {
			n := newNode(t)
			n.Runtime = runtime
			test(t, n)
		})
	}
}

func TestStepsAreConfined(t *testing.T) {
	eachRuntime(t, func(t *testing.T, n *node) {
		n.DNS = []string{"127.0.0.7"}
		n.Inline = `FROM base
RUN grep -E 'CapEff|Umask' /proc/self/status && cat /etc/resolv.conf && ! unshare -U true
RUN readlink /proc/self/ns/net >/shared
RUN --network=none readlink /proc/self/ns/net >/own
USER app
RUN echo reopened >/dev/stderr`
		files := n.files(n.build())
		contains(t, n.log, "CapEff:\t00000000a80405fb", "Umask:\t0022", "nameserver 127.0.0.7", "not permitted", "reopened")
		namespace, _ := os.Readlink("/proc/self/ns/net")
		equal(t, "network namespace", files["shared"].text, namespace+"\n")
		equal(t, "--network=none shares it", files["own"].text == namespace+"\n", false)

		var processes string
		n.Inline = "FROM base\nRUN echo started && sleep 1000"
		n.onLog = func(string) {
			processes = run(t, "sh", "-c", "cat /sys/fs/cgroup$0/*/cgroup.procs /sys/fs/cgroup/memory$0/*/cgroup.procs; true", n.Cgroup)
			n.cancel()
		}
		_, err := n.try()
		equal(t, "error", err, "context canceled")
		equal(t, "the step is below the cgroup", processes != "", true)
	})
}

func TestFailuresNameTheStepAndLine(t *testing.T) {
	n := newNode(t)
	for _, c := range []struct {
		dockerfile string
		code       buildproto.FailureCode
		want       []string
	}{
		{"FROM base\n\nRUN echo a; printf oops >&2; exit 3", buildproto.StepFailed, []string{"Dockerfile:3: [2/2] RUN echo", "exit code 3: oops"}},
		{"\ufeffFROM base\r\nRUN [\"nope\"]\r\n", buildproto.StepFailed, []string{"Dockerfile:2:", "not found"}},
		{"FROM base\nRNU true", buildproto.BadInput, []string{"Dockerfile:2: unknown instruction: RNU"}},
		{"FROM base\nCOPY absent /", buildproto.BadInput, []string{`Dockerfile:2: [2/2] COPY absent /: "/absent": not found`}},
		{"FROM base\nUSER who\nRUN true", buildproto.BadInput, []string{"Dockerfile:3:", "who"}},
		{"\nFROM absent:1", buildproto.NoImage, []string{"Dockerfile:2: image docker.io/library/absent:1: not in the registry"}},
		{"# syntax=other/frontend\nFROM base", buildproto.BadInput, []string{`Dockerfile:1: the frontend "other/frontend"`}},
		{"FROM base\nRUN --network=host true", buildproto.BadInput, []string{"Dockerfile:2: RUN --network=host is not allowed"}},
		{"FROM base\nRUN --security=insecure true", buildproto.BadInput, []string{"Dockerfile:2: RUN --security=insecure is not allowed"}},
		{"FROM base\nRUN --mount=type=secret,id=key,required true", buildproto.BadInput, []string{"Dockerfile:2:", "build.secrets"}},
		{"FROM base\nADD git@127.0.0.1:shop.git /", buildproto.BadInput, []string{"ADD git@", "use an https:// URL"}},
		{"", buildproto.BadInput, []string{"empty"}},
		{"\xff\xfeF\x00", buildproto.BadInput, []string{"UTF-8"}},
	} {
		n.write("Dockerfile", c.dockerfile)
		n.expectFailure(c.code, c.want...)
	}
}

func TestLinksDoNotLeaveTheContext(t *testing.T) {
	n := newNode(t)
	outside := filepath.Join(t.TempDir(), "file")
	writeFile(t, outside, "FROM base")
	must(t, os.Symlink(outside, filepath.Join(n.Context, "Dockerfile")))
	n.expectFailure(buildproto.BadInput, "cannot read Dockerfile")
	n.Inline = "FROM base\nCOPY Dockerfile /"
	n.expectFailure(buildproto.BadInput, "not found")
	n.Inline, n.Dockerfile = "", outside
	n.build()
}

func TestSecretsStayOutOfLogsAndOffTheDisk(t *testing.T) {
	n := newNode(t)
	secret := rand.Text()
	n.Secrets = map[string][]byte{"key": []byte(secret)}
	search := func() {
		if found, _ := exec.Command("grep", "-rl", secret, n.StateDir, n.OutputDir).Output(); len(found) > 0 {
			t.Errorf("the secret is in %s", found)
		}
	}
	n.Inline = "FROM base\nRUN --mount=type=secret,id=key cat /run/secrets/key"
	config, layers := n.read(n.build().Digest)
	equal(t, "log", n.log, "***\n")
	equal(t, "the image has the secret", strings.Contains(fmt.Sprintf("%s%s", config, layers), secret), false)
	search()

	n.Inline = "FROM base\nRUN --mount=type=secret,id=key --mount=type=secret,id=key,env=KEY echo is $KEY; sleep 1000"
	n.onLog = func(string) { n.process.Kill() }
	n.try()
	equal(t, "log", n.log, "is ***\n")
	search()
}

func TestMaskerIsIndependentOfWriteBoundaries(t *testing.T) {
	secrets := map[string][]byte{"a": []byte("abcd\n"), "b": []byte("cdefgh"), "c": []byte("{\r\n  token\r\n}"), "d": nil}
	const text = "{ abcdefgh, abc\n> token\nabcd"
	for size := 1; size <= len(text); size++ {
		var out strings.Builder
		m := newMasker(&out, secrets)
		for i := 0; i < len(text); i += size {
			m.Write([]byte(text[i:min(i+size, len(text))]))
		}
		m.Close()
		equal(t, fmt.Sprint("writes of ", size), out.String(), "{ ***, abc\n> ***\n***")
	}
}

func TestOnlyChangedFilesLookChanged(t *testing.T) {
	n := newNode(t)
	n.Time = time.Now().Add(-time.Hour)
	n.Inline = `FROM base
COPY . /src
RUN --mount=type=cache,target=/c for f in a b; do \
  older=$(stat -c '%y %n' /src/$f /c/$f | sort | head -1); \
  [ -e /c/$f -a "${older##* }" = /src/$f ] || { cp /src/$f /c/; echo compiled $f; }; done`
	n.write("a", "0")
	n.write("b", "0")
	before := n.files(n.build())
	for _, text := range []string{"1", "2", "3"} {
		n.write("a", text)
		after := n.files(n.build())
		equal(t, "content", after["src/a"].text, text)
		equal(t, "log", n.log, "compiled a\n")
		equal(t, "the changed file is newer", after["src/a"].ModTime.Unix() > before["src/a"].ModTime.Unix(), true)
		equal(t, "time of the unchanged file", after["src/b"].ModTime, before["src/b"].ModTime)
		before = after
	}
}

func TestEqualInputsGiveEqualDigests(t *testing.T) {
	n := newNode(t)
	n.write("dir/file", "text")
	n.Time = time.Unix(15e8, 0)
	n.Inline = "FROM base\nWORKDIR /app\nCOPY dir new/dir\nRUN mkdir /data && rm /etc/group"
	for _, epoch := range []string{"", "1400000000"} {
		if epoch != "" {
			n.Inline, n.Args = n.Inline+" && echo a >b", map[string]string{"SOURCE_DATE_EPOCH": epoch}
		}
		n.StateDir = t.TempDir()
		first := n.build()
		for name, f := range n.files(first) { // both builds may run within one second
			equal(t, name+" has the current time", f.ModTime.After(n.Time), false)
		}
		n.StateDir = t.TempDir()
		equal(t, "digest with another cache", n.build().Digest, first.Digest)
	}
}

func TestResultListsWhatWasReadAndOmitsBaseLayers(t *testing.T) {
	n := newNode(t)
	n.write("Dockerfile", `# syntax=docker/dockerfile:1
FROM absent AS unused
COPY unused /
FROM base AS first
RUN --mount=source=mounted,target=/m true
FROM base
COPY --from=first /etc/group /g
COPY link *.go /`)
	n.write(".dockerignore", "\ufeff*_test.go\r\n")
	for _, name := range []string{"mounted", "real/file", "a.go", "a_test.go"} {
		n.write(name, name)
	}
	must(t, os.Symlink("real/file", filepath.Join(n.Context, "link")))
	result := n.build()
	equal(t, "paths", result.Paths, "[*.go link mounted real/file]")
	equal(t, "ignored", result.Ignore, "[*_test.go]")
	blobs, _ := os.ReadDir(filepath.Join(n.OutputDir, "blobs/sha256"))
	equal(t, "exported blobs", len(blobs), 4)

	n.write("a_test.go", "changed")
	equal(t, "digest after an irrelevant change", n.build().Digest, result.Digest)
	equal(t, "requested images", n.requested, []string{baseName})
	n.Inline = "FROM scratch\nCOPY . ."
	equal(t, "paths", n.build().Paths, "[.]")

	for text, want := range map[string]string{"COPY a.go /\nRUN false": `[]string{"a.go"}`, "RNU": "[]string{}"} {
		n.Inline = "FROM base\n" + text
		_, err := n.try()
		equal(t, "paths of a failure", fmt.Sprintf("%#v", err.(*buildproto.Failure).Paths), want)
	}
}

func TestAnotherServicesImageIsAContext(t *testing.T) {
	n := newNode(t)
	for _, version := range []string{"1", "2"} {
		n.Inline, n.Contexts = "FROM base\nRUN echo "+version+" >/version", nil
		n.images["service:Lib"] = n.build().Digest
		n.Inline, n.Contexts = "FROM lib\nRUN cp /version /copy", map[string]buildproto.Context{"lib": {Image: "service:Lib"}}
		equal(t, "copy", n.files(n.build())["copy"].text, version+"\n")
		contains(t, fmt.Sprint(n.steps), "[context lib] service:Lib")
	}
}

func TestAddClonesOverHTTPButNotSSH(t *testing.T) {
	n, dir := newNode(t), t.TempDir()
	run(t, "sh", "-ec", `cd "$0"; git init -qb main app.git; cd app.git; git config user.name a; git config user.email a@b
echo text >file; git add .; git commit -qm one; git checkout -qb submodule
printf '[submodule "s"]\npath = s\nurl = ssh://127.0.0.1/s\n' >.gitmodules; git add .
git update-index --add --cacheinfo 160000,$(git rev-parse HEAD),s; git commit -qm two`, dir)
	server := httptest.NewServer(&cgi.Handler{
		Path: "/usr/bin/env", Args: []string{"git", "http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1"},
	})
	defer server.Close()
	n.Inline = "FROM scratch\nADD " + server.URL + "/app.git#main /"
	equal(t, "file", n.files(n.build())["file"].text, "text\n")
	n.Inline = "FROM scratch\nADD " + server.URL + "/app.git#submodule /"
	n.expectFailure(buildproto.BadInput, noSSH)
}

func TestPlatformIsRecorded(t *testing.T) {
	n := newNode(t)
	n.Platform = "linux/riscv64"
	n.Inline = "FROM --platform=$BUILDPLATFORM base AS b\nARG TARGETARCH\nRUN echo $TARGETARCH >/a\nFROM scratch\nCOPY --from=b /a /"
	result := n.build()
	config, _ := n.read(result.Digest)
	contains(t, string(config), `"architecture":"riscv64"`)
	equal(t, "TARGETARCH", n.files(result)["a"].text, "riscv64\n")
}

// BenchmarkIncremental changes one file in a context of 500, followed by a RUN step.
func BenchmarkIncremental(b *testing.B) {
	n := newNode(b)
	n.CacheBytes = 1 << 30
	n.Inline = "FROM base AS b\nCOPY . /src\nRUN cat /src/* >/out\nFROM base\nCOPY --from=b /out /"
	for i := range 500 {
		n.write(fmt.Sprint(i), rand.Text())
	}
	n.build()
	var total time.Duration
	for i := 0; b.Loop(); i++ {
		n.write(fmt.Sprint(i%500), rand.Text())
		n.build()
		total += n.reported
	}
	b.ReportMetric(float64(total.Milliseconds())/float64(b.N), "ms/result")
}
