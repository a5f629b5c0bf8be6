package release

import (
	"bytes"
	"fmt"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
)

// setUp creates the repository $ORIGIN and the clone $ROOT/other, and changes to the directory $ROOT.
func setUp(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	for name, value := range map[string]string{
		"ROOT": root, "ORIGIN": filepath.Join(root, "team/stacks.git"), "GIT_CONFIG_GLOBAL": filepath.Join(root, "config"),
		"GIT_CONFIG_NOSYSTEM": "1", "GIT_CEILING_DIRECTORIES": filepath.Dir(root), tokenVariable: "",
	} {
		t.Setenv(name, value)
	}
	sh(t, `git config --global user.useConfigOnly true
		git init -q --bare -b main $ORIGIN
		git -C $ORIGIN config uploadpack.allowFilter true; git -C $ORIGIN config http.receivepack true
		git init -q -b main other; cd other; git remote add origin $ORIGIN
		git config user.name Ana; git config user.email ana@example.org
		git commit -qm first --allow-empty
		mkdir shop blog; printf 'services:\r\n' >shop/compose.yaml
		for s in a b c d web; do printf "  $s: {image: 'app:1'} # note\r\n"; done >>shop/compose.yaml
		echo 'services: {web: &a {image: blog:1}, job: *a}' >blog/compose.yaml
		chmod +x shop/compose.yaml; git add .; git commit -qm stacks; git push -qu origin main`)
}

func sh(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func wantOutput(t *testing.T, script, want string) {
	t.Helper()
	if got := sh(t, script); got != want {
		t.Errorf("%s = %q, want %q", script, got, want)
	}
}

// wantRelease runs the command and checks its output, or its error if want starts with "error: ".
func wantRelease(t *testing.T, args, want string) {
	t.Helper()
	var out bytes.Buffer
	cmd := Command(&cli.App{Stdout: &out, Stderr: &out, Host: os.ExpandEnv("unix://$ROOT/none")})
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetArgs(strings.Fields(os.ExpandEnv(args)))
	err := cmd.ExecuteContext(t.Context())
	want, fails := strings.CutPrefix(want, "error: ")
	if got := fmt.Sprint(out.String(), err); fails != (err != nil) || !strings.Contains(got, want) {
		t.Errorf("release %s: %s\nwant %q", args, got, want)
	}
}

func TestEveryKindOfCheckoutReleasesOnceAndKeepsLocalWork(t *testing.T) {
	for name, checkout := range map[string]string{
		"shallow":  "git clone -q --depth 1 file://$ORIGIN ci; git -C ci checkout -q --detach",
		"partial":  "git clone -q --filter=blob:none --sparse file://$ORIGIN ci",
		"worktree": "git clone -q --shared $ORIGIN base; git -C base worktree add -q --detach ../ci",
		"dirty": `git clone -q -c core.autocrlf=input -c push.followTags=true -c user.name=B -c user.email=b@example.org $ORIGIN ci; cd ci
			git tag -am private private; touch local staged; git add local; git commit -qm local; git add staged; echo broken >shop/compose.yaml`,
	} {
		t.Run(name, func(t *testing.T) {
			setUp(t)
			sh(t, checkout)
			sh(t, "mkdir ci/sub; cd other; touch later; git add .; git commit -qm later; git push -q")
			t.Chdir("ci/sub")
			const state = "git status -s; git diff HEAD; git rev-parse HEAD; git for-each-ref refs/heads refs/gitswarm"
			before := sh(t, state)
			wantRelease(t, "shop/web=app:2", "shop/web: app:1 → app:2 (shop/compose.yaml:6)\npushed")
			wantRelease(t, "shop/web=app:2", "nothing to commit")
			wantOutput(t, state, before)
			wantOutput(t, "cd $ORIGIN; git tag; git log -2 --format=%s; git diff --numstat --summary main~ main",
				"Release shop/web as app:2\nlater\n1\t1\tshop/compose.yaml")
		})
	}
}

func TestALostRaceIsRetriedOnTheNewFiles(t *testing.T) {
	setUp(t)
	sh(t, `git clone -q $ORIGIN ci; mkdir -p ci/.git/hooks
		printf '#!/bin/sh\nenv -u GIT_DIR git -C $ROOT/other push -q || true' >ci/.git/hooks/pre-push; chmod +x ci/.git/hooks/pre-push
		cd other; echo 'services: {web: {image: app:$TAG}}' >shop/compose.yaml
		echo 'environments: {production: {stacks: [{path: shop, variables: {TAG: "1"}}]}}' >gitswarm.yaml; git add .; git commit -qm move`)
	t.Chdir("ci")
	wantRelease(t, "shop/web=app:2", "trying again")
	wantOutput(t, "git -C $ORIGIN show main:gitswarm.yaml | grep -o 'TAG: ...'", `TAG: "2"`)
}

func TestSimultaneousReleasesAllArrive(t *testing.T) {
	setUp(t)
	var jobs sync.WaitGroup
	for _, service := range []string{"a", "b", "c", "d"} {
		jobs.Go(func() { wantRelease(t, "--repo $ORIGIN shop/"+service+"=app:2", "pushed") })
	}
	jobs.Wait()
	wantOutput(t, "git -C $ORIGIN show main:shop/compose.yaml | grep -c app:2", "4")
}

func TestCommitsAreSignedWithTheUsersKey(t *testing.T) {
	privileges.Require(t, privileges.Programs("ssh-keygen"))
	setUp(t)
	t.Chdir("other")
	sh(t, "git config gpg.format ssh; git config user.signingKey $ROOT/key; git config commit.gpgSign yes")
	wantRelease(t, "shop/web=app:2", "error: git commit-tree")
	sh(t, `ssh-keygen -q -t ed25519 -N '' -f ../key; echo "ana@example.org $(cat ../key.pub)" >../signers`)
	wantRelease(t, "shop/web=app:2 blog/web=blog:2 --allow-shared -m Ship", "also blog/job")
	wantOutput(t, "git -C $ORIGIN -c gpg.ssh.allowedSignersFile=$ROOT/signers show --name-only --format='%G? %an %s'",
		"G Ana Ship\n\nblog/compose.yaml\nshop/compose.yaml")
}

func TestRefusedReleasesPushNothing(t *testing.T) {
	setUp(t)
	wantRelease(t, "shop/web=app:2", "error: --repo URL")
	t.Chdir("other")
	for args, want := range map[string]string{
		"shop=app:2":                     "error: use STACK/SERVICE=IMAGE",
		"shop/web=app:":                  "error: invalid image reference",
		"shop/web=app:2 shop/web=app:3":  "error: two images",
		"shop/web=app:2 shop/zzz=app:2":  "error: service not found",
		"blog/web=blog:2":                "error: blog/job: blog:1 → blog:2",
		"shop/web=app:2 --dry-run":       "dry run",
		"shop/web=app:2 --wait":          "error: --wait needs the cluster",
		"shop/web=app:2 --branch absent": "error: refs/heads/absent",
		"shop/web=app:2 --pull-request":  "error: not hosted on a forge",
	} {
		wantRelease(t, args, want)
	}
	sh(t, `git checkout -qb staging; cd $ORIGIN; mkdir -p hooks; printf '#!/bin/sh\necho locked; exit 1' >hooks/update; chmod +x hooks/update`)
	wantRelease(t, "shop/web=app:2", "error: choose one with --branch")
	wantRelease(t, "shop/web=app:2 --branch main", "error: locked")
	wantOutput(t, "git -C $ORIGIN rev-list --all --count", "2")
}

func TestOnePullRequestIsUpdatedAndKeepsReviewersCommits(t *testing.T) {
	setUp(t)
	forge := &forgetest.Forge{T: t, Kind: "gitlab", Else: &cgi.Handler{
		Path: sh(t, "git --exec-path") + "/git-http-backend", Env: []string{"GIT_HTTP_EXPORT_ALL=1", os.ExpandEnv("GIT_PROJECT_ROOT=$ROOT")},
	}}
	server := httptest.NewServer(forge)
	defer server.Close()
	args := "--pull-request --forge gitlab --repo " + server.URL + "/team/stacks.git shop/web=app:"
	wantRelease(t, args+"2", "error: set "+tokenVariable)
	t.Setenv(tokenVariable, forgetest.Token)
	forge.Lose(1)
	wantRelease(t, args+"2", "pull request 1")
	wantRelease(t, args+"2", "nothing to commit")
	branch := forge.Pulls()[0].Branch
	sh(t, "cd other; git fetch -q; git checkout -q "+branch+"; git commit -qm review --allow-empty; git push -q")
	wantRelease(t, args+"3", "pull request 1")

	pull := forge.Pulls()[0]
	if pull.Title != "Release shop/web as app:3" || !strings.Contains(pull.Body, "app:1 → app:3") {
		t.Errorf("the pull request is %+v", pull)
	}
	pull.Closed = true
	forge.Open(pull)
	wantRelease(t, args+"4", "pull request 2")
	wantOutput(t, "git -C $ORIGIN log --format=%s main.."+branch, "Release shop/web as app:3\nreview\nRelease shop/web as app:2")
	wantOutput(t, "git -C $ORIGIN log --format=%s main.."+forge.Pulls()[0].Branch, "Release shop/web as app:4")
}

func TestAReleaseReadsASubmoduleButDoesNotEditIt(t *testing.T) {
	setUp(t)
	sh(t, `git init -q lib; cd lib; echo 'services: {db: {image: db:1}}' >compose.yaml
		git add .; git -c user.name=Ana -c user.email=ana@example.org commit -qm db
		cd ../other; git -c protocol.file.allow=always submodule -q add $ROOT/lib shop/lib
		printf 'include: [lib/compose.yaml]\nservices: {web: {image: app:1}}\n' >shop/compose.yaml
		git commit -qam submodule; git push -q`)
	wantRelease(t, "--repo $ORIGIN shop/web=app:2", "error: git submodule update --init")
	t.Chdir("other")
	wantRelease(t, "shop/web=app:2", "pushed")
	wantOutput(t, "git -C $ORIGIN rev-parse main:shop/lib", sh(t, "git -C ../lib rev-parse HEAD"))
	wantRelease(t, "shop/db=db:2", "error: is in the submodule")
}

func TestAnOlderReleaseDoesNotReplaceANewerOne(t *testing.T) {
	setUp(t)
	t.Chdir("other")
	wantRelease(t, "shop/web=app:1.10", "pushed")
	wantRelease(t, "shop/web=app:1.9", "error: has the newer image app:1.10")
	wantRelease(t, "shop/web=app:1.9 --downgrade", "pushed")

	older, newer := sh(t, "git rev-parse HEAD~"), sh(t, "git rev-parse HEAD")
	wantRelease(t, "shop/web=app:sha-"+older, "pushed")
	wantRelease(t, "shop/web=app:sha-"+newer, "pushed")
	wantRelease(t, "shop/web=app:sha-"+older, "error: has the newer image")
}

func TestWithoutTheClusterOnlyAnEditThatNoVariableCanOverrideIsPushed(t *testing.T) {
	setUp(t)
	t.Chdir("other")
	sh(t, `echo 'services: {a: {image: "app:${A:-1}"}, b: {image: app:$B}, c: {image: "${REGISTRY:-r.test}/app:1"}}' >shop/compose.yaml
		echo B=1 >shop/.env; git add .; git commit -qm variables; git push -q`)
	wantRelease(t, "shop/a=app:2", "error: if the cluster stores A")
	wantRelease(t, "shop/b=app:2", "error: if the cluster stores B")
	wantRelease(t, "shop/c=r.test/app:2", "pushed")
}
