package schema

func text(description string) node   { return describe(description, scalar()) }
func texts(description string) node  { return describe(description, listOf(scalar())) }
func toggle(description string) node { return describe(description, choice(false, "true", "false")) }

func count(description string) node {
	return describe(description, node{"type": []string{"integer", "string"}, "minimum": 1, "pattern": "^[0-9]+$"})
}

// gitswarmYAML describes a repository's gitswarm.yaml. A test in gitsync compares its keys with
// those of the parser.
func gitswarmYAML() node {
	forge := describe("the software that hosts the repository; detected for github.com, gitlab.com, gitea.com and codeberg.org",
		node{"enum": []string{"github", "gitlab", "gitea", "forgejo"}})
	token := text("name of the external secret that holds the forge's API token")
	return object(node{
		"environments": describe("environments by name; each source deploys one", mapOf(environment())),
		"networks":     describe("networks that belong to the cluster; stacks join them with external: true", listOf(network())),
		"previews":     describe("enables preview environments and sets their limits", previews()),
		"commit_status": describe("reports the result of each commit to the forge", object(node{
			"forge": forge, "token": token,
			"reasons": toggle("includes the reason for a failure, which may quote container output"),
		})),
		"pull_requests": describe("watches the pull requests that target the source's branch", object(node{
			"forge": forge, "token": token,
			"comment": toggle("posts a comment that shows what the pull request would change"),
			"preview": toggle("runs the pull request's stacks until it is closed; requires previews"),
			"filter":  texts("conditions for a preview: draft, bot, label:NAME or author:NAME, each negated by a leading -"),
		})),
		"image_updates": describe("configures the commits and pull requests of image updates", object(node{
			"forge": forge, "token": token,
			"email": text("the committer's address"),
		})),
	})
}

func environment() node {
	return object(node{
		"stacks": describe("the stacks to deploy", listOf(object(node{
			"path":      text("the stack's directory, relative to this file"),
			"name":      text("the stack name; default: the Compose file's name, or the directory name"),
			"files":     texts("Compose files, relative to the stack's directory; later files override earlier ones"),
			"env_files": texts("files with variables for ${NAME}; later files override earlier ones and .env"),
			"profiles":  texts("active Compose profiles; default: COMPOSE_PROFILES"),
			"variables": describe("variables for ${NAME}, which override those from files", mapOf(scalar())),
			"after":     describe("stacks of this environment that must be deployed first", oneOrMore(scalar())),
		}, "path"))),
		"data": describe("replaces the environment's data with another one's backups on a schedule; needs a grant", object(node{
			"from":      text("the environment that provides the data"),
			"schedule":  text("a cron expression, such as \"0 4 * * *\""),
			"time_zone": text("an IANA time zone, such as Europe/Berlin; default: UTC"),
		}, "from", "schedule")),
		"windows": describe("the times at which commits are deployed; default: always", oneOrMore(object(node{
			"days":      describe("the days on which the window opens, such as mon-fri; default: every day", oneOrMore(scalar())),
			"from":      text("when it opens, as HH:MM; default: 00:00"),
			"to":        text("when it closes; a time before from is on the next day; default: 24:00"),
			"time_zone": text("an IANA time zone, such as Europe/Berlin; default: UTC"),
		}))),
	})
}

func network() node {
	return object(node{
		"name":          text("the network name"),
		"subnet":        text("the IPv4 subnet; default: a free /24 from the cluster's address pool"),
		"ip_range":      text("the part of subnet from which containers get addresses"),
		"gateway":       text("the gateway address; default: the first address of subnet"),
		"aux_addresses": describe("addresses that are never assigned to containers", mapOf(scalar())),
		"enable_ipv6":   toggle("also gives each container an IPv6 address"),
		"ipv6_subnet":   text("the IPv6 subnet; default: one from the cluster's range"),
		"internal":      toggle("blocks access to other networks and the internet through this network"),
		"encrypt":       toggle("encrypts traffic between nodes"),
		"isolation":     describe("services accept connections only from those in their allow list", choice(false, "strict")),
		"mtu":           count("the MTU in bytes, from 576 to 65535"),
		"labels":        describe("network labels", mapOf(scalar())),
		"attachable":    toggle("has no effect, because only services can join networks"),
	}, "name")
}

func previews() node {
	return object(node{
		"host":      text("the domain template for routes, with {name}, {host}, {stack} and {service}"),
		"max":       count("the maximum number of concurrent previews; default: 10"),
		"most":      count("the former name of max"),
		"ttl":       text("the lifetime of a preview; default: 3d"),
		"idle":      text("time without requests after which a preview stops, or never; default: 1h"),
		"memory":    text("the memory limit for each container, such as 512M"),
		"cpus":      text("the CPU limit for each container, such as 0.5"),
		"replicas":  count("the maximum number of replicas per service; default: 1"),
		"images":    texts("allowed image repositories or their prefixes; default: all"),
		"secrets":   texts("external secrets and configs that previews may read"),
		"overrides": texts("Compose files to merge last, read from the source's branch"),
		"data":      text("the environment whose newest verified backups the volumes start with, such as production; needs a grant"),
		"open":      toggle("serves previews without a login"),
	}, "host")
}
