package stack

import "testing"

func TestCopyPathsAreLocalUnlessTheyStartWithATarget(t *testing.T) {
	for arg, want := range map[string]string{
		"shop/web.2:/a:b": "shop/web.2|/a:b", "shop:etc": "shop|etc", "./a:b": "|./a:b", "/a:b": "|/a:b", ":a": "|:a", "-": "|-", "": "|",
	} {
		if target, path := splitCopyPath(arg); target+"|"+path != want {
			t.Errorf("%q: target %q, path %q", arg, target, path)
		}
	}
}
