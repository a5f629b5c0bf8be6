// Package keys is the table of all keys that a Compose file may have, and says what becomes of
// each: honoured, warned about or refused. It reads no file.
package keys

import "github.com/gitswarm/gitswarm/swarm"

// Row says what becomes of one key of a Compose file, or of one value of it.
type Row struct {
	Key   string      // "services.*.ports[].mode": * is any name, [] an item of a list, a final .** all below, "" around a name with dots
	Value string      // "" is any value; a final * is any rest: "service:*"
	Class swarm.Class // Honoured, Warned or Refused
	Text  string      // what it means, or the reason and the way out
}

// Table is every key that is known. Keys that begin with x- may stand
// anywhere and are not read; a key that is not in the table is refused.
func Table() []Row {
	var table []Row
	for _, part := range [][]Row{
		topKeys(), containerKeys(), buildKeys(), isolationKeys(), storageKeys(), networkingKeys(), lifecycleKeys(), onChangeKeys(), httpKeys(), deployKeys(),
		networkKeys(), volumeKeys(), configKeys(), secretKeys(),
	} {
		table = append(table, part...)
	}
	return table
}

func honoured(key, text string) Row { return Row{key, "", swarm.Honoured, text} }
func warned(key, text string) Row   { return Row{key, "", swarm.Warned, text} }
func refused(key, text string) Row  { return Row{key, "", swarm.Refused, text} }

// of narrows a row to one value.
func (r Row) of(value string) Row {
	r.Value = value
	return r
}

func topKeys() []Row {
	return []Row{
		warned("version", "has no effect: the Compose Specification is not versioned; remove it"),
		honoured("name", "the stack name, unless gitswarm.yaml sets one"),
		honoured("include", "other Compose files in the repository"),
		honoured("include[].path", ""),
		honoured("include[].env_file", ""),
		honoured("include[].project_directory", ""),
		honoured("services", ""),
		honoured("services.*", ""),
		honoured("networks", ""),
		honoured("networks.*", ""),
		honoured("volumes", ""),
		honoured("volumes.*", ""),
		honoured("configs", ""),
		honoured("configs.*", ""),
		honoured("secrets", ""),
		honoured("secrets.*", ""),
		honoured("x-gitswarm", "gitswarm extensions for a stack"),
		honoured("x-gitswarm.was", "the previous name of a renamed stack, whose volumes, stored variables and keys it takes over"),
		honoured("x-gitswarm.files", "additional Compose files, relative to the stack's directory; each is merged over the previous ones"),
		honoured("x-gitswarm.generate", "variables that get a [random value](../guides/secrets.md#generated-variables) in each environment and preview"),
		honoured("x-gitswarm.generate.*", "a variable's name, with its options or no value"),
		honoured("x-gitswarm.generate.*.length", "the number of characters, from 8 to 1024; the default is 32"),
		honoured("x-gitswarm.generate.*.alphabet", "the default: a-z, A-Z and 0-9, with at least one of each").of("alphanumeric"),
		honoured("x-gitswarm.generate.*.alphabet", "a-z and 0-9, with at least one of each").of("lowercase"),
		honoured("x-gitswarm.generate.*.alphabet", "0-9 and a-f").of("hex"),
		honoured("x-gitswarm.generate.*.alphabet", "0-9").of("digits"),
		refused("x-gitswarm.generate.*.alphabet", "invalid value; use alphanumeric, lowercase, hex or digits"),
		honoured("x-gitswarm.generate.*.shared", "all stacks of an environment or preview that declare the variable as shared get the same value").of("true"),
		honoured("x-gitswarm.generate.*.shared", "").of("false"),
		refused("x-gitswarm.generate.*.shared", "must be true or false"),
		honoured("x-gitswarm.rebalance", "default for services that do not set rebalance: replicas also move to even out the load of the nodes").of("auto"),
		honoured("x-gitswarm.rebalance", "").of("never"),
		refused("x-gitswarm.rebalance", "invalid value; use auto or never"),
		honoured("x-gitswarm.http", "default for services that do not set http: their Traefik labels create no routes").of("false"),
		honoured("x-gitswarm.http", "").of("true"),
		refused("x-gitswarm.http", "must be true or false; define routes under a service's x-gitswarm"),
		honoured("x-gitswarm.kv", "default for services that do not set kv: their containers reach the stack's [key-value store](../guides/clustered-applications.md#key-value-store) at `consul:8500`").of("true"),
		honoured("x-gitswarm.kv", "").of("false"),
		refused("x-gitswarm.kv", "must be true or false"),
		refused("models.**", "models are not supported; run the model as a service"),
		refused("jobs.**", "not supported; use a service with deploy.mode: replicated-job"),
	}
}

func networkKeys() []Row {
	return []Row{
		honoured("networks.*.name", "the name that other stacks use to join the network with `external: true`; only one stack can own a name"),
		honoured("networks.*.driver", "a network is a bridge on a single node and an overlay across multiple nodes").of("overlay"),
		honoured("networks.*.driver", "a network is a bridge on a single node and an overlay across multiple nodes").of("bridge"),
		honoured("networks.*.driver", "").of("default"),
		honoured("networks.*.driver", "same as `network_mode: host`").of("host"),
		honoured("networks.*.driver", "same as `network_mode: none`").of("none"),
		refused("networks.*.driver", "this driver is not supported; use overlay, or network_mode: host"),
		honoured("networks.*.driver_opts", ""),
		honoured(`networks.*.driver_opts."com.docker.network.driver.mtu"`, "bytes"),
		honoured("networks.*.driver_opts.encrypted", "encrypts traffic between nodes whatever the cluster's default; set it to \"\" or \"true\""),
		warned(`networks.*.driver_opts."com.docker.network.bridge.name"`, "has no effect: bridge names are assigned by gitswarm"),
		honoured(`networks.*.driver_opts."com.docker.network.enable_ipv6"`, "").of("false"),
		refused(`networks.*.driver_opts."com.docker.network.enable_ipv6"`, "set enable_ipv6: true on the network instead"),
		refused("networks.*.driver_opts.*", "this option is not supported; remove it if the network does not need it"),
		honoured("networks.*.ipam", ""),
		honoured("networks.*.ipam.driver", "").of("default"),
		refused("networks.*.ipam.driver", "addresses are assigned by gitswarm; remove it"),
		honoured("networks.*.ipam.config", "one IPv4 subnet, plus one IPv6 subnet with enable_ipv6"),
		honoured("networks.*.ipam.config[].subnet", ""),
		honoured("networks.*.ipam.config[].gateway", ""),
		honoured("networks.*.ipam.config[].ip_range", "the part of the subnet from which task and service addresses are allocated"),
		honoured("networks.*.ipam.config[].aux_addresses.**", "reserved addresses, never assigned to containers"),
		refused("networks.*.ipam.options.**", "addresses are assigned by gitswarm; remove it"),
		honoured("networks.*.external", "a cluster network, or another stack's network as STACK_NETWORK or STACK/NETWORK"),
		honoured("networks.*.external.name", ""),
		honoured("networks.*.internal", ""),
		warned("networks.*.attachable", "has no effect: only stack services can join networks"),
		honoured("networks.*.enable_ipv4", "").of("true"),
		refused("networks.*.enable_ipv4", "networks without IPv4 are not supported; remove it"),
		honoured("networks.*.enable_ipv6", "each container gets an IPv6 address in addition to its IPv4 address").of("true"),
		honoured("networks.*.enable_ipv6", "").of("false"),
		refused("networks.*.enable_ipv6", "must be true or false"),
		honoured("networks.*.labels.**", ""),
		honoured("networks.*.x-gitswarm", "gitswarm extensions for a network"),
		honoured("networks.*.x-gitswarm.isolation", "services accept connections only from the services in their allow: list").of("strict"),
		refused("networks.*.x-gitswarm.isolation", "invalid value; use strict, or remove the key"),
		honoured("networks.*.x-gitswarm.encrypt", "same as driver_opts.encrypted").of("true"),
		honoured("networks.*.x-gitswarm.encrypt", "turns off encryption between nodes, which new networks have by default").of("false"),
		refused("networks.*.x-gitswarm.encrypt", "must be true or false"),
	}
}

func volumeKeys() []Row {
	return []Row{
		honoured("volumes.*.name", "the name that other stacks use to mount the volume with `external: true`; only one stack can own a name. With a template, each task gets its own directory in the volume"),
		honoured("volumes.*.driver", "").of("local"),
		honoured("volumes.*.driver", "").of("default"),
		refused("volumes.*.driver", "volume plugins are not supported; use driver: local with driver_opts to mount a network share (type: nfs) or a host directory (type: none, o: bind)"),
		honoured("volumes.*.driver_opts", "a filesystem for the node to mount as the volume; such a volume is not tied to a node"),
		honoured("volumes.*.driver_opts.type", "nfs, nfs4, cifs, smb3, tmpfs, or none for a host directory"),
		honoured("volumes.*.driver_opts.o", "mount(8) options: addr=SERVER for a network share, bind for a host directory"),
		honoured("volumes.*.driver_opts.device", ":/DIR, //SERVER/SHARE, or a host directory, which is subject to the same rules as a bind mount"),
		warned("volumes.*.driver_opts.size", "has no effect: volume size is not limited"),
		refused("volumes.*.driver_opts.*", "unknown option; the local driver supports type, o and device"),
		honoured("volumes.*.external", "a volume created with `gitswarm volume create NAME`, or another stack's volume as STACK_VOLUME or STACK/VOLUME; the stack waits until it exists"),
		honoured("volumes.*.external.name", ""),
		honoured("volumes.*.labels.**", ""),
		honoured("volumes.*.x-gitswarm", "gitswarm extensions for a volume"),
		honoured("volumes.*.x-gitswarm.was", "the previous name of a volume that was [renamed or handed over](../guides/stacks.md#move-a-database-to-another-stack): VOLUME, or STACK/VOLUME"),
	}
}

func configKeys() []Row {
	return []Row{
		honoured("configs.*.file", "a file in the repository, at most 1000 KiB"),
		honoured("configs.*.content", "inline text; variables are interpolated"),
		honoured("configs.*.environment", "the value of a variable"),
		warned("configs.*.name", "only used with `external: true`; other configs are named after the stack and their key, and containers are replaced when the content changes"),
		honoured("configs.*.external", "").of("false"),
		honoured("configs.*.external", "the content is set with `gitswarm secret set --config NAME`, where NAME is the config's `name:` or, by default, its key"),
		honoured("configs.*.external.name", ""),
		warned("configs.*.labels.**", "labels on configs are not stored"),
		honoured("configs.*.template_driver", "see [Templates](#templates)").of("golang"),
		refused("configs.*.template_driver", "invalid value; use golang"),
	}
}

func secretKeys() []Row {
	return []Row{
		honoured("secrets.*.file", "a file in the repository, at most 500 KiB"),
		honoured("secrets.*.environment", "the value of a variable"),
		warned("secrets.*.name", "only used with `external: true`; other secrets are named after the stack and their key, and containers are replaced when the content changes"),
		honoured("secrets.*.external", "").of("false"),
		honoured("secrets.*.external", "the content is set with `gitswarm secret set NAME`, where NAME is the secret's `name:` or, by default, its key"),
		honoured("secrets.*.external.name", ""),
		warned("secrets.*.labels.**", "labels on secrets are not stored"),
		refused("secrets.*.driver", "secret drivers are not supported; provide the content with file: or environment:"),
		refused("secrets.*.driver_opts.**", "secret drivers are not supported; provide the content with file: or environment:"),
		honoured("secrets.*.template_driver", "see [Templates](#templates)").of("golang"),
		refused("secrets.*.template_driver", "invalid value; use golang"),
	}
}
