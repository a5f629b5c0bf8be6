package runtime

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestEachMountOptionReachesTheKernel draws what driver_opts, tmpfs: and volumes: may ask for.
// Nothing is mounted, and no name is looked up.
func TestEachMountOptionReachesTheKernel(t *testing.T) {
	var (
		options     = rapid.SliceOfDistinct(rapid.SampledFrom([]string{"ro", "rw", "soft", "nfsvers=4", "vers=3.0", "uid=1000", "size=1m", "addr=nas", "ip=10.0.0.7", "addr=[fd00::1]", "clientaddr=10.0.0.8", ""}), rapid.ID)
		sources     = rapid.SampledFrom([]string{":/srv", "nas:/srv", "[fd00::1]:/srv", "//nas/photos", `\\nas\photos`, "//[fd00::1]/photos", "tmpfs", "", ":", "/"})
		filesystems = rapid.SampledFrom([]string{"nfs", "nfs4", "cifs", "smb3", "tmpfs"})
		flags       = rapid.SliceOfDistinct(rapid.SampledFrom([]string{"exec", "suid", "nodev", "uid=1000", "nr_inodes=5k", "noatime"}), rapid.ID)
	)
	rapid.Check(t, func(t *rapid.T) {
		m := swarm.Mount{
			Kind: swarm.MountFilesystem, Filesystem: filesystems.Draw(t, "filesystem"), Source: sources.Draw(t, "source"),
			Options: options.Draw(t, "options"), Passwords: rapid.SampledFrom([]swarm.Passwords{nil, {"username=ann", "password=a,b"}}).Draw(t, "passwords"),
		}
		before, asked := slices.Clone(m.Options), ""
		call, err := mountCall(m, func(host string) (string, error) { asked = host; return "10.0.0.5", nil })
		if err != nil || !slices.Equal(m.Options, before) {
			t.Fatalf("%v; the mount has the options %q, and had %q", err, m.Options, before)
		}
		address := func(o string) bool { return strings.HasPrefix(o, "addr=") || strings.HasPrefix(o, "ip=") }
		wanted := slices.Concat(m.Options, []string(m.Passwords))
		if m.Filesystem != "tmpfs" {
			if found := slices.DeleteFunc(slices.Clone(call.Options), func(o string) bool { return !address(o) }); !slices.Equal(found, []string{"addr=10.0.0.5"}) {
				t.Fatalf("%+v has the addresses %q", m, found)
			}
			if last := slices.Clone(wanted); slices.ContainsFunc(last, address) {
				slices.Reverse(last)
				if _, host, _ := strings.Cut(last[slices.IndexFunc(last, address)], "="); asked != strings.Trim(host, "[]") {
					t.Fatalf("%+v: the address of %q is looked up", m, asked)
				}
			}
			wanted, call.Options = slices.DeleteFunc(wanted, address), slices.DeleteFunc(call.Options, address)
		}
		if !slices.Equal(call.Options, wanted) {
			t.Fatalf("%+v is mounted with %q", m, call.Options)
		}

		memory := swarm.Mount{Kind: swarm.MountTmpfs, Target: "/a", Options: flags.Draw(t, "flags"), Size: rapid.Int64Range(0, 2).Draw(t, "size"), ReadOnly: rapid.Bool().Draw(t, "read-only")}
		got := tmpfsMount(memory).Options
		for _, o := range got {
			if slices.Contains(got, "no"+o) {
				t.Fatalf("%+v has %s and its opposite: %q", memory, o, got)
			}
		}
		for _, o := range memory.Options {
			if !slices.Contains(got, o) {
				t.Fatalf("%+v: option %s is lost: %q", memory, o, got)
			}
		}
		if slices.Contains(got, "ro") != memory.ReadOnly || slices.ContainsFunc(got, func(o string) bool { return strings.HasPrefix(o, "size=") }) != (memory.Size > 0) {
			t.Fatalf("%+v has %q", memory, got)
		}
	})
}
