package redact

import "testing"

func TestWordIsHiddenOnlyWhereItIsAValue(t *testing.T) {
	redactor := new(Redactor).With(Values{Secret: []string{"secret"}, Private: []string{"127.0.0.1", "/run/secrets/password", "production"}})
	for text, want := range map[string]string{
		"cat: can't open '/run/secrets/password'": "cat: can't open '/run/secrets/password'",
		"the secret is missing in production":     "the secret is missing in production",
		"127.0.0.1: connection refused":           "127.0.0.1: connection refused",
		"postgres://shop:secret@db failed":        "postgres://shop:(encrypted)@db failed",
		"PGPASSWORD=secret USER=shop":             "PGPASSWORD=(encrypted) USER=shop",
		"mysql -psecret -u shop":                  "mysql -p(encrypted) -u shop",
		`wrong password "secret"`:                 `wrong password "(encrypted)"`,
		"secret\n":                                "(encrypted)\n",
	} {
		if got := redactor.String(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
