package manager

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// hostileText draws a value for a name or a path in YAML.
func hostileText(t *rapid.T) string {
	return rapid.SampledFrom([]string{
		"x", "good", "Bad Name", "магазин", `"\0"`, `"\e[2J\n"`, "!!binary /w==", "caf\xe9", "'${UNSET}'", "..", "/", "''", "link", "loop",
		strings.Repeat("n", 64), strings.Repeat("я/", 3_000), strings.Repeat("n", 20_000),
	}).Draw(t, "text")
}

func hostileCompose(t *rapid.T) string {
	text := rapid.SampledFrom([]string{
		"name: TEXT", "    env_file: [{path: TEXT, required: false}]", "    env_file: TEXT", "    volumes: [{type: bind, source: TEXT, target: /a}]",
		"    volumes: ['.:/a:ro']", "    environment: {A: TEXT}", "    TEXT: 1", "  TEXT: {image: TEXT}", "include: [TEXT]",
		"x-gitswarm: {was: TEXT}", "x-gitswarm: {files: [TEXT]}", "configs: {a: {file: TEXT}}", "volumes: {TEXT: {}}", "\xff\x00{", "",
	}).Draw(t, "key")
	return web("1", strings.ReplaceAll(text, "TEXT", hostileText(t))+"\n")
}

func hostileEntry(t *rapid.T, dir string) string {
	key := rapid.SampledFrom([]string{"name: TEXT", "files: [TEXT]", "env_files: [TEXT]", "after: TEXT", "variables: {A: TEXT}", "profiles: [TEXT]", "typo: 1", ""}).Draw(t, "entry")
	value := strings.ToValidUTF8(hostileText(t), "") // otherwise the whole file is unreadable
	return fmt.Sprintf("    - path: %q\n      %s\n", dir, strings.ReplaceAll(key, "TEXT", value))
}

func TestNoStackKeepsAnotherFromItsCommit(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"good/compose.yaml": web("1", "")})
	s.healthy("good")
	dirs := []string{"a", "A", "good/../x/good", "магазин", "лавка", "___", "caf\xe9", "\xff", "a\nb", "tests/\xfe", strings.Repeat("n", 64)}
	commits := 0
	rapid.Check(t, func(t *rapid.T) {
		for _, dir := range dirs {
			must(s.T, os.RemoveAll(filepath.Join(s.repo, dir)))
		}
		commits++
		files := map[string]string{"good/compose.yaml": web("1", fmt.Sprintf("    hostname: h%d\n", commits))}
		listing := "environments:\n  production:\n    stacks:\n    - path: good\n"
		for _, dir := range rapid.SliceOfNDistinct(rapid.SampledFrom(dirs), 1, 4, rapid.ID).Draw(t, "directories") {
			files[dir+"/compose.yaml"], files[dir+"/\xff.env"] = hostileCompose(t), "A=\xff\n"
			listing += hostileEntry(t, dir)
			must(s.T, os.MkdirAll(filepath.Join(s.repo, dir), 0o700))
			must(s.T, os.Symlink("\xff.env", filepath.Join(s.repo, dir, "link")))
			must(s.T, os.Symlink("loop", filepath.Join(s.repo, dir, "loop")))
		}
		if files["gitswarm.yaml"] = "networks: [{name: edge}]\n"; rapid.Bool().Draw(t, "listed") {
			files["gitswarm.yaml"] += listing
		}
		before := s.record("good").Head
		s.push(files)
		s.synced()
		s.until("the commit is accepted", func(v *store.View) bool { // an attempt that a rollout overtakes is repeated
			source, _ := v.Source(s.source)
			return source.Status.Head != before.Revision || source.Status.Problem != ""
		})

		view := s.config.Store.View()
		source, _ := view.Source(s.source)
		good := s.record("good")
		admitted := good.Problem == nil || good.Problem.Kind == swarm.ProblemApproval // as for the removal of an earlier stack
		if source.Status.Problem != "" || !admitted || good.Head.Content == before.Content {
			t.Fatalf("the good stack did not get its commit; source: %q; stack: %+v", source.Status.Problem, good.Problem)
		}
		if slices.ContainsFunc(view.Stacks(), func(r swarm.StackRecord) bool { return r.Problem == nil && r.Accepted.Content == "" && !r.Removing }) {
			t.Fatal("a stack is neither accepted nor refused")
		}
	})
}
