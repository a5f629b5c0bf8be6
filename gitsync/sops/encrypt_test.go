package sops

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func noError(t interface {
	Helper()
	Fatal(...any)
}, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func encryptFor(key Key, name, plaintext string, settings map[string]string) ([]byte, error) {
	doc, err := New(name, Options{Recipients: []string{key.Recipient()}, Settings: settings})
	if err != nil {
		return nil, err
	}
	return doc.Encrypt([]byte(plaintext))
}

// runTool runs sops or age on a file, or skips the test if the program is not installed.
func runTool(t *testing.T, key Key, name string, content []byte, command ...string) []byte {
	t.Helper()
	if _, err := exec.LookPath(command[0]); err != nil {
		t.Skip(err)
	}
	cmd := exec.Command(command[0], append(command[1:], name)...)
	cmd.Dir, cmd.Stdin, cmd.Stderr = t.TempDir(), strings.NewReader(key.Secret()), t.Output()
	cmd.Env = []string{"SOPS_AGE_KEY=" + key.Secret(), "HOME=" + cmd.Dir}
	noError(t, os.WriteFile(filepath.Join(cmd.Dir, name), content, 0o600))
	out, err := cmd.Output()
	noError(t, err)
	return out
}

var editable = map[string]string{
	"a.env":  "# s3cret\nA=s3cret\nexport B=\"s3cret\\nx\" # s3cret\n  # C=s3cret\nEMPTY=\nD=before\n",
	"a.ini":  "top = s3cret\n; s3cret\n; s3cret\n[db]\n# s3cret\na = s3cret\nb = before\n",
	"a.json": `{"a": ["s3cret", 1, 1.5, true, null, {}], "b": {"c": "before"}}`,
	"a.pem":  "s3cret\r\n\xff\x00before",
	"a.yaml": `# s3cret

# s3cret
base: &base # s3cret
  # s3cret
  a: s3cret # s3cret
  list:
    # s3cret
    - s3cret # s3cret
    # s3cret
    - k: |
        s3cret
      # s3cret
    - [s3cret] # s3cret
    # s3cret
  # s3cret

merged:
  <<: {x: s3cret}
  deep:
    c: before
    # s3cret
# s3cret
---
second: s3cret

# s3cret
`,
}

func TestEditChangesOnlyWhatWasEdited(t *testing.T) {
	key, other := testKey(t, "key.txt"), testKey(t, "stranger.txt")
	for name, plaintext := range editable {
		edit := func(t *testing.T, first []byte) []byte {
			doc, err := Open(name, first, key)
			noError(t, err)
			if same, _ := doc.Encrypt(doc.Plaintext); !bytes.Equal(same, first) {
				t.Error("the same content changed the file")
			}
			second, err := doc.Encrypt(bytes.Replace(doc.Plaintext, []byte("before"), []byte("after"), 1))
			noError(t, err)
			if bytes.Contains(second, []byte("s3cret")) {
				t.Errorf("plaintext in\n%s", second)
			}
			return second
		}
		check := func(t *testing.T, got []byte) {
			t.Helper()
			if bytes.Count(got, []byte("s3cret")) != strings.Count(plaintext, "s3cret") || !bytes.Contains(got, []byte("after")) {
				t.Errorf("the other recipient reads\n%s", got)
			}
		}
		t.Run(name, func(t *testing.T) {
			doc, err := New(name, Options{Recipients: []string{key.Recipient(), other.Recipient()}})
			noError(t, err)
			first, err := doc.Encrypt([]byte(plaintext))
			noError(t, err)
			second := edit(t, first)
			macs := 1 + strings.Count(plaintext, "\n---") // one per YAML document
			values := regexp.MustCompile(`ENC\[\S+type:str\]`).FindAll(second, -1)
			if added := slices.DeleteFunc(values, func(v []byte) bool { return bytes.Contains(first, v) }); len(added) != 1+macs {
				t.Errorf("%d values changed, want one and the MAC", len(added))
			}
			opened, err := Open(name, second, other)
			noError(t, err)
			check(t, opened.Plaintext)
			check(t, runTool(t, other, name, second, "sops", "decrypt"))

			theirs := runTool(t, key, name, []byte(strings.Replace(plaintext, "  # C", "# C", 1)), "sops", "encrypt", "--age", key.Recipient()+","+other.Recipient())
			check(t, runTool(t, other, name, edit(t, theirs), "sops", "decrypt"))
		})
	}
}

func TestSopsReadsTheSameFromOurFilesAsFromItsOwn(t *testing.T) {
	key := testKey(t, "key.txt")
	sops := realSops(t, key)
	compare := func(t *rapid.T, name string, content []byte, args ...string) []byte {
		theirs := sops(t, name, content, args...)
		if args[0] != "encrypt" {
			return theirs
		}
		want := sops(t, name, theirs, "decrypt")
		doc, err := Open(name, theirs, key)
		noError(t, err)
		ours, err := encryptFor(key, name, string(content), doc.Options().Settings)
		if errors.Is(err, errNothingSelected) {
			return theirs
		}
		if syntax, ok := errors.AsType[*SyntaxError](err); ok && syntax.Line > 0 && filepath.Ext(name) == ".env" {
			t.Skip("a value has an open quote")
		}
		noError(t, err)
		cmd := exec.Command("sops", "decrypt", "--filename-override", name)
		cmd.Env, cmd.Stdin = []string{"SOPS_AGE_KEY=" + key.Secret()}, bytes.NewReader(ours)
		got, err := cmd.Output()
		if err != nil || !bytes.Equal(withoutComments(got), withoutComments(want)) {
			t.Fatalf("%v: got\n%s\nwant\n%s\nfrom\n%s", err, got, want, ours)
		}
		return theirs
	}
	rapid.Check(t, func(t *rapid.T) {
		generators[rapid.SampledFrom([]string{"formats", "yaml"}).Draw(t, "generator")](t, compare)
	})
}

// withoutComments removes the generators' comments, whose position may differ.
func withoutComments(text []byte) []byte {
	rest := strings.NewReplacer("# number", "", "# beside", "", "# above", "", "# only a comment", "").Replace(string(text))
	return []byte(strings.Join(strings.Fields(rest), " "))
}

func TestEditKeepsKeysOfOtherTypes(t *testing.T) {
	key := testKey(t, "key.txt")
	kms := map[string]string{
		"kms__list_0__map_arn": "arn", "kms__list_0__map_enc": "a\nb\n", "kms__list_0__map_context__map_id": "007",
		"pgp__list_0__map_fp": "1234", "mac_only_encrypted": "true",
	}
	for name, plaintext := range editable {
		data, err := encryptFor(key, name, plaintext, kms)
		noError(t, err)
		doc, err := Open(name, data, key)
		noError(t, err)
		data, err = doc.Encrypt([]byte(strings.Replace(plaintext, "before", "after", 1)))
		noError(t, err)
		edited, err := Open(name, data, key)
		noError(t, err)
		for field, want := range kms {
			if edited.meta[field] != want || !bytes.Equal(edited.key, doc.key) {
				t.Errorf("%s: the data key or %s changed: %q", name, field, edited.meta[field])
			}
		}
	}
}

func TestAgeFileGetsNoNewContentUnderItsOldKey(t *testing.T) {
	key := testKey(t, "key.txt")
	doc, err := New("a.age", Options{Recipients: []string{key.Recipient()}})
	noError(t, err)
	data, err := doc.Encrypt([]byte("old"))
	noError(t, err)
	if got := runTool(t, key, "a", data, "age", "-d", "-i", "-"); string(got) != "old" {
		t.Errorf("age read %q", got)
	}
	doc, err = Open("a.age", data, key)
	noError(t, err)
	if _, err := doc.Encrypt([]byte("new")); !errors.Is(err, errUnknownRecipients) {
		t.Errorf("got %v, want %v", err, errUnknownRecipients)
	}
}

func TestContentThatWouldLeakOrChangeIsRefused(t *testing.T) {
	for _, c := range [][3]string{
		{"a.env", "A=1\nKEY=\"x\ns3cret==\"\n", "line 2: the quoted value"},
		{"a.env", "s3cret\n", "line 1: expected NAME"},
		{"a.env", "sops_mac=s3cret\n", "reserved"},
		{"a.env", "A_unencrypted=s3cret\n", "stay in plaintext"},
		{"a.ini", "a = s3cret#1\n", "would change"},
		{"a.json", "{}\n{}", "line 2: invalid JSON"},
		{"a.json", `{"a": 123456789012345678901}`, "lose digits"},
		{"a.json", `{"data": "{}"}`, "would change"},
		{"a.yaml", "a: !s3cret\n", "line 1: YAML tags"},
		{"a.yaml", "a: *s3cret\n", "invalid YAML"},
		{"a.yaml", "a: 1\na: 2\n", "line 2: duplicate"},
		{"a.yaml", "a: &a [*a, *a]\n", "too many"},
		{"a.yaml", "- s3cret\n", "mapping"},
	} {
		_, err := encryptFor(testKey(t, "key.txt"), c[0], c[1], nil)
		if err == nil || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: got %v, want %q", c[1], err, c[2])
		}
	}
}
