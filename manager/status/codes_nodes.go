package status

import "github.com/gitswarm/gitswarm/swarm"

// The codes of problems with nodes, the network and the floating IP.
var (
	codeNodeDown = define(Definition{
		Code: "node-down", Kind: "NODE", Severity: Critical, Event: swarm.NewsNodeLost,
		Meaning: "The node has stopped sending heartbeats.",
		Remedy: "Start the host and its daemon, or repair the network. If it is gone for good, remove it with " +
			"`gitswarm node rm`.",
	})
	codeNodeOff = define(Definition{
		Code: "node-off", Kind: "NODE", Severity: Info,
		Meaning: "A drained node is shut down.",
		Remedy:  "Start and activate it after the maintenance, or remove it.",
	})
	codeNodeUnknown = define(Definition{
		Code: "node-unknown", Kind: "NODE", Severity: Warning, Delay: WaitingAlertDelay,
		Meaning: "The node has not reported to the current leader yet.",
		Remedy:  "Wait. After an election, each node reports or is marked as down within the heartbeat timeout.",
	})
	codeNodeDraining = define(Definition{
		Code: "node-draining", Kind: "NODE", Severity: Info,
		Meaning: "A drained node still runs tasks.",
		Remedy:  "Wait, or see with `gitswarm node ps` why they cannot move.",
	})
	codeNodeCloned = define(Definition{
		Code: "node-cloned", Kind: "NODE", Severity: Warning,
		Meaning: "Another host uses this node's identity.",
		Remedy:  "On the clone, run `gitswarm leave --force` and join again.",
	})
	codeDiskLow = define(Definition{
		Code: "disk-low", Kind: "NODE", Severity: Warning,
		Meaning: "The node is low on disk space.",
		Remedy:  "Move or delete the data that the problem names. If it names none, run `gitswarm image prune`, delete files or enlarge the disk.",
	})
	codeTaskRejected = define(Definition{
		Code: "task-rejected", Kind: "NODE", Severity: Warning,
		Meaning: "The node could not start a task, usually because an image pull failed.",
		Remedy:  "Check the node's access to the registry, and the credentials.",
	})
	codeNodeUnserved = define(Definition{
		Code: "node-unserved", Kind: "NODE", Severity: Critical, Event: swarm.NewsDegraded,
		Meaning: "The node could not configure the network for a service.",
		Remedy:  "Run `gitswarm doctor` on the node.",
	})
	codePortInUse = define(Definition{
		Code: "port-in-use", Kind: "NODE", Severity: Warning,
		Meaning: "Another process listens on a published port.",
		Remedy:  "Stop that process, or publish a different port.",
	})
	codeHTTPPortInUse = define(Definition{
		Code: "http-port-in-use", Kind: "NODE", Severity: Warning,
		Meaning: "The reverse proxy cannot listen on its port.",
		Remedy:  "Free the port, or set `http_listen` and `https_listen` in the daemon's configuration.",
	})
	codeAPIPortInUse = define(Definition{
		Code: "api-port-in-use", Kind: "NODE", Severity: Warning,
		Meaning: "The manager cannot listen on the address of the remote API.",
		Remedy:  "Free the port, or choose another address with `gitswarm cluster set --api-listen`.",
	})
	codePathBlocked = define(Definition{
		Code: "path-blocked", Kind: "NODE", Severity: Critical, Event: swarm.NewsDegraded,
		Meaning: "Container traffic between two nodes is dropped.",
		Remedy:  "Open the UDP port that the message names in every firewall between the nodes.",
	})
	codePathProbing = define(Definition{
		Code: "path-probing", Kind: "WAIT", Severity: Info,
		Meaning: "A path between two nodes that the stack needs has begun to lose probes.",
		Remedy:  "Wait a few seconds. The path either recovers or is reported as `path-blocked`.",
	})
	codeSubnetOverlap = define(Definition{
		Code: "subnet-overlap", Kind: "NODE", Severity: Warning,
		Meaning: "A container network overlaps one of the node's routes.",
		Remedy:  "Rename the network to give it a new subnet.",
	})
	codeFloatingIPDown = define(Definition{
		Code: "floating-ip-down", Kind: "DOWN", Severity: Critical, Event: swarm.NewsDown,
		Meaning: "No node serves the floating IP.",
		Remedy:  "Start or activate an eligible node. `gitswarm node inspect` shows why a node cannot hold the address.",
	})
	codeFloatingIPDegraded = define(Definition{
		Code: "floating-ip-degraded", Kind: "WARN", Severity: Warning, Event: swarm.NewsDegraded,
		Meaning: "The floating IP cannot move to some nodes.",
		Remedy:  "Fix the cause that the message names before the holder fails.",
	})
)
