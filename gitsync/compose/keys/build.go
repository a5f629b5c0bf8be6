package keys

// buildKeys returns the keys of a service's build section. They apply only if the service is built.
func buildKeys() []Row {
	const (
		build        = "services.*.build"
		unprivileged = "builds cannot have extra privileges; remove the key, or build the image in CI"
		localCache   = "has no effect: the build cache is kept on the node that builds"
		mountOption  = "has no effect: set it in the Dockerfile, as an option of `RUN --mount=type=secret`"
		attestation  = "has no effect: attestations are not generated"
	)
	return []Row{
		honoured(build, "the cluster [builds the image](../guides/images.md); with `image:`, only if `pull_policy` is `build`"),
		honoured(build+".context", "a directory in the repository"),
		honoured(build+".dockerfile", "relative to the context"),
		honoured(build+".dockerfile_inline", ""),
		honoured(build+".args.**", "values from encrypted files are refused; use `secrets`"),
		honoured(build+".target", ""),
		honoured(build+".additional_contexts.**", "directories in the repository, `docker-image://IMAGE` or `service:NAME`"),
		honoured(build+".secrets", "available to `RUN --mount=type=secret`"),
		honoured(build+".secrets[].source", ""),
		honoured(build+".secrets[].target", "the secret's ID in the Dockerfile; default: its name"),
		warned(build+".secrets[].uid", mountOption),
		warned(build+".secrets[].gid", mountOption),
		warned(build+".secrets[].mode", mountOption),
		honoured(build+".labels.**", ""),
		honoured(build+".platforms", "only platforms that a node has; there is no emulation"),
		honoured(build+".no_cache", "a build runs every step again; an unchanged service is rebuilt only by `gitswarm restart --no-cache`"),
		honoured(build+".extra_hosts.**", ""),
		honoured(build+".shm_size", ""),
		honoured(build+".network", "").of("default"),
		honoured(build+".network", "`RUN` steps have no network").of("none"),
		warned(build+".network", "has no effect: a build has its own network, without access to the node or to stacks"),
		warned(build+".no_cache_filter", "has no effect: use no_cache, which applies to all stages"),
		warned(build+".cache_from", localCache),
		warned(build+".cache_to", localCache),
		warned(build+".pull", "has no effect: base images stay pinned until `gitswarm restart --pull`"),
		warned(build+".tags", "has no effect: built images are not pushed to a registry"),
		warned(build+".isolation", "has no effect on Linux"),
		warned(build+".ulimits.**", "has no effect: run `ulimit` in the step that needs it"),
		warned(build+".provenance", attestation),
		warned(build+".sbom", attestation),
		refused(build+".ssh.**", "builds have no SSH agent; pass a deploy key with build.secrets instead"),
		honoured(build+".privileged", "").of("false"),
		refused(build+".privileged", unprivileged),
		refused(build+".entitlements", unprivileged),
	}
}
