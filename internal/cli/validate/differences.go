package validate

// differenceTexts explains each compose.Difference by its ID.
var differenceTexts = map[string]string{
	"git-files":             "a relative bind mount shows the commit's files, not the host's directory",
	"git-writes":            "a mount from git that is written to becomes a volume, and the host's directory stays as it is",
	"build-modes":           "a build context has git's file modes and no empty directories",
	"data-directories":      "a mounted directory without content in git becomes a volume",
	"config-files":          "a config or secret is a read-only copy in memory, by default with mode 0444 and owned by root",
	"tmpfs-mode":            "a tmpfs has mode 1777 by default, not that of the directory that it covers",
	"default-restart":       "a service without restart: is restarted after a crash",
	"unhealthy-restart":     "an unhealthy container is stopped, and its restart policy applies",
	"completed-jobs":        "a completed service runs again only when it changes",
	"optional-dependencies": "a failed dependency with required: false fails the rollout",
	"unset-variables":       "a variable without a value or a default is an error",
	"virtual-ip":            "a service's name resolves to one load-balanced address",
	"routing-mesh":          "a published port is open on every node, unless it has mode: host",
	"link-aliases":          "an alias in links is visible to the whole network",
	"container-name":        "container_name is only another DNS name",
}
