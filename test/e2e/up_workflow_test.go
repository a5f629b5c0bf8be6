//go:build workflows

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

func TestWorkflowUpWatchRollsOutAndBack(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, shared.InstallBuilder(t.Context()))
	must(t, w.PushBase(t.Context(), "base:1"))
	const dockerfile = "FROM REGISTRY/base:1\nCOPY . /src\nRUN test ! -e /src/.env -a ! -e /src/large\nCMD [\"/src/run.sh\"]\n"
	script := func(version string) string { return "#!/bin/sh\nAPP_VERSION=" + version + "-$WORD exec /app\n" }
	w.save(map[string]string{
		"site/compose.yaml": "services: {web: {build: ., ports: ['8080:8080'], env_file: .env, deploy: {update_config: {monitor: 3s}}}}",
		"site/Dockerfile":   dockerfile, "site/run.sh": script("one"), "site/.env": "WORD=red\n", "site/.dockerignore": "large\n",
	})
	w.sh(0, "cd site; truncate -s 1G large; gitswarm up --watch >../log 2>&1 & echo $! >../pid")
	seen := 0
	step := func(files map[string]string, outcome, response string) {
		t.Helper()
		w.save(files)
		var log []byte
		err := lab.Poll(t.Context(), 3*time.Minute, "the change has been handled", func() bool {
			log, _ = os.ReadFile(filepath.Join(w.dir, "log"))
			return strings.Contains(string(log[seen:]), "watching for changes")
		})
		t.Logf("%s", log[seen:])
		must(t, err)
		expect(t, "up --watch", string(log[seen:]), outcome)
		seen = len(log)
		w.sh(0, "curl -fsS localhost:8080", response)
	}
	step(nil, "is healthy", "one-red")
	step(map[string]string{"site/run.sh": "#!/bin/sh\necho broken; exit 3\n"}, "rolled-back", "one-red")
	w.sh(0, "$(grep -o 'gitswarm logs .*' log)", "broken")
	step(map[string]string{"site/run.sh": script("two")}, "is healthy", "two-red")
	step(map[string]string{"site/.env": "WORD=blue\n"}, "is healthy", "two-blue")
	step(map[string]string{"site/compose.override.yaml": "services: {web: {colour: 1}}"}, "compose.override.yaml:1", "two-blue")
	w.sh(0, "kill $(cat pid); rm site/compose.override.yaml")
	w.waitForOutput(w.host, "cat log", "stopped watching")

	for _, broken := range []string{"RUN false", "CMD false"} {
		w.save(map[string]string{"site/Dockerfile": dockerfile + broken})
		w.sh(2, "cd site && gitswarm up --timeout 2m")
		w.sh(2, "cd site && gitswarm up --timeout 2m") // tries again
	}
	w.sh(0, "curl -fsS localhost:8080", "two-blue")
	w.sh(0, "p=$(cat /run/gitswarm/up.pid); kill $p; while [ -e /proc/$p/exe ]; do sleep 0.1; done; gitswarm down -p site", "removed the local cluster")
}

func TestWorkflowUpHandsOverToGitOnlyUnderTheSameName(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"site/compose.yaml":  "services: {web: {image: REGISTRY/base:1, volumes: [./data:/data]}}\n",
		"site/.gitignore":    "data\n",
		"other/compose.yaml": "services: {web: {image: REGISTRY/base:1, ports: ['8080:8080'], command: 'false'}}\n",
	})
	w.sh(2, "cd other && gitswarm up --timeout 2m")
	w.sh(0, "cd other && sed -i s/false/app/ compose.yaml && gitswarm up")

	const commit = "git add . && git -c user.name=me -c user.email=me@example.org commit -qm site"
	w.sh(0, "cd site && git init -qb main && "+commit+" && gitswarm up -p dev && gitswarm exec dev/web -- touch /data/row")
	w.sh(6, "gitswarm init --repo $PWD/site --yes --wait", "add `name: dev`")
	w.sh(0, "cd site && echo 'name: dev' >>compose.yaml && "+commit+" && gitswarm status dev --wait --timeout 1m --revision $(git rev-parse HEAD)")
	w.sh(0, "gitswarm exec dev/web -- ls /data/row && curl -fsS localhost:8080 && gitswarm status", "main@")

	w.sh(0, "gitswarm stack resume other")
	w.waitForOutput(w.host, "gitswarm status", "gitswarm approve")
	w.sh(1, "gitswarm source rm $(gitswarm source ls | grep -om1 'src-[0-9a-f]*') && gitswarm down -p dev", "has followed git")
}

// TestWorkflowGettingStarted runs the tutorial, with two exceptions: the nodes join with a token instead
// of SSH, and the cluster's own CA takes the place of Let's Encrypt.
func TestWorkflowGettingStarted(t *testing.T) {
	w := newWorkstation(t, 3)
	must(t, shared.InstallBuilder(t.Context()))
	repo, url, err := w.NewRepo("gitswarm")
	must(t, err)
	must(t, w.CopyShop(t.Context(), filepath.Join(repo.Work, "examples", "shop")))
	_, err = repo.Push("shop")
	must(t, err)
	w.sh(0, "git clone "+url+" gitswarm")
	block := func(title string, i int) string { return "set -e\n" + w.blocks[title][i] }

	output := w.sh(0, block("Run the application", 0), "http://127.0.0.1:8080", "https://shop.example.org")
	w.dir = filepath.Join(w.dir, "gitswarm", "examples", "shop")
	w.sh(0, block("Run the application", 1)+"gitswarm status", "Ordered")
	if !strings.HasSuffix(output, w.blocks["Deploy from git"][0]) {
		t.Error("up did not end with the tutorial's next command")
	}
	w.sh(0, "gitswarm down", "generated variables") // they keep the cluster
	w.sh(0, "gitswarm up && curl -fsS http://127.0.0.1:8080", "Orders: tea")
	w.sh(0, block("Deploy from git", 0)+"curl -fsS http://127.0.0.1:8080; gitswarm status", "Orders: tea", "main@")
	w.sh(1, "gitswarm up", "follows git")
	w.sh(1, "gitswarm down -v", "follows git")

	join := joinLine(w.sh(0, "gitswarm node join-token manager"))
	for _, h := range w.Hosts[1:] {
		must(t, h.StartDaemon(t.Context()))
		w.runLine(h, join, 0, "")
	}
	w.waitForOutput(w.host, "gitswarm status", "3/3 managers")
	w.sh(0, block("Add staging", 0)+"gitswarm cert root >root.pem")
	for _, h := range w.Hosts {
		for domain, want := range map[string]string{"shop.example.org": "Orders: tea", "staging.example.org": "Orders: none"} {
			w.waitForOutput(w.host, fmt.Sprintf("curl -sS --noproxy '*' --cacert root.pem --resolve %s:443:%s https://%[1]s", domain, h.Address), want)
		}
	}
	w.sh(0, `a=$(gitswarm var get shop DB_PASSWORD) && b=$(gitswarm var get shop-staging DB_PASSWORD) && [ "$a" != "$b" ] && `+
		`! gitswarm events | grep -F "$a" && gitswarm events && gitswarm var ls shop`, "get-variable name=DB_PASSWORD", "(generated)", "shop.example.org")
	w.backUpOffSite(block("Back up off-site", 0))
}

func (w *workstation) backUpOffSite(command string) {
	t := w.t
	privileges.Require(t, privileges.Programs("weed"))
	s3 := seaweed.StartForTest(t)
	address, stop, err := w.Forward(strings.TrimPrefix(s3.Endpoint, "http://"))
	must(t, err)
	defer stop()
	command = strings.NewReplacer("https://s3.example.org", "http://"+address, "s3://backups", "s3://"+seaweed.Bucket).Replace(command)
	w.sh(0, fmt.Sprintf("export AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s; %s", seaweed.AccessKey, seaweed.SecretKey, command))
	w.waitForOutput(w.host, "gitswarm backup ls shop/data", "offsite")
	if keys, err := s3.Keys(t.Context(), seaweed.Bucket, "shop/volumes/shop/data/"); err != nil || len(keys) == 0 {
		t.Errorf("the bucket has no backup of shop/data (error %v)", err)
	}
}
