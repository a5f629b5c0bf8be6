package compose

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

const maskText = "UPDATE users\nSET email = id;\n"

func loadMask(t *testing.T, w *worker, keys string) (Loaded, error) {
	tree := treeOf("services:\n  db:\n    image: postgres\n    volumes: [data:/data]\n    x-gitswarm: {backup: {" + keys + "}}\nvolumes: {data: }\n")
	utf16 := []byte{0xff, 0xfe}
	for _, c := range []byte(maskText) {
		utf16 = append(utf16, c, 0)
	}
	for name, data := range map[string][]byte{
		"mask.sql": []byte(maskText), "windows.sql": []byte("\ufeff" + strings.ReplaceAll(maskText, "\n", "\r\n")), "utf16.sql": utf16,
		"blank.sql": []byte("\n \n"), "large.sql": make([]byte, maxMaskBytes+1), "latin1.sql": []byte("--\n-- M\xfcller\n"),
		"key.age": sopsFixture(t, "encrypted/armored.age"),
	} {
		tree.add("shop/"+name, data)
	}
	return w.load(t.Context(), withKey(t, tree, "key.txt"), Project{Dir: "shop"})
}

func TestMaskIsReadFromTheRepositoryAndChangesNoContainer(t *testing.T) {
	w := newWorker(t)
	plain, err := loadMask(t, w, "type: postgres")
	if err != nil {
		t.Fatal(err)
	}
	for keys, want := range map[string]*swarm.MaskPolicy{
		"type: postgres, mask: mask.sql":              {File: "shop/mask.sql", Input: maskText},
		"type: postgres, mask: {file: ./windows.sql}": {File: "shop/windows.sql", Input: maskText},
		"type: postgres, mask: utf16.sql":             {File: "shop/utf16.sql", Input: maskText},
		"mask: {command: sqlite3 'a b', file: mask.sql}": {
			Command: []string{"sqlite3", "a b"}, File: "shop/mask.sql", Input: maskText,
		},
		"mask: {command: [rm, -r, /data/private]}": {Command: []string{"rm", "-r", "/data/private"}},
		"type: postgres, mask: false":              nil,
	} {
		loaded, err := loadMask(t, w, keys)
		if err != nil {
			t.Fatalf("%s: %v", keys, err)
		}
		db := loaded.Stack.Services[0]
		if !reflect.DeepEqual(db.Backup.Mask, want) || !reflect.DeepEqual(db.Task, plain.Stack.Services[0].Task) {
			t.Errorf("%s: got mask %+v and task %+v, want mask %+v and the same task as without it", keys, db.Backup.Mask, db.Task, want)
		}
		if want != nil && want.File != "" && !slices.Contains(loaded.Reads, want.File) {
			t.Errorf("%s: a change of the file would go unnoticed; the inputs are %v", keys, loaded.Reads)
		}
	}
}

func TestUnusableMaskIsRefusedWithItsPosition(t *testing.T) {
	w := newWorker(t)
	for keys, want := range map[string]string{
		"type: postgres, mask: missing.sql":    MissingFile,
		"type: postgres, mask: blank.sql":      "would mask nothing",
		"type: postgres, mask: large.sql":      "256",
		"type: postgres, mask: latin1.sql":     "UTF-8",
		"type: postgres, mask: key.age":        "is encrypted",
		"type: postgres, mask: ../../mask.sql": "outside the repository",
		"type: postgres, mask: /mask.sql":      "host path",
		"type: postgres, mask: true":           "must be the path of a file",
		"type: postgres, mask: {}":             "must be the path of a file",
		"type: postgres, mask: [psql]":         "must be the path of a file",
		"mask: mask.sql":                       "requires type:",
		"mask: {command: psql < mask.sql}":     "is not run by a shell",
		"command: dump, mask: {command: x}":    "requires restore:",
	} {
		position := "shop/compose.yaml:5: "
		if strings.Contains(keys, "latin1") {
			position = "shop/latin1.sql:2: "
		}
		if _, err := loadMask(t, w, keys); !strings.HasPrefix(fmt.Sprint(err), position) || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s%s", keys, err, position, want)
		}
	}
}
