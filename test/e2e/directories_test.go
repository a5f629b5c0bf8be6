package e2e

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const mountsOfDirectories = `services:
  web:
    image: REGISTRY/shell:1
    entrypoint: [sh, -c, 'trap "cat page >/reloaded" HUP; while :; do sleep 1 & wait; done']
    working_dir: /site
    stop_grace_period: 100ms
    volumes: ["./site:/site:ro", "./other:/site/conf/default", "cache:/site/cache", "./site:/copy"]
    x-gitswarm: {on_change: {signal: HUP}}
    ` + instant + `
volumes: {cache: {}}
`

func TestDirectoryIsMountedWholeAndReloadedInPlace(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": web("v1", 0)})
	must(t, w.PushBase(t.Context(), "shell:1"))
	shell := func(script string) string { return w.run(0, "exec", "shop/web", "--", "sh", "-c", script) }
	key, first, second := recipient(t, w.run(0, "secret", "recipient")), random(), random()
	site := filepath.Join(w.repo.Work, "shop", "site")
	must(t, w.repo.Write(map[string]string{"shop/site/run": "#!/bin/sh\necho ran\n"}))
	must(t, os.Chmod(filepath.Join(site, "run"), 0o755))
	must(t, os.Symlink("page", filepath.Join(site, "link")))
	w.wait(w.push(map[string]string{
		"shop/compose.yaml": mountsOfDirectories, "shop/other": "other\n", "shop/site/conf/default": "default\n",
		"shop/site/.htaccess": "deny\n", "shop/site/page": "one\n", "shop/site/old/file": "old\n", "shop/site/key.age": encryptAge(t, key, first),
	}), 0)
	sees := func(script, want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(shell(script)), " "); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", script, got, want)
		}
	}
	sees("cat .htaccess link conf/default key.age; echo; readlink link; ./run", "deny one other "+first+" page ran")
	sees("stat -c %a . page run; touch new 2>/dev/null || echo read-only; echo kept >cache/file", "755 644 755 read-only")
	sees("cd /copy && echo mine >own && chmod 600 page && mv old moved && mv moved old && echo more >>/site/conf/default; cat /site/own", "mine")
	tasks := w.healthy("shop/web")

	w.wait(w.push(map[string]string{
		"shop/site/page": "two\n", "shop/site/old": "", "shop/site/new/file": "new\n", "shop/site/conf/default": "hidden\n",
		"shop/site/key.age": encryptAge(t, key, second),
	}), 0)
	if kept(tasks, w.healthy("shop/web")) != 1 {
		t.Fatal("the container was replaced")
	}
	w.until("the process reads the new page in its working directory", func() bool {
		return strings.Contains(shell("cat /reloaded; true"), "two")
	})
	sees("ls", "cache conf key.age link new own page run")
	sees("cat new/file cache/file conf/default /copy/own /copy/conf/default key.age", "new kept other more mine hidden "+second)

	must(t, filepath.WalkDir(filepath.Join(w.Dir, "data"), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() && !strings.Contains(path, "/data/bin/") {
			if data, _ := os.ReadFile(path); strings.Contains(string(data), first) || strings.Contains(string(data), second) {
				t.Errorf("%s has a decrypted file", path)
			}
		}
		return nil // files come and go while the daemon runs
	}))

	w.run(0, "restart", "shop/web", "--wait")
	sees("cat page own conf/default", "two mine other more")

	// A volume takes over the files of a written directory.
	sees("echo upload >/copy/new/upload", "")
	withVolumes := strings.Replace(mountsOfDirectories, `"./site:/copy"`, `"./site:/copy", "new:/copy/new", "conf:/copy/conf"`, 1)
	w.wait(w.push(map[string]string{"shop/compose.yaml": strings.Replace(withVolumes, "{cache: {}}", "{cache: {}, new: {}, conf: {}}", 1)}), 0)
	sees("cat /copy/new/*; ls /copy/conf", "new upload default")

	// A mount stays at its path when a link on that path changes.
	for _, target := range []string{"conf", "new"} {
		must(t, os.RemoveAll(filepath.Join(site, "current")))
		must(t, os.Symlink(target, filepath.Join(site, "current")))
		w.wait(w.push(map[string]string{"shop/compose.yaml": strings.Replace(
			strings.Replace(withVolumes, "{cache: {}}", "{cache: {}, new: {}, conf: {}}", 1), `"./site:/copy"`, `"./site:/copy", "cache:/site/current/cache"`, 1),
		}), 0)
		sees("cat /site/current/cache/file", "kept")
	}
}

func TestPlanAndApplyWorkWithAMountThatIsTooLargeToUpload(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": web("v1", 0)})
	must(t, w.PushBase(t.Context(), "shell:1"))
	w.wait(w.push(map[string]string{
		"shop/compose.yaml": "services: {web: {image: REGISTRY/shell:1, stop_grace_period: 100ms, " +
			"deploy: {update_config: {monitor: 100ms}}, volumes: ['./site:/site:ro']}}",
		"shop/site/videos/intro": strings.Repeat("x", 65<<20), "shop/site/pages/home": "one\n", "shop/site/styles/old": "old\n",
	}), 0)
	if plan := w.run(0, "plan", w.repo.Work); strings.Contains(plan, "/site") {
		t.Errorf("the plan of the deployed files has a change:\n%s", plan)
	}
	must(t, w.repo.Write(map[string]string{"shop/site/pages/home": "two\n", "shop/site/styles/new": "new\n"}))
	if plan := w.run(0, "plan", w.repo.Work); !strings.Contains(plan, "/site") {
		t.Errorf("the plan lacks the change:\n%s", plan)
	}
	w.run(0, "apply", filepath.Join(w.repo.Work, "shop"), "--reason", "hotfix", "--wait")
	got := w.run(0, "exec", "shop/web", "--", "sh", "-c", "cd /site; cat pages/home styles/*; stat -c %s videos/intro")
	if strings.Join(strings.Fields(got), " ") != "two new old 68157440" {
		t.Errorf("the container sees %q", got)
	}
}
