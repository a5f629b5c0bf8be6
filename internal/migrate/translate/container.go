package translate

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
)

// Docker's defaults, which are omitted from the Compose file.
const (
	defaultGracePeriod  = 10 * time.Second
	defaultRestartDelay = 5 * time.Second
	defaultMonitor      = 5 * time.Second
)

// container translates a service's container spec, except for its mounts.
func (t *translation) container(s *stack, name string, from *swarm.ContainerSpec, to *service) {
	to.Entrypoint, to.Command, to.WorkingDir = from.Command, from.Args, from.Dir
	to.User, to.GroupAdd, to.Hostname = from.User, from.Groups, from.Hostname
	to.TTY, to.StdinOpen, to.ReadOnly = from.TTY, from.OpenStdin, from.ReadOnly
	to.Init = from.Init != nil && *from.Init
	to.StopSignal, to.Sysctls, to.OomScoreAdj = from.StopSignal, from.Sysctls, from.OomScoreAdj
	to.CapAdd, to.CapDrop = from.CapabilityAdd, from.CapabilityDrop
	to.Labels = userLabels(from.Labels)
	if from.StopGracePeriod != nil && *from.StopGracePeriod != defaultGracePeriod {
		to.StopGracePeriod = formatDuration(*from.StopGracePeriod)
	}
	for _, variable := range slices.Sorted(slices.Values(from.Env)) {
		key, value, set := strings.Cut(variable, "=")
		if !set {
			t.note(s, "service %s: Docker unsets the image's variable %s; gitswarm cannot, so the variable keeps its value", name, key)
			continue
		}
		if to.Environment == nil {
			to.Environment = map[string]string{}
		}
		to.Environment[key] = value
	}
	for _, limit := range from.Ulimits {
		if to.Ulimits == nil {
			to.Ulimits = map[string]any{}
		}
		to.Ulimits[limit.Name] = map[string]int64{"soft": limit.Soft, "hard": limit.Hard}
		if limit.Soft == limit.Hard {
			to.Ulimits[limit.Name] = limit.Hard
		}
	}
	for _, host := range from.Hosts {
		fields := strings.Fields(host)
		for _, alias := range fields[min(1, len(fields)):] {
			to.ExtraHosts = append(to.ExtraHosts, alias+"="+fields[0])
		}
	}
	if dns := from.DNSConfig; dns != nil {
		for _, server := range dns.Nameservers {
			to.DNS = append(to.DNS, server.String())
		}
		to.DNSSearch, to.DNSOpt = dns.Search, dns.Options
	}
	to.Healthcheck = convertHealthcheck(from.Healthcheck)
	t.privileges(s, name, from.Privileges, to)
}

func (t *translation) privileges(s *stack, name string, from *swarm.Privileges, to *service) {
	if from == nil {
		return
	}
	if from.NoNewPrivileges {
		to.SecurityOpt = append(to.SecurityOpt, "no-new-privileges:true")
	}
	if from.Seccomp != nil && from.Seccomp.Mode == swarm.SeccompModeUnconfined {
		to.SecurityOpt = append(to.SecurityOpt, "seccomp=unconfined")
	}
	if from.Seccomp != nil && from.Seccomp.Mode == swarm.SeccompModeCustom {
		s.files["seccomp.json"] = from.Seccomp.Profile
		to.SecurityOpt = append(to.SecurityOpt, "seccomp=./seccomp.json")
	}
	if from.AppArmor != nil && from.AppArmor.Mode == swarm.AppArmorModeDisabled {
		to.SecurityOpt = append(to.SecurityOpt, "apparmor=unconfined")
	}
	if from.CredentialSpec != nil {
		t.note(s, "service %s: the credential spec was omitted because it applies only to Windows", name)
	}
	if from.SELinuxContext != nil {
		t.note(s, "service %s: the SELinux context was omitted because gitswarm does not support it", name)
	}
}

func convertHealthcheck(from *container.HealthConfig) *healthcheck {
	if from == nil {
		return nil
	}
	to := healthcheck{
		Retries: from.Retries, Interval: formatDuration(from.Interval), Timeout: formatDuration(from.Timeout),
		StartPeriod: formatDuration(from.StartPeriod), StartInterval: formatDuration(from.StartInterval),
	}
	switch test := from.Test; {
	case len(test) > 0 && test[0] == "NONE":
		return &healthcheck{Disable: true}
	case len(test) == 2 && test[0] == "CMD-SHELL":
		to.Test = test[1]
	case len(test) > 0:
		to.Test = test
	}
	if to == (healthcheck{}) {
		return nil
	}
	return &to
}

// formatDuration formats d without trailing zero units, so that 1m0s becomes 1m. It returns "" for
// zero.
func formatDuration(d time.Duration) string {
	if d == 0 {
		return ""
	}
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// userLabels returns labels without those added by `docker stack deploy` and Docker Compose.
func userLabels(labels map[string]string) map[string]string {
	filtered := maps.Clone(labels)
	maps.DeleteFunc(filtered, func(name, _ string) bool {
		return strings.HasPrefix(name, "com.docker.stack.") || strings.HasPrefix(name, "com.docker.compose.")
	})
	return filtered
}

// imageName returns the image reference declared in the stack file. If `docker service update` has
// since changed the image, it returns the running image instead. The digest is kept only if there
// is no tag.
func imageName(declared, running string) string {
	tagged, digest, pinned := strings.Cut(running, "@")
	named, err := reference.ParseNormalizedNamed(tagged)
	if err != nil {
		return running
	}
	if _, hasTag := named.(reference.Tagged); pinned && !hasTag {
		if declared != "" && !strings.Contains(declared, "@") && sameImage(declared, tagged+":latest") { // Docker records an untagged name as name@digest
			return declared
		}
		return reference.FamiliarName(named) + "@" + digest
	}
	if declared != "" && sameImage(declared, tagged) {
		return declared
	}
	return reference.FamiliarString(named)
}

// sameImage reports whether two references name the same repository and tag.
func sameImage(a, b string) bool {
	first, err1 := reference.ParseNormalizedNamed(a)
	second, err2 := reference.ParseNormalizedNamed(b)
	return err1 == nil && err2 == nil && reference.TagNameOnly(first).String() == reference.TagNameOnly(second).String()
}

// registries returns the registry hosts of images, excluding Docker Hub.
func registries(images []string) (hosts []string) {
	for _, name := range images {
		if named, err := reference.ParseNormalizedNamed(name); err == nil && reference.Domain(named) != "docker.io" {
			hosts = append(hosts, reference.Domain(named))
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// formatBytes formats n using the largest of G, M and K that divides it exactly.
func formatBytes(n int64) string {
	for _, unit := range []struct {
		size int64
		name string
	}{{1 << 30, "G"}, {1 << 20, "M"}, {1 << 10, "K"}} {
		if n > 0 && n%unit.size == 0 {
			return fmt.Sprintf("%d%s", n/unit.size, unit.name)
		}
	}
	return fmt.Sprintf("%d", n)
}
