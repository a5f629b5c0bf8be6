package api

import (
	"cmp"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/swarm"
)

const minBuildBytes, maxBuildBytes = 64 << 20, 1 << 40

func buildSettingsOf(s swarm.BuildSettings) BuildSettings {
	s = s.Defaulted()
	return BuildSettings{
		BuildCPUs: float64(s.NanoCPUs) / 1e9, BuildMemory: s.Memory, BuildPids: s.Pids, BuildDisk: s.Disk,
		BuildTimeout: s.Timeout.String(), BuildCache: s.Cache, BuildNodes: s.Nodes, BuildAllow: s.Allow,
		BuildWriteRate: s.WriteRate,
	}
}

// BuildSettingsChange changes the limits of image builds. An empty value restores the default.
type BuildSettingsChange struct {
	BuildCPUs    *string   `json:"buildCpus,omitempty" maxLength:"32" doc:"number of CPUs, such as 1.5; empty for the default"`
	BuildMemory  *string   `json:"buildMemory,omitempty" maxLength:"32" doc:"size, such as 4g; empty for the default"`
	BuildPids    *string   `json:"buildPids,omitempty" maxLength:"32" doc:"number of processes and threads; empty for the default"`
	BuildDisk    *string   `json:"buildDisk,omitempty" maxLength:"32" doc:"size, such as 50g; empty for the default"`
	BuildTimeout *string   `json:"buildTimeout,omitempty" maxLength:"32" doc:"duration, such as 1h; empty for the default"`
	BuildCache   *string   `json:"buildCache,omitempty" maxLength:"32" doc:"size, such as 20g; empty for the default"`
	BuildNodes   *string   `json:"buildNodes,omitempty" maxLength:"255" doc:"label (NAME or NAME=VALUE) that selects the nodes that build; empty selects all"`
	BuildAllow   *[]string `json:"buildAllow,omitempty" maxItems:"100" doc:"private IPv4 addresses or CIDRs that builds may connect to"`

	BuildWriteRate *string `json:"buildWriteRate,omitempty" maxLength:"32" doc:"size per second, such as 50m; empty for the default"`
}

func (r BuildSettingsChange) parse() (control.BuildChange, error) {
	c := control.BuildChange{Nodes: r.BuildNodes}
	sizes := fmt.Sprintf("a size from %s to %s, such as 4g", bytesize.Text(minBuildBytes), bytesize.Text(maxBuildBytes))
	nanoCPUs := func(text string) (int64, error) {
		cpus, err := strconv.ParseFloat(text, 64)
		return int64(cpus * 1e9), err
	}
	integer := func(text string) (int64, error) { return strconv.ParseInt(text, 10, 64) }
	var errs [8]error
	c.NanoCPUs, errs[0] = parseLimit("build-cpus", r.BuildCPUs, nanoCPUs, 1e8, 1024e9, "a number from 0.1 to 1024")
	c.Memory, errs[1] = parseLimit("build-memory", r.BuildMemory, units.RAMInBytes, minBuildBytes, maxBuildBytes, sizes)
	c.Pids, errs[2] = parseLimit("build-pids", r.BuildPids, integer, 64, 1e6, "a number from 64 to 1000000")
	c.Disk, errs[3] = parseLimit("build-disk", r.BuildDisk, units.RAMInBytes, minBuildBytes, maxBuildBytes, sizes)
	c.Timeout, errs[4] = parseLimit("build-timeout", r.BuildTimeout, time.ParseDuration, time.Second, 24*time.Hour, "a duration from 1s to 24h")
	c.Cache, errs[5] = parseLimit("build-cache", r.BuildCache, units.RAMInBytes, minBuildBytes, maxBuildBytes, sizes)
	c.Allow, errs[6] = parseBuildAllow(r.BuildAllow)
	c.WriteRate, errs[7] = parseLimit("build-write-rate", r.BuildWriteRate, units.RAMInBytes, 1<<20, 100<<30,
		"a size per second from 1m to 100g, such as 50m")
	return c, cmp.Or(errs[:]...)
}

func parseLimit[T ~int | ~int64](name string, text *string, parse func(string) (T, error), least, most T, want string) (*T, error) {
	if text == nil {
		return nil, nil
	}
	if *text == "" {
		return new(T), nil
	}
	value, err := parse(*text)
	if err != nil || value < least || value > most {
		return nil, Invalid(fmt.Sprintf("invalid --%s %q", name, *text), "must be "+want+", or '' for the default")
	}
	return &value, nil
}

func parseBuildAllow(list *[]string) (*[]string, error) {
	if list == nil {
		return nil, nil
	}
	var cidrs []string
	for _, text := range *list {
		cidr := strings.TrimSpace(text)
		if !strings.Contains(cidr, "/") {
			cidr += "/32"
		}
		prefix, err := netip.ParsePrefix(cidr)
		if err != nil || !prefix.Addr().Is4() || prefix.Addr().IsLinkLocalUnicast() || prefix.Addr().IsLoopback() {
			return nil, Invalid(fmt.Sprintf("invalid --build-allow %q", text),
				"must be an IPv4 address or CIDR that is neither link-local nor loopback, such as 10.0.5.0/24")
		}
		cidrs = append(cidrs, prefix.Masked().String())
	}
	return &cidrs, nil
}
