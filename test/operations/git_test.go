package operations

import (
	"bytes"
	"compress/zlib"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// bareRepo is the directory of a git repository. It writes objects itself, because starting git for
// each commit would cost more than the rest of a simulated sequence.
type bareRepo string

func newBareRepo(dir string) bareRepo {
	writeFile(filepath.Join(dir, "HEAD"), "ref: refs/heads/main\n")
	writeFile(filepath.Join(dir, "config"), "[core]\n\trepositoryformatversion = 0\n\tbare = true\n")
	must(os.MkdirAll(filepath.Join(dir, "objects"), 0o755))
	must(os.MkdirAll(filepath.Join(dir, "refs", "heads"), 0o755))
	return bareRepo(dir)
}

// head returns the commit of main, or "".
func (r bareRepo) head() string {
	id, _ := os.ReadFile(filepath.Join(string(r), "refs", "heads", "main"))
	return strings.TrimSpace(string(id))
}

func (r bareRepo) setBranch(branch, commit string) { r.setRef("refs/heads/"+branch, commit) }

func (r bareRepo) setRef(ref, commit string) {
	must(os.MkdirAll(filepath.Dir(filepath.Join(string(r), ref)), 0o755))
	writeFile(filepath.Join(string(r), "next"), commit+"\n")
	must(os.Rename(filepath.Join(string(r), "next"), filepath.Join(string(r), ref)))
}

// commit stores a commit, and moves no branch.
func (r bareRepo) commit(parent string, files map[string]string, message string) string {
	text := fmt.Sprintf("tree %x\n", r.tree(files))
	if parent != "" {
		text += "parent " + parent + "\n"
	}
	who := fmt.Sprintf("Example <example@example.org> %d +0000", time.Now().Unix())
	return hex.EncodeToString(r.object("commit", text+fmt.Sprintf("author %s\ncommitter %[1]s\n\n%s\n", who, message)))
}

func (r bareRepo) tree(files map[string]string) []byte {
	entries, dirs := map[string]string{}, map[string]map[string]string{}
	for path, content := range files {
		if dir, rest, nested := strings.Cut(path, "/"); !nested {
			entries[path] = fmt.Sprintf("100644 %s\x00%s", path, r.object("blob", content))
		} else if dirs[dir] == nil {
			dirs[dir] = map[string]string{rest: content}
		} else {
			dirs[dir][rest] = content
		}
	}
	for dir, inside := range dirs {
		entries[dir+"/"] = fmt.Sprintf("40000 %s\x00%s", dir, r.tree(inside)) // git sorts a directory as if it ended in a slash
	}
	text := ""
	for _, name := range sortedKeys(entries) {
		text += entries[name]
	}
	return r.object("tree", text)
}

// compressors are reused because each allocates about a megabyte.
var compressors = sync.Pool{New: func() any { z, _ := zlib.NewWriterLevel(nil, zlib.NoCompression); return z }}

func (r bareRepo) object(kind, content string) []byte {
	data := fmt.Appendf(nil, "%s %d\x00%s", kind, len(content), content)
	id := sha1.Sum(data)
	path := filepath.Join(string(r), "objects", hex.EncodeToString(id[:1]), hex.EncodeToString(id[1:]))
	if _, err := os.Stat(path); err != nil {
		var packed bytes.Buffer
		z := compressors.Get().(*zlib.Writer)
		defer compressors.Put(z)
		z.Reset(&packed)
		z.Write(data)
		z.Close()
		writeFile(path, packed.String())
	}
	return id[:]
}

func writeFile(path, content string) {
	must(os.MkdirAll(filepath.Dir(path), 0o755))
	must(os.WriteFile(path, []byte(content), 0o644))
}

// must ends the test if its own machinery fails.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
