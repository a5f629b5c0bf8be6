package filecopy

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// enter changes to a new directory with sources in src and destinations in dst.
func enter(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"src/file": "F", "src/dir/sub/a": "A", "dst/old": "O", "dst/has/file/x": "X"} {
		must(t, os.MkdirAll(filepath.Dir(name), 0o755))
		must(t, os.WriteFile(name, []byte(text), 0o644))
	}
	for name, target := range map[string]string{"src/link": "file", "src/dirlink": "dir", "src/loop": "loop", "dst/to-old": "old", "dst/to-has": "has"} {
		must(t, os.Symlink(target, name))
	}
}

func content(name string) string {
	if target, err := os.Readlink(name); err == nil {
		return "->" + target
	}
	data, _ := os.ReadFile(name)
	return string(data)
}

func copyPath(source, dest string, follow bool, warnings io.Writer) error {
	var archive bytes.Buffer
	if err := Local.Pack(&archive, warnings, source, follow); err != nil {
		return err
	}
	return Local.Unpack(&archive, dest, Name(source), false)
}

func TestPathsFollowTheRulesOfDockerCp(t *testing.T) {
	for _, c := range []struct{ source, dest, file, want string }{
		{"file", "new", "new", "F"},
		{"file", "old", "old", "F"},
		{"file", ".", "file", "F"},
		{"file", "to-old", "old", "F"},
		{"dir", "new", "new/sub/a", "A"},
		{"dir/", "new/", "new/sub/a", "A"},
		{"dir/.", "new", "new/sub/a", "A"},
		{"dir", "has", "has/dir/sub/a", "A"},
		{"dir/", "to-has", "has/dir/sub/a", "A"},
		{"dir/.", "has", "has/sub/a", "A"},
		{"link", "new", "new", "->file"},
		{"-L link", "has", "has/link", "F"},
		{"-L .", "new", "new/link", "->file"},
		{"dirlink/", "has", "has/dirlink/sub/a", "A"},

		{"file", "new/", "", "no such file"},
		{"file", "new/deeper", "", "no such file"},
		{"file", "old/", "", "not a directory"},
		{"file/", "new", "", "not a directory"},
		{"file", "has", "", "cannot replace a directory"},
		{"dir", "old", "", "cannot replace a file"},
		{"missing", "new", "", "no such file"},
		{"-L loop", "new", "", "too many levels"},
	} {
		enter(t)
		source, follow := strings.CutPrefix(c.source, "-L ")
		err := copyPath("src/"+source, "dst/"+c.dest, follow, io.Discard)
		if c.file == "" && (err == nil || !strings.Contains(err.Error(), c.want)) || c.file != "" && (err != nil || content("dst/"+c.file) != c.want) {
			t.Errorf("%+v: got %q, %v", c, content("dst/"+c.file), err)
		}
	}
}

func TestModesAndTimesAreKeptButNotSetuidOrPipes(t *testing.T) {
	enter(t)
	then, names := time.Unix(1e9, 0), []string{"/sub/a", "/sub", ""}
	must(t, syscall.Mkfifo("src/dir/pipe", 0o600))
	for _, name := range names {
		must(t, os.Chmod("src/dir"+name, 0o751|fs.ModeSetuid))
		must(t, os.Chtimes("src/dir"+name, then, then))
	}
	var warnings strings.Builder
	must(t, copyPath("src/dir", "dst/new", false, &warnings))
	for _, name := range names {
		info, err := os.Stat("dst/new" + name)
		must(t, err)
		if info.Mode()&^fs.ModeDir != 0o751 || !info.ModTime().Equal(then) {
			t.Errorf("new%s: %s, %s", name, info.Mode(), info.ModTime())
		}
	}
	if !strings.Contains(warnings.String(), "src/dir/pipe") {
		t.Errorf("warnings: %q", &warnings)
	}
}

func TestArchivesCannotWriteOutsideTheCopy(t *testing.T) {
	dir := tar.Header{Name: "d/", Typeflag: tar.TypeDir, Mode: 0o755}
	link := func(name, target string) tar.Header {
		return tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: target}
	}
	for name, entries := range map[string][]tar.Header{
		"another name":   {{Name: "old"}},
		"a sibling":      {dir, {Name: "old"}},
		"dot-dot":        {dir, {Name: "d/../old"}},
		"through a link": {dir, link("d/up", ".."), {Name: "d/up/old"}},
		"onto a link":    {dir, link("d/l", "../old"), {Name: "d/l"}},
		"top is a link":  {link("d", "."), {Name: "d/old"}},
		"a hard link":    {dir, {Name: "d/l", Typeflag: tar.TypeLink, Linkname: "old"}, {Name: "d/l"}},
	} {
		for _, dest := range []string{"dst", "dst/new"} {
			enter(t)
			var archive bytes.Buffer
			w := tar.NewWriter(&archive)
			for _, h := range entries {
				must(t, w.WriteHeader(&h))
			}
			must(t, w.Close())
			if err := Local.Unpack(&archive, dest, "d", false); content("dst/old") != "O" {
				t.Errorf("%s into %s overwrote a file: %v", name, dest, err)
			}
		}
	}
}

func TestInterruptedCopyKeepsTheOldFile(t *testing.T) {
	enter(t)
	var archive bytes.Buffer
	must(t, Local.Pack(&archive, io.Discard, "src/file", false))
	err := Local.Unpack(io.LimitReader(&archive, 512), "dst/old", "file", false)
	if left, _ := filepath.Glob("dst/.*"); err == nil || content("dst/old") != "O" || len(left) > 0 {
		t.Errorf("got %v, content %q, temporary files %v", err, content("dst/old"), left)
	}
}

func TestInputThatIsNotATarArchiveIsRefused(t *testing.T) {
	enter(t)
	for _, input := range []string{"", "\x1f\x8b", strings.Repeat("text", 1000)} {
		if err := Local.Unpack(strings.NewReader(input), "dst", "", false); !errors.Is(err, errNotTar) {
			t.Errorf("%d bytes: got %v, want %v", len(input), err, errNotTar)
		}
	}
}
