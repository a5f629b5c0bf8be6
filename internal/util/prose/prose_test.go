package prose

import "testing"

func TestListsCountTheNamesBeyondTheLimit(t *testing.T) {
	type name string
	names := []name{"a", "b", "c"}
	for _, test := range [][2]string{
		{List(names[:0], 2), ""},
		{List(names, 3), "a, b, c"},
		{List(names, 2), "a, b and 1 more"},
		{CommaList(names, 1), "a, 2 more"},
		{Join(names, "/"), "a/b/c"},
	} {
		if got, want := test[0], test[1]; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOnlyOneIsSingular(t *testing.T) {
	for n, want := range []string{"0 nodes", "1 node", "2 nodes"} {
		if got := Plural(n, "node"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
