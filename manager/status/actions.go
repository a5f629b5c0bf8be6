package status

import (
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Action is the structured form of a suggested command, for clients that offer it as a button or a link. The
// functions in this file build the fields and the command from the same arguments, so the two agree.
type Action struct {
	Kind   ActionKind `json:"kind" enum:"approve,retry,promote,rollback,restart,update-images,start,stop,resume,restore,view-stack,view-plan,view-logs,view-usage,view-build,view-job,view-variables,view-keys,view-node,view-volume,view-domains,view-sources,view-images" doc:"later releases may add kinds"`
	Target string     `json:"target,omitempty" doc:"the plan, stack, STACK/SERVICE, volume or node; absent to view all of them"`

	Revision string `json:"revision,omitempty" doc:"view-logs: only the output of this commit"`
	Copy     string `json:"copy,omitempty" doc:"restore: ID of the copy"`
	Node     string `json:"node,omitempty" doc:"restore: the copy's node, if several have such a copy"`
	Replicas string `json:"replicas,omitempty" doc:"restore: numbers of the replicas that get the data; absent for all"`

	command string
}

// IsZero reports whether there is nothing to offer besides a command.
func (a Action) IsZero() bool { return a.Kind == "" }

// ActionKind is an operation, or a subject to look at.
type ActionKind string

const (
	actionApprove      ActionKind = "approve"
	actionRetry        ActionKind = "retry"
	actionPromote      ActionKind = "promote"
	actionRollback     ActionKind = "rollback"
	actionRestart      ActionKind = "restart"
	actionUpdateImages ActionKind = "update-images"
	actionScale        ActionKind = "scale"
	actionStart        ActionKind = "start"
	actionStop         ActionKind = "stop"
	actionSuspend      ActionKind = "suspend"
	actionResume       ActionKind = "resume"
	actionRestore      ActionKind = "restore"

	viewStack     ActionKind = "view-stack"
	viewPlan      ActionKind = "view-plan"
	viewLogs      ActionKind = "view-logs"
	viewUsage     ActionKind = "view-usage"
	viewBuild     ActionKind = "view-build"
	viewJob       ActionKind = "view-job"
	viewVariables ActionKind = "view-variables"
	viewKeys      ActionKind = "view-keys"
	viewNode      ActionKind = "view-node"
	viewVolume    ActionKind = "view-volume"
	viewDomains   ActionKind = "view-domains"
	viewSources   ActionKind = "view-sources"
	viewImages    ActionKind = "view-images"
)

// action returns the command `gitswarm VERB TARGET ARGS...` as an action. With a kind that views, it stands for the
// page that shows the command's output or has its button.
func action[T ~string](kind ActionKind, verb string, target T, args ...string) Action {
	a := Action{Kind: kind, Target: string(target), command: strings.TrimSpace("gitswarm " + verb + " " + string(target))}
	return a.with(args...)
}

// with adds arguments that do not change what the action's button or link does, such as --wait.
func (a Action) with(args ...string) Action {
	a.command = strings.Join(append([]string{a.command}, args...), " ")
	return a
}

// commandOnly suggests a command that needs a terminal.
func commandOnly(command string) Action { return Action{command: command} }

var (
	listNodes        = action(viewNode, "node ls", "")
	listVolumes      = action(viewVolume, "volume ls", "")
	listRoutes       = action(viewDomains, "route ls", "")
	listCertificates = action(viewDomains, "cert ls", "")
	listTargets      = action(viewVolume, "backup target ls", "")
	addTarget        = action(viewVolume, "backup target add --help", "")
)

func approve(plan string) Action                { return action(actionApprove, "approve", plan) }
func retry(stack swarm.StackName) Action        { return action(actionRetry, "retry", stack) }
func rollBack(stack swarm.StackName) Action     { return action(actionRollback, "rollback", stack) }
func startStack(stack swarm.StackName) Action   { return action(actionStart, "start", stack) }
func stopStack(stack swarm.StackName) Action    { return action(actionStop, "stop", stack) }
func resume(stack swarm.StackName) Action       { return action(actionResume, "stack resume", stack) }
func inspectStack(stack swarm.StackName) Action { return action(viewStack, "inspect", stack) }
func inspectNode(name string) Action            { return action(viewNode, "node inspect", name) }
func inspectVolume(name string) Action          { return action(viewVolume, "volume inspect", name) }
func inspectSource(source swarm.SourceID) Action {
	return action(viewSources, "source inspect", source)
}

func logs[T ~string](target T) Action    { return action(viewLogs, "logs", target) }
func restart[T ~string](target T) Action { return action(actionRestart, "restart", target) }

func updateImages(stack swarm.StackName) Action {
	return action(actionUpdateImages, "restart", stack, "--pull")
}

func revisionLogs(service swarm.ServiceID, revision swarm.Revision) Action {
	a := logs(service)
	a.Revision = shortCommit(revision)
	return a.with("--revision", a.Revision)
}

// restoreCopy restores a volume from a copy. The node and the replicas may be empty.
func restoreCopy(volume, id, node, replicas string) Action {
	a := action(actionRestore, "volume restore", volume, id)
	if a.Copy, a.Node, a.Replicas = id, node, replicas; node != "" {
		a = a.with("--node", node)
	}
	if replicas != "" {
		a = a.with("--replica", replicas)
	}
	return a
}

// promote ends the stack's canaries. It is zero if none is serving.
func promote(r swarm.StackRecord) Action {
	if !r.Rollout.HoldsCanary() {
		return Action{}
	}
	return action(actionPromote, "canary promote", r.Name)
}

// endHold makes an applied stack follow git again.
func endHold(r swarm.StackRecord) Action {
	if r.RunsInDocker() || r.TakesPorts() {
		return commandOnly(r.EndHold())
	}
	return resume(r.Name)
}
