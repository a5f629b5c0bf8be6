package lab

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// TestLeakCheckIgnoresOtherDaemons creates the links and nftables tables of several daemons in a
// private network namespace. Only those of the lab's daemon may be reported.
func TestLeakCheckIgnoresOtherDaemons(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	b, err := newBox(t.TempDir(), "marks", "", 0)
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	own := new(marks)
	own.add(marksOf("/tmp/gitswarm-lab-1/data")...)
	prefix := "g" + instance("/tmp/gitswarm-lab-1/data")[1:4]
	for _, prefix := range []string{prefix, "gs", "g" + instance("/home/ana/gitswarm")[1:4]} {
		for _, command := range []string{
			"ip link add " + prefix + "b0123456789 type bridge",
			"nft add table ip gitswarm_" + prefix,
		} {
			if err := b.do(strings.Fields(command)...); err != nil {
				t.Fatal(err)
			}
		}
	}

	var found []string
	err = b.within(func() (err error) {
		found, err = traces()
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(found, "link gsb0123456789") {
		t.Fatalf("traces do not include the other daemon's link: %q", found)
	}
	want := []string{"link " + prefix + "b0123456789", "nft table ip gitswarm_" + prefix}
	if left := own.of(found); !slices.Equal(left, want) {
		t.Errorf("leaks are\n%q, want\n%q", left, want)
	}
}

// TestMarksMatchCgroupsAndFiles uses fake traces for resources that cannot be created without
// affecting other labs.
func TestMarksMatchCgroupsAndFiles(t *testing.T) {
	own := new(marks)
	own.add("/tmp/gitswarm-lab-1", "/run/gitswarm-lab-2")
	own.add(marksOf("/tmp/gitswarm-lab-1/data")...)
	want := []string{
		"file /run/gitswarm-lab-2",
		"file /sys/fs/cgroup/memory/gitswarm/gitswarm" + instance("/tmp/gitswarm-lab-1/data"),
		"mount /run/gitswarm-lab-2/netns/web~1 of type nsfs",
		"process 17 /tmp/gitswarm-lab-1/bin/gitswarm ",
	}
	others := []string{
		"file /run/gitswarm-lab-3",
		"file /sys/fs/cgroup/memory/gitswarm/gitswarm" + instance("/home/ana/gitswarm"),
		"mount /run/gitswarm-lab-3/netns/web~1 of type nsfs",
		"namespace blue",
	}
	if left := own.of(slices.Concat(others, want)); !slices.Equal(left, want) {
		t.Errorf("leaks are\n%q, want\n%q", left, want)
	}
}
