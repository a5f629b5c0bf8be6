package sops

import (
	"regexp"
	"strings"
	"testing"
)

// TestModifiedFileIsRejected applies changes that an editor, a merge or an attacker without the key
// could make.
func TestModifiedFileIsRejected(t *testing.T) {
	line := func(name string) *regexp.Regexp { return regexp.MustCompile(`(?m)^.*\b` + name + `\b.*\n`) }
	without := func(name string) func(string) string {
		return func(text string) string { return line(name).ReplaceAllString(text, "") }
	}
	swapped := func(a, b string) func(string) string {
		return func(text string) string {
			values := regexp.MustCompile(`ENC\[[^\]]*\]`)
			first, second := values.FindString(line(a).FindString(text)), values.FindString(line(b).FindString(text))
			return strings.NewReplacer(first, second, second, first).Replace(text)
		}
	}
	replaced := func(old, new string) func(string) string {
		return func(text string) string { return strings.Replace(text, old, new, 1) }
	}
	mac := regexp.MustCompile(`(mac["']?[ ]*[:=][ ]*["']?ENC\[AES256_GCM,data:)(.)`)

	for _, test := range []struct {
		name, desc string
		change     func(string) string
		want       string
	}{
		{"settings.yaml", "value removed", without("port"), "was changed after sops encrypted it"},
		{"settings.yaml", "values swapped", swapped("host", "password"), "the value of database.host was modified or moved from another key"},
		{"settings.yaml", "plaintext value changed", replaced("seen by all", "seen by none"), "was changed after sops encrypted it; restore it from git"},
		{"settings.yaml", "plaintext value added", func(text string) string { return "admin: yes\n" + text }, "the value of admin is not encrypted"},
		{"settings.yaml", "alias added", replaced("seen by all", "&a x\nother_unencrypted: *a"), "alias"},
		{"settings.yaml", "recipient removed", without("recipient"), "not for the cluster"},
		{"settings.json", "value removed", without("port"), "was changed after sops encrypted it"},
		{"settings.json", "values swapped", swapped("user", "password"), "the value of user was modified"},
		{"app.env", "value removed", without("PASSWORD"), "was changed after sops encrypted it"},
		{"app.env", "values swapped", swapped("USER", "PASSWORD"), "the value of USER was modified"},
		{"my.ini", "value removed", without("port"), "was changed after sops encrypted it"},
		{"my.ini", "values swapped", swapped("port", "quoted"), "the value of mysqld.port was modified"},
		{"mac-only.yaml", "plaintext value added to a fully encrypted file", replaced("password:", "admin: yes\n    password:"), "is not encrypted"},
		{"armored.age", "line removed", func(text string) string {
			lines := strings.SplitAfter(text, "\n")
			return strings.Join(append(lines[:4:4], lines[5:]...), "")
		}, "corrupt"},
	} {
		before := string(read(t, "encrypted/"+test.name))
		after := test.change(before)
		if after == before {
			t.Fatalf("%s: %s: the change had no effect", test.name, test.desc)
		}
		opened, err := Decrypt(test.name, []byte(after), testKey(t, "key.txt"))
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s, %s: got %v, want %q", test.name, test.desc, err, test.want)
		}
		if len(opened.Data) > 0 {
			t.Errorf("%s, %s: got plaintext, want none", test.name, test.desc)
		}
	}
	for _, name := range []string{"settings.yaml", "settings.json", "app.env", "my.ini", "key.bin"} {
		text := mac.ReplaceAllStringFunc(string(read(t, "encrypted/"+name)), func(found string) string {
			last := "A"
			if strings.HasSuffix(found, last) {
				last = "B"
			}
			return found[:len(found)-1] + last
		})
		if _, err := Decrypt(name, []byte(text), testKey(t, "key.txt")); err == nil || !strings.Contains(err.Error(), "was changed") {
			t.Errorf("%s with a modified MAC: got error %v", name, err)
		}
	}
}

func TestErrorNamesUnsupportedKeyTypes(t *testing.T) {
	key := testKey(t, "key.txt")
	for name, want := range map[string]string{
		"groups.yaml": "multiple key groups",
		"pgp.yaml":    "only for PGP and AWS KMS; add the output of `gitswarm secret recipient`",
	} {
		if _, err := Decrypt(name, read(t, name), key); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}
