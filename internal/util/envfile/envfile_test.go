package envfile

import (
	"maps"
	"strings"
	"testing"
)

func TestParseFollowsComposeSyntax(t *testing.T) {
	text := "# comment\nexport A=1 # one\nB='x$y'\nC=\"l1\\nl2\"\nD=${A}0\nE=\nF=\"two\nlines\"\nG=${NONE:-z}\nBARE"
	want := map[string]string{"A": "1", "B": "x$y", "C": "l1\nl2", "D": "10", "E": "", "F": "two\nlines", "G": "z"}
	for _, file := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")} {
		if got, err := Parse(".env", []byte(file)); err != nil || !maps.Equal(got, want) {
			t.Errorf("Parse(%q) = %q, %v", file, got, err)
		}
	}
}

func TestReferenceIsRejectedOnlyIfItIsEvaluatedBeforeTheVariableIsSet(t *testing.T) {
	for text, want := range map[string]string{
		"A=1\nFOO=foo${BAR}\nBAR=bar":                ".env:2: ",
		"DIRS=$DIRS:/opt":                            ".env:1: ",
		"A='$B'\nC=1 # $B\nD=\"$C\n$B\"":             ".env:4: ",
		"A=1\nB=${A}${C:-$D}\nD=1":                   ".env:2: ",
		"A='$B'\nC=${B:-x}$$B\nD=\"\\$B\"\nB=\nE=$B": "",
		"A=1\nB={\"a\":${A},\"b\":{\"c\":$A}}":       "",
	} {
		if _, err := Parse(".env", []byte(text)); (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestConcatenatedFilesMayEachHaveAByteOrderMark(t *testing.T) {
	if got, err := Parse(".env", []byte("\ufeffA=1\r\n\ufeffB=2\r\n")); err != nil || got["B"] != "2" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestErrorsNameTheLineButQuoteNothing(t *testing.T) {
	for _, line := range []string{"B=x$hunter2", "B='hunter2", "hunter2!", "B=${hunter2", "B=${X:?$A}"} {
		_, err := Parse(".env", []byte("A=hunter2\n"+line+"\n"))
		if err == nil || !strings.HasPrefix(err.Error(), ".env:2: ") || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestSensitiveTellsCredentialsFromSettings(t *testing.T) {
	for line, want := range map[string]bool{
		"DB_PASSWORD=x": true, "pgpassword=x": true, "API_KEY=x": true, "PIN=1234": true, "URL=redis://:x@db": true,
		"DB_PASSWORD_FILE=/x": false, "KEYCLOAK_URL=http://a:80/b": false, "ALLOW_EMPTY_PASSWORD=yes": false, "NEXT_PUBLIC_KEY=x": false,
	} {
		if name, value, _ := strings.Cut(line, "="); Sensitive(name, value) != want {
			t.Errorf("Sensitive(%s) = %t", line, !want)
		}
	}
}

func TestFileOverridesEarlierFilesButNotTheShell(t *testing.T) {
	shell, earlier := map[string]string{"A": "shell"}, map[string]string{"A": "base", "B": "base", "C": "base"}
	got, err := ParseWith("prod.env", []byte("A=prod\nB=prod\nALL=$A $B $C"), shell, earlier)
	if want := (map[string]string{"A": "prod", "B": "prod", "ALL": "shell prod base"}); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
