package quorum

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

var (
	// clusterSettings are parts of the options and variables that only the member of a cluster has.
	clusterSettings = []string{
		"replset", "replica_set", "erlang.cookie", "erlang_cookie", "wsrep", "galera", "broker_id", "quorum", "initial-cluster",
		"initial_cluster", "seed_hosts", "_seeds", "zoo_my_id", "zoo_server", "zookeeper_server", "bootstrap-expect",
		"bootstrap_expect", "patroni_scope", "redis_nodes",
	}
	clusterPattern = regexp.MustCompile(`cluster[-_]enabled[ =]+(yes|true)|\{\d+\.\.\.\d+\}`)

	// clusteredImages are applications of which a file rarely has several independent instances. Their
	// peers are often listed in a configuration file, which is not read here.
	clusteredImages = []string{
		"etcd", "zookeeper", "kafka", "rabbitmq", "elasticsearch", "opensearch", "cockroach", "mongo", "cassandra", "scylla",
		"galera", "patroni", "sentinel", "cluster", "percona-xtradb-cluster", "clickhouse-keeper",
	}

	replicaSetName = regexp.MustCompile(`(?:replset|replica_set_name)[ ="']+([\w-]+)`)
	memberSuffix   = regexp.MustCompile(`[-_.]([a-z]|one|two|three|four|five|primary|secondary|master|slave|replica|arbiter|seed|node|bootstrap)$`)
	number         = regexp.MustCompile(`[-_.]?\d+`)
	hostList       = regexp.MustCompile(`[\w-]+(,[\w-]+)+`)
	hostName       = regexp.MustCompile(`[\w-]+:?`)
	hostAfterAt    = regexp.MustCompile(`@([\w-]+)`)
)

// Candidates returns the sets of services that look like the members of one cluster but are in no
// group. The sets and their names are sorted.
//
// Such services have the same image and one replica. Similar names are not enough, because db1, db2 and
// db3 may be independent: they must also refer to each other or be configured for clustering. Two services
// count only if each refers to the other.
func Candidates(stack *swarm.Stack) (sets [][]string) {
	if stack == nil {
		return nil
	}
	byImage := make(map[string][]*swarm.Service)
	for i := range stack.Services {
		if service := &stack.Services[i]; couldJoin(service) && service.Replicas == 1 {
			image := imageSource(service)
			byImage[image] = append(byImage[image], service)
		}
	}
	for _, services := range byImage {
		if len(services) < 2 {
			continue
		}
		var rest []*candidate
		for _, service := range services {
			rest = append(rest, newCandidate(service))
		}
		for len(rest) > 0 {
			var set []*candidate
			if set, rest = connected(rest); len(set) > 2 || len(set) == 2 && set[0].refersTo(set[1]) && set[1].refersTo(set[0]) {
				sets = append(sets, names(set))
			}
		}
	}
	slices.SortFunc(sets, slices.Compare)
	return sets
}

func couldJoin(service *swarm.Service) bool {
	return service.Quorum == "" && service.Mode == swarm.Replicated && service.Schedule.Line == "" && service.PreStart == nil
}

// imageSource identifies where a service's image comes from. Services with the same build give their
// images different names.
func imageSource(service *swarm.Service) string {
	if build := service.Build; build != nil {
		return strings.Join([]string{build.Context, build.Dockerfile, build.Inline, build.Target}, "\x00")
	}
	return repository(service)
}

// repository returns the service's image without its tag and digest.
func repository(service *swarm.Service) string {
	dir, name := path.Split(service.Task.Image)
	name, _, _ = strings.Cut(strings.ReplaceAll(name, "@", ":"), ":")
	return dir + name
}

// candidate is a service with what the comparison needs of it, in lower case.
type candidate struct {
	*swarm.Service
	stem       string          // its name without number or role: mongo for mongo1 and mongo-primary
	words      map[string]bool // possible host names in its command and environment, with and without a following colon
	listed     map[string]bool // the items of comma-separated lists there, and the names after an @
	program    string          // empty if the image decides
	configured bool            // it has one of clusterSettings
	clustered  bool            // it is configured, or has one of clusteredImages
	replicaSet string          // MongoDB's; the shards of one cluster are separate quorums
}

func newCandidate(service *swarm.Service) *candidate {
	texts := slices.Concat(service.Task.Entrypoint, service.Task.Command)
	for _, name := range slices.Sorted(maps.Keys(service.Task.Env)) {
		texts = append(texts, name+"="+service.Task.Env[name])
	}
	for _, name := range slices.Sorted(maps.Keys(service.Env)) { // a sealed spec hides even the values that are not secret
		texts = append(texts, name+"="+service.Env[name].Value)
	}
	text := strings.ToLower(strings.Join(texts, " "))
	c := &candidate{
		Service: service, stem: stem(service.Name), program: program(service), words: make(map[string]bool), listed: make(map[string]bool),
		configured: hasClusterSetting(text),
	}
	c.clustered = c.configured || isClusteredImage(path.Base(repository(service)))
	for _, word := range hostName.FindAllString(text, -1) {
		c.words[word], c.words[strings.TrimSuffix(word, ":")] = true, true
	}
	for _, list := range hostList.FindAllString(text, -1) {
		for item := range strings.SplitSeq(list, ",") {
			c.listed[item] = true
		}
	}
	for _, match := range hostAfterAt.FindAllStringSubmatch(text, -1) {
		c.listed[match[1]] = true
	}
	if match := replicaSetName.FindStringSubmatch(text); match != nil {
		c.replicaSet = match[1]
	}
	return c
}

// program returns the first word of a service's command line that is not a shell, or "" if the line
// only passes options to the image's entrypoint.
func program(service *swarm.Service) string {
	for word := range strings.FieldsSeq(strings.Join(slices.Concat(service.Task.Entrypoint, service.Task.Command), " ")) {
		switch name := path.Base(word); {
		case strings.HasPrefix(word, "--"):
			return ""
		case word[0] != '-' && name != "sh" && name != "bash" && name != "exec":
			return name
		}
	}
	return ""
}

func stem(name string) string {
	return memberSuffix.ReplaceAllString(number.ReplaceAllString(strings.ToLower(name), ""), "")
}

// refersTo reports whether the command or environment has one of the other service's host names. A name
// without number or role, such as postgres, could be a user or a database, and counts only before a port,
// after an @ or in a list.
func (c *candidate) refersTo(other *candidate) bool {
	hosts := slices.Concat([]string{other.Name, other.Task.Hostname}, other.Names)
	for _, network := range other.Task.Networks {
		hosts = append(hosts, network.Aliases...)
	}
	return slices.ContainsFunc(hosts, func(host string) bool {
		host, _, _ = strings.Cut(strings.ToLower(host), ".")
		return c.words[host+":"] || c.listed[host] || c.words[host] && stem(host) != host
	})
}

func arePeers(a, b *candidate) bool {
	refer, mutual := a.refersTo(b) || b.refersTo(a), a.refersTo(b) && b.refersTo(a)
	switch {
	case a.replicaSet != "" && b.replicaSet != "":
		return a.replicaSet == b.replicaSet
	case a.stem == b.stem:
		return refer || a.clustered && b.clustered
	case a.program != b.program && !mutual:
		// A setup script runs in the members' image and refers to them. As a member, it would block the
		// group's updates once it has exited.
		return false
	}
	// An application and its worker also share an image and refer to each other, but share their data too.
	return refer && (a.clustered && b.clustered || mutual && hasOwnData(a.Service, b.Service))
}

// hasOwnData reports whether two services keep separate data at the same path.
func hasOwnData(a, b *swarm.Service) bool {
	return slices.ContainsFunc(a.Task.Mounts, func(m swarm.Mount) bool {
		return writes(m) && slices.ContainsFunc(b.Task.Mounts, func(o swarm.Mount) bool { return writes(o) && o.Target == m.Target && o.Source != m.Source })
	})
}

func writes(m swarm.Mount) bool {
	return !m.ReadOnly && (m.Kind == swarm.MountVolume || m.Kind == swarm.MountBind)
}

// connected splits off the first candidate and all that are its peers, directly or not.
func connected(all []*candidate) (set, rest []*candidate) {
	set, rest = []*candidate{all[0]}, all[1:]
	for i := 0; i < len(set); i++ {
		rest = slices.DeleteFunc(rest, func(other *candidate) bool {
			peer := arePeers(set[i], other)
			if peer {
				set = append(set, other)
			}
			return peer
		})
	}
	return set, rest
}

func names(set []*candidate) (names []string) {
	for _, c := range set {
		names = append(names, c.Name)
	}
	slices.Sort(names)
	return names
}

func hasClusterSetting(text string) bool {
	return slices.ContainsFunc(clusterSettings, func(setting string) bool { return strings.Contains(text, setting) }) || clusterPattern.MatchString(text)
}

func isClusteredImage(name string) bool {
	for _, vendor := range []string{"cp-", "mariadb-", "redis-"} {
		name = strings.TrimPrefix(name, vendor)
	}
	return slices.Contains(clusteredImages, name) || strings.HasPrefix(name, "spilo")
}
