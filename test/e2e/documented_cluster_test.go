package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// newDocRunner sets up the cluster that the documentation's examples assume.
func newDocRunner(t *testing.T) *docRunner {
	t.Helper()
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() {
		c.t = t
		if t.Failed() {
			c.explain()
		}
		must(t, c.close())
	})
	must(t, shared.InstallBuilder(t.Context()))
	var err error
	c.Cluster, err = shared.NewCluster(5)
	must(t, err)
	first := c.Hosts[0]
	r := &docRunner{cluster: c, spare: c.Hosts[4], seen: make(map[string]bool), counts: make(map[string]int)}
	for _, h := range c.Hosts {
		must(t, h.StartDaemon(t.Context(), "--api-listen", "0.0.0.0:2380"))
	}
	run := lab.Typed(t.Context())
	_, err = run(first, "init", "--advertise", first.Address)
	must(t, err)
	for _, h := range c.Hosts[1:4] {
		must(t, h.Join("worker", first, run))
	}
	must(t, c.SetDNSName("shop.example.org managers.example.com m1.example.com", first))
	must(t, c.PushStandIn(t.Context(), "shop:1", lab.StandIn{
		Ports: []string{"8080/tcp"}, Programs: []string{"/manage.py", "/reindex"},
		Once: [][]string{nil, {"migrate"}, {"shell"}, {"reindex"}, {"once"}},
	}))
	r.writeWorkDir()
	r.deployStacks()
	return r
}

// Compose files of the stacks named in the documentation. A blog task fails until /good contains a
// file named after its version.
const (
	shopFile = `services:
  web:
    image: &image REGISTRY/shop:1
    entrypoint: &start [env]
    command: [sh, -c, "echo serving && exec standin serve"]
    stop_grace_period: 1s
    expose: ["8080"]
    secrets: [tls, tls_certificate, tls_key]
    x-gitswarm: {http: shop.example.org}
    deploy: &at_once {replicas: 2, update_config: {monitor: 0s, parallelism: 0}}
  db:
    image: *image
    entrypoint: *start
    command: &serve [standin, serve]
    stop_grace_period: 1s
    volumes: ["data:/data"]
    x-gitswarm: {backup: {command: cat /data/rows, restore: [sh, -c, "cat > /data/rows"]}}
    deploy: {update_config: {monitor: 0s}, placement: {constraints: [node.role == worker]}}
  worker: {image: *image, entrypoint: *start, command: *serve, stop_grace_period: 1s, environment: {VERSION: NUMBER}, deploy: {update_config: {monitor: 0s}}}
  migrate: {image: *image, entrypoint: *start, command: [standin, once], deploy: {mode: replicated-job, update_config: {monitor: 0s}}}
  tidy: {image: *image, entrypoint: *start, command: [standin, once], x-gitswarm: {schedule: "15 3 * * *"}}
volumes: {data: }
secrets: {tls: {file: ../both.pem}, tls_certificate: {file: ../shop.pem}, tls_key: {file: ../shop.key}}
`
	blogFile = `services:
  web:
    image: REGISTRY/shop:1
    entrypoint: [env]
    command: [sh, -c, "test -e /good/VERSION && exec standin serve"]
    stop_grace_period: 1s
    volumes: ["GOOD:/good:ro"]
    deploy: {update_config: {monitor: 1s}, restart_policy: {delay: 0s}}
`
	playerFile = `services:
  player:
    image: REGISTRY/shop:1
    entrypoint: [env]
    command: [standin, serve]
    stop_grace_period: 1s
    volumes: ["music:/music"]
    x-gitswarm: {backup: {command: hostname}}
    deploy: {update_config: {monitor: 0s}}
volumes: {music: {external: true}}
`
	projectFile = `name: shop
services:
  web: {build: ., entrypoint: [env], command: [standin, serve], stop_grace_period: 1s, deploy: {update_config: {monitor: 0s}}}
  db: &small {image: "REGISTRY/shop:1", entrypoint: [env], command: [standin, serve], stop_grace_period: 1s, deploy: {update_config: {monitor: 0s}}}
  cache: *small
  worker: *small
`
	smallFile = "services: {NAME: {image: \"REGISTRY/shop:1\", entrypoint: [env], command: [standin, serve], stop_grace_period: 1s, deploy: {update_config: {monitor: 0s}}}}\n"
)

// commandsFile defines shell stubs for programs that lab hosts lack, and the helpers that
// commandSetups uses. The sops and age stubs only check the recipient; other tests cover real
// encrypted files.
const commandsFile = `export GIT_AUTHOR_NAME=me GIT_AUTHOR_EMAIL=me@example.org GIT_COMMITTER_NAME=me GIT_COMMITTER_EMAIL=me@example.org
export MY_KEY=age1lggyhqrw2nlhcxprm67z43rta597azn8gknawjehu9d9dl0jq3yqqvfafg
for_cluster() { [[ " $* " =~ \ age1[0-9a-z]{58}[,\ ] ]] || { echo "no key of the cluster: $*" >&2; return 1; }; }
sops() { case $1 in encrypt) [ $# = 3 ] || for_cluster "$@";; decrypt | edit | updatekeys) ;; *) return 1;; esac; }
age() { for_cluster "$@"; }
ssh() { case "$2 $3" in "reboot " | "gitswarm join") ;; *) echo "ssh: $*" >&2; return 1;; esac; }
sudo() { "$@"; }
command -v jq > /dev/null || jq() { cat; }
soon() { until "$@"; do sleep 0.1; done; }
other() { gitswarm source ls | grep ^src- | grep -v /shop.git | cut -d' ' -f1; }
forget() { for id in $(gitswarm node ls | grep " n5 " | cut -d' ' -f1); do gitswarm node rm --force $id; done; }
put() { # has the volume on one machine alone, whatever was before
	until [ "$(gitswarm volume ls | grep -c '^shop/data .*db[.]1')" = 1 ]; do sleep 0.1; done # a task that leaves is listed, too
	gitswarm volume ls | grep -q "^shop/data *$1 .*db[.]1" || { gitswarm volume rm shop/data --node $1; gitswarm volume move shop/data $1; }
	gitswarm volume rm shop/data --node $2
	gitswarm volume ls
}
propose() { # a change of shop alone, as a pull request that builds worker
	git checkout -q --detach && sed -i 's/worker: {image: .image/worker: {build: ./' shop/compose.yaml &&
		cp ../project/Dockerfile shop && git add shop && git commit -qam 'shop: propose' && git push -qf origin HEAD:refs/pull/42/head
	git checkout -q main
}
hold() { # pushes a change outside the deployment window
	echo "    windows: [{days: $(LC_ALL=C date -d '3 days' +%A)}]" >> gitswarm.yaml && sed -i s/1s/2s/ shop/compose.yaml
	git commit -qam 'shop: hold' && git push -q origin HEAD:main
	gitswarm status shop --wait --revision $(git rev-parse HEAD); [ $? = 6 ]
}
fails() { sed -i s,good/1,good/2, blog/compose.yaml && git commit -qam 'blog: fail' && git push -q; ! gitswarm status blog --wait --revision $(git rev-parse HEAD) && touch good/2; }
`

// writeWorkDir writes the files that documented commands refer to into the work tree of the stacks,
// where the commands run. Git ignores these files.
func (r *docRunner) writeWorkDir() {
	r.t.Helper()
	var urls []string
	for _, repo := range []struct {
		name  string
		files map[string]string
	}{
		{"shop", map[string]string{".gitignore": "/*\n!/shop\n!/blog\n!/player\n!/both.pem\n!/shop.pem\n!/shop.key\n!/.gitignore\n!/gitswarm.yaml\n", "gitswarm.yaml": "previews: {host: \"{name}.{host}\"}\n"}},
		{"more", map[string]string{"wiki/compose.yaml": strings.Replace(smallFile, "NAME", "wiki", 1)}},
		{"stacks", map[string]string{
			"production/intranet/compose.yaml": strings.Replace(smallFile, "NAME", "web", 1),
		}},
		{"environments", map[string]string{
			"web/compose.yaml": strings.Replace(smallFile, "NAME", "web", 1),
			"gitswarm.yaml":    "environments:\n  production: {stacks: [{path: web, name: site}]}\n  staging: {stacks: [{path: web, name: site-staging}]}\n",
		}},
		{"windows", map[string]string{
			"shop/compose.yaml": strings.Replace(smallFile, "NAME", "web", 1),
			"gitswarm.yaml":     "environments:\n  production:\n    stacks: [{path: shop}]\n",
		}},
		{"project", map[string]string{
			"compose.yaml": projectFile, "compose.dev.yaml": "services: {web: {environment: {LOG_LEVEL: debug}}}\n",
			"Dockerfile": "FROM REGISTRY/shop:1\nCOPY Dockerfile /\n",
		}},
	} {
		created, url, err := r.NewRepo(repo.name)
		must(r.t, err)
		for path, text := range repo.files {
			repo.files[path] = strings.ReplaceAll(text, "REGISTRY", r.Registry)
		}
		must(r.t, created.Write(repo.files))
		_, err = created.Push("begin")
		must(r.t, err)
		urls = append(urls, url)
		if r.repo == nil {
			r.repo = created
		}
	}
	r.dir = r.repo.Work
	must(r.t, r.repo.Write(map[string]string{
		"commands": commandsFile, "token": "a token\n", "new-token": "a token\n", "key": "a key of thirty-two characters!!\n",
		"password.txt": "a password\n", "nginx.conf": "events {}\n", "dump.sql": "SELECT 1;\n", "app.env": "A=b\n", "secrets.yaml": "a: b\n",
		"options": "username=ann,password=a word\n", "registry/v2/index.html": "{}\n", "key.json": "{\n  \"type\": \"service_account\"\n}\n",
		"cluster-rules.yaml": "use: {read-only: audit}\n", ".gitswarm/policies/team.yaml": "use: {read-only: audit}\n",
		"url": "http://" + r.spare.Address + ":5000/cgi-bin/news\n", "password": "a password\n", "headers": "Title: news\n", "text": "{\"text\": \"{{text}}\"}\n",
		"registry/cgi-bin/news": "#!/bin/sh\nprintf 'Content-Type: text/plain\\n\\nthanks\\n'\n",
	}))
	must(r.t, os.Chmod(filepath.Join(r.dir, "registry/cgi-bin/news"), 0o755))
	caFile := filepath.Join(filepath.Dir(r.Hosts[0].Dir), "registry.pem")
	shell(r.t, r.dir, "openssl", "x509", "-in", caFile, "-out", "company.pem")
	shell(r.t, r.dir, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "30",
		"-subj", "/CN=shop.example.org", "-addext", "subjectAltName=DNS:shop.example.org", "-keyout", "shop.key", "-out", "shop.pem")
	shell(r.t, r.dir, "sh", "-c", "cat shop.pem shop.key > both.pem && cp shop.pem root.pem && ssh-keygen -q -t ed25519 -N '' -f signer && echo \"ana@example.org $(cat signer.pub)\" > signers")
	_, err := r.spare.Spawn("registry", nil, "busybox", "httpd", "-f", "-p", "5000", "-h", filepath.Join(r.dir, "registry"))
	must(r.t, err)

	r.substitutions = map[string]string{
		"w1": r.Hosts[1].Name, "w2": r.Hosts[2].Name, "w3": r.Hosts[3].Name, "10.0.0.1": r.Hosts[0].Address,
		"--advertise 10.0.0.1": "--advertise " + r.spare.Address, "10.0.0.7": r.spare.Address,
		"W1_ADDRESS": r.Hosts[1].Address, "10.0.0.5:5000": r.spare.Address + ":5000",
		"https://example.com/team/more.git": urls[1], "https://example.com/team/stacks.git": urls[2],
		"https://git.example.org/team/stacks.git":                          urls[2],
		"https://git.example.org/team/stacks.git --environment production": urls[3] + " --environment production",
		"https://example.com/team/windows.git":                             urls[4],
		"/srv/git/stacks.git":                                              urls[3],
		"https://ca.example.org/acme/directory":                            "https://" + lab.Outside + ":14000/dir",
		"ghcr.io":                                                          r.Registry, "login docker.io": "login " + r.Registry, "registry.example.org:5000": r.Registry,
		"mirror.example.org": r.Registry, "europe-docker.pkg.dev": r.Registry,
		"mail.example.org": r.spare.Address, "https://ntfy.example.org/swarm": "http://" + r.spare.Address + ":5000/cgi-bin/news",
		"STACK": "shop", "STACK/SERVICE": "shop/worker", "STACK/VOLUME": "shop/data", "NODE": r.Hosts[2].Name, "NAME": "example", "FILE": "app.env", "PATH…": ".", "COMMAND": "status",
		"shop/db-data":             "shop/data",
		"validate . --env staging": "validate ../environments --env staging",
	}
	r.substitutions["/usr/local/bin/gitswarm.new --digest sha256:…"] = r.Bin + " --digest sha256:$(sha256sum " + r.Bin + " | cut -d' ' -f1)"
}

// deployStacks adds the repository as a source and deploys two revisions of it.
func (r *docRunner) deployStacks() {
	r.t.Helper()
	manager := r.Hosts[0]
	r.on(manager, 0, "volume", "create", "music")
	good := r.t.TempDir()
	must(r.t, os.WriteFile(filepath.Join(good, "1"), nil, 0o644))
	must(r.t, os.Symlink(good, filepath.Join(r.dir, "good")))
	files := map[string]string{"blog/compose.yaml": strings.NewReplacer("GOOD", good, "VERSION", "1").Replace(blogFile), "player/compose.yaml": playerFile}
	var commits []string
	for _, number := range []string{"1", "2"} {
		files["shop/compose.yaml"] = strings.Replace(shopFile, "NUMBER", number, 1)
		for path, text := range files {
			files[path] = strings.ReplaceAll(text, "REGISTRY", r.Registry)
		}
		must(r.t, r.repo.Write(files))
		commit, err := r.repo.Push("shop: version " + number)
		must(r.t, err)
		if commits = append(commits, commit); len(commits) == 1 {
			r.on(manager, 0, "source", "add", "--repo", strings.Replace(r.substitutions["https://example.com/team/more.git"], "more", "shop", 1), "--yes")
		}
		r.on(manager, 0, "status", "--wait", "--revision", commit, "--timeout", "90s")
	}
	r.on(manager, 0, "exec", "shop/db", "--", "sh", "-c", "echo rows > /data/rows")
	source := strings.Fields(strings.Split(r.on(manager, 0, "source", "ls"), "\n")[1])[0]
	for example, actual := range map[string]string{"SOURCE": source, "src-5c1d2e3f": source, "REVISION": commits[0], "--revision COMMIT": "--revision " + commits[1], "b81e004": commits[0], "3f2c91a": commits[1], "77aa102": commits[0]} {
		r.substitutions[example] = actual
	}
	shell(r.t, r.dir, "git", "push", "-q", "-u", "origin", "main")
	shell(r.t, r.dir, "git", "push", "-q", "origin", "HEAD:release", "HEAD:my/branch", "HEAD:feature/resize", "HEAD:refs/pull/42/merge")

	proposed := "$(git ls-remote origin refs/pull/42/head | cut -f1)"
	for example, actual := range map[string]string{
		"3f2c91ab04d7c1d4be5c8f1e0b7a9d2f6e4c3b21": proposed, "--ref $COMMIT": "--ref " + proposed, "pr-$NUMBER": "pr-42", "pr-NUMBER": "pr-42", "--ref COMMIT": "--ref " + proposed,
		"plan BRANCH": "plan feature/resize", "ghcr.io/team/web:pr-42": r.Registry + "/shop:1", "ghcr.io/team/web:$COMMIT": r.Registry + "/shop:1", "pr-42-shop/JOB": "pr-42-shop/tidy",
	} {
		r.substitutions[example] = actual
	}
}
