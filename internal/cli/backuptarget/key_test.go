package backuptarget

import (
	"strings"
	"testing"
)

func TestFindsTheKeyAsPeopleSaveIt(t *testing.T) {
	key, other := "AGE-SECRET-KEY-1"+strings.Repeat("Q", 58), "AGE-SECRET-KEY-1"+strings.Repeat("P", 58)
	for text, want := range map[string]string{
		"# created: today\n  " + key + " \n \n":                         key,
		"added backup target offsite\n\n" + key + "\n\nStore this key.": key,
		`{"key": "` + key + `"}`:                                        key,
		"# " + other + "\nage1qqq\n" + key + " # production":            key,
		strings.ToLower(key):                                            key,

		"":                                "backup.key has no backup key",
		"\nage1qqq\n":                     "backup.key:2: this is a public key",
		"\n" + key[:60] + "\n" + key[60:]: "backup.key:2: the backup key has 60 characters",
		key + "\n" + key + "\n" + other:   "backup.key:3: this is a second backup key",
	} {
		got, err := FindKey("backup.key", text)
		if err == nil && got != want || err != nil && (!strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "QQQ")) {
			t.Errorf("text %q: got %q, %v; want %q", text, got, err, want)
		}
	}
}
