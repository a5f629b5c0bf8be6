package redact

import (
	"net/url"
	"strconv"
	"strings"
	"testing"
)

func TestValuesAreRedactedInTheFormsThatProgramsPrint(t *testing.T) {
	const odd = `p@s "w/d'&`
	r := new(Redactor).With(Values{
		Secret:  []string{"k3Vx9mQ2wLp7zz41\n", odd, "mypassword123"},
		Private: []string{"redis://:s%2Fcret@cache", "first-line\r\nsecond-line", "s3cr3t", "not", "", "pg_dump --clean shop"},
	})
	for _, test := range [][2]string{
		{"PGPASSWORD=k3Vx9mQ2wLp7zz41: not found", "PGPASSWORD=*: not found"},
		{"near k3Vx9mQ2w...", "near *..."},
		{"…mQ2wLp7zz41 rejected", "…* rejected"},
		{"a k3Vx\r\n9mQ2wLp\n7zz41 b", "a *\r\n*\n* b"},
		{"?p=" + url.QueryEscape(odd), "?p=*"},
		{url.UserPassword("u", odd).String() + "@db", "u:*@db"},
		{strconv.Quote(odd), `"*"`},
		{`{"p":"p@s \"w/d'\u0026"}`, `{"p":"*"}`},
		{`+ login 'p@s "w/d'\''&'`, "+ login '*'"},
		{`login p@s\ \"w/d\'\&`, "login *"},
		{`PASSWORD 'p@s "w/d''&'`, "PASSWORD '*'"},
		{"AUTH s/cret failed", "AUTH * failed"},
		{"key first-line second-line", "key * *"},
		{"executable \"s3cr3t\" not found (`s3cr3t` in \"\")", `executable * not found (* in "")`},
		{"password authentication failed", "password authentication failed"},
		{"pg_dump --clean needs a database", "pg_dump --clean needs a database"},
	} {
		if got, want := r.String(test[0]), strings.ReplaceAll(test[1], "*", "(encrypted)"); got != want {
			t.Errorf("String(%q) = %q, want %q", test[0], got, want)
		}
	}
}

func TestTailNeverCutsAValue(t *testing.T) {
	const value = "QWERTYUIOPASDFGH"
	r := new(Redactor).With(Values{Private: []string{value}})
	for _, size := range []int{0, tailSize - 5, tailSize + tailMargin - 5, 3 * tailMargin} {
		var tail Tail
		for range 3 * tailMargin / len(value) {
			tail.Add([]byte(value[:5]))
			tail.Add([]byte(value[5:]))
		}
		tail.Add([]byte(strings.Repeat("x", size) + "the cause"))
		if got := tail.Redacted(r); strings.ContainsAny(got, value) || !strings.HasSuffix(got, "the cause") || len(got) > tailSize {
			t.Errorf("with %d more bytes: got %d bytes, starting with %.40q", size, len(got), got)
		}
	}
}
