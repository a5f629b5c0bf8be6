package swarm_test

import (
	"testing"

	"github.com/containerd/platforms"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPlatformsHaveTheNamesThatContainerdGivesThem(t *testing.T) {
	for _, arch := range []string{
		"amd64", "x86_64", "X86-64", "amd64/v3", "aarch64", "arm64/v8", "arm/v7", "armhf", "armel", "i386", "riscv64", "s390x", "ppc64le",
	} {
		parsed := platforms.MustParse("linux/" + arch)
		for _, text := range []string{"linux/" + arch, "Linux/" + arch, arch} {
			if got, want := swarm.ParsePlatform(text).Name(), parsed.OS+"/"+parsed.Architecture; got != want {
				t.Errorf("%s is %s, want %s", text, got, want)
			}
		}
	}
}
