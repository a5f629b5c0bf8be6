package compose

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/gitsync/compose/backup"
	"github.com/gitswarm/gitswarm/gitsync/compose/schedules"
	"github.com/gitswarm/gitswarm/gitsync/compose/volumes"
	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/swarm"
)

// conversion turns the project that compose-go loaded into swarm types, with all defaults filled
// in. It reports problems to the embedded loading.
type conversion struct {
	*loading
	loaded
	result      rendered
	repoBytes   int64
	used        map[string]bool     // networks that services use
	names       map[string][]string // further ones, by service
	folders     map[string]keptFolder
	volumeNames volumes.Names
	libraries   []finding // what is refused in files that are only extended
	unset       []string  // variables that services list without a value
	firstUnset  string    // the first such service
}

func (c *conversion) stack() (rendered, error) {
	c.result = rendered{Inline: map[string][]byte{}, Paths: map[string]string{}}
	c.used, c.names = map[string]bool{}, c.furtherNames()
	for _, f := range c.classes.findings {
		if f.library && f.Class == swarm.Refused {
			c.libraries = append(c.libraries, f)
		}
	}
	stack := &c.result.Stack
	stack.Name = swarm.StackName(c.project.Name)
	stack.Was = swarm.StackName(c.extension("x-gitswarm", c.model.Extensions).text("was"))

	var err error
	if c.folders, err = c.dataFolders(); err != nil {
		return rendered{}, err
	}
	c.volumeNames = volumes.Names{Taken: c.takenNames(), Wanted: c.needsVolumeName}
	for _, name := range slices.Sorted(maps.Keys(c.model.Services)) {
		service, err := c.service(c.model.Services[name])
		if err != nil {
			return rendered{}, err
		}
		stack.Services = append(stack.Services, service)
	}
	if err := c.builds(stack); err != nil {
		return rendered{}, err
	}
	backup.RefuseSecond(stack.Services, c.refuseKey)
	if err := c.routes(stack); err != nil {
		return rendered{}, err
	}
	c.closePorts(stack)
	c.analysis(stack)
	c.keyValueStore(stack)
	c.quorumGroups(stack)
	c.defaultOrders(stack)
	backup.CheckContinuous(stack.Services, c.refuseKey)
	c.imageUpdates(stack)
	c.leftOut()
	c.warnUnset()
	stack.Networks = c.networks()
	stack.Volumes = c.volumes()
	backup.ApplyStandby(stack, c.refuseKey, c.warnKey)
	volumes.SayStopFirst(*stack.WithoutPreStart(), c.warnKey)
	c.dropInheritedFindings()
	return c.result, nil
}

// leftOut keeps of the refusals of services those that count: of services
// that run, and of keys that merging has left there. It adds those that
// reached a service from elsewhere.
func (c *conversion) leftOut() {
	stands := map[string]bool{}
	c.classes.findings = slices.DeleteFunc(c.classes.findings, func(f finding) bool {
		if f.Class != swarm.Refused || f.unknown || f.Service == "" {
			return false
		}
		written := strings.TrimPrefix(withoutIndexes(f.Rule), "services."+f.Service+".") + "."
		for key := range c.refused[f.Service] {
			if _, runs := c.model.Services[f.Service]; runs && strings.HasPrefix(written, key+".") {
				stands["services."+f.Service+"."+key] = stands["services."+f.Service+"."+key] || !f.library
				return false
			}
		}
		return true
	})
	for _, name := range slices.Sorted(maps.Keys(c.model.Services)) {
		for _, key := range slices.Sorted(maps.Keys(c.refused[name])) {
			if rule := "services." + name + "." + key; !stands[rule] {
				c.refuse(c.origin(name, key), rule, name, "%s", c.refused[name][key].Text)
			}
		}
	}
}

func (c *conversion) service(from types.ServiceConfig) (swarm.Service, error) {
	if c.steps[from.Name] != nil {
		return c.preStartStep(from)
	}
	service := swarm.Service{
		Name:      from.Name,
		Line:      c.classes.at("services." + from.Name).line,
		DependsOn: dependencies(from),
	}
	if from.Image == "" && from.Build == nil {
		c.refuseKey(from.Name, "image", "image is required; add image: NAME or build: DIRECTORY")
	}
	c.deploy(&service, from)
	c.own(&service, from)
	service.UnsetEnv = unsetVariables(from)

	task, err := c.task(from)
	if err != nil {
		return swarm.Service{}, err
	}
	c.volumeNames.Give(service, task.Mounts)
	service.Task = task
	service.Backup, service.BackupOptOut = c.backup(from, task.Mounts)
	if err := c.readMask(from.Name, service.Backup); err != nil {
		return swarm.Service{}, err
	}
	service.Standby = c.standby(from)
	c.sharedNetwork(&service.Task, from)
	c.sharedNamespaces(&service.Task, from)
	service.Task.PostStart, service.Task.PreStop = c.hooks(from.Name, "post_start", from.PostStart), c.hooks(from.Name, "pre_stop", from.PreStop)
	c.fixed(&service, from)
	service.Ports = c.ports(&service.Task, from, service.Endpoint)
	service.PortNames = c.portNames(from)
	if len(task.Networks) > 0 {
		service.Names = c.names[from.Name]
	}
	c.resources(&service, from)
	return service, nil
}

func dependencies(from types.ServiceConfig) []swarm.Dependency {
	var list []swarm.Dependency
	for _, name := range slices.Sorted(maps.Keys(from.DependsOn)) {
		on := from.DependsOn[name]
		list = append(list, swarm.Dependency{
			Service: name, Condition: swarm.Condition(cmp.Or(on.Condition, string(swarm.ServiceStarted))),
			Optional: !on.Required, Restart: on.Restart,
		})
	}
	return list
}

// own reads x-gitswarm of a service.
func (c *conversion) own(service *swarm.Service, from types.ServiceConfig) {
	own := c.extension("services."+from.Name+".x-gitswarm", from.Extensions)
	service.Deadline = 10 * time.Minute
	if text := own.text("progress_deadline"); text != "" {
		deadline, err := duration.Parse(text, time.Nanosecond)
		if err != nil {
			c.refuseKey(from.Name, "x-gitswarm.progress_deadline", "%q is not a positive duration; use a value such as 5m or 90s", text)
		}
		service.Deadline = deadline
	}
	schedules.Read(service, schedules.Written{
		Own: own.text, Labels: from.Labels, Ports: len(from.Ports) > 0, Refuse: c.refuseKey, Warn: c.warnKey,
		Shares: map[string]string{"network_mode": from.NetworkMode, "pid": from.Pid, "ipc": from.Ipc},
		Scheduled: func(name string) bool {
			return c.extension(name, c.model.Services[name].Extensions).text("schedule") != ""
		},
	})
	service.RollbackGroup = own.text("rollback_group")
	service.Callers = c.callers(from, own)
	service.OnChange = c.onChange(from.Name, own)
	ofStack := c.extension("x-gitswarm", c.model.Extensions).text("rebalance")
	service.Rebalance = strings.EqualFold(cmp.Or(own.text("rebalance"), ofStack), "auto")
	service.NeverRebalance = strings.EqualFold(cmp.Or(own.text("rebalance"), ofStack), "never")
	service.Reversible = c.isTrue(from.Name, "reversible", own)
	service.Overlap = c.isTrue(from.Name, "overlap", own)
}

func (c *conversion) isTrue(service, key string, own extensionKeys) bool {
	text := own.text(key)
	value, ok := boolean.Parse(text)
	if !ok && text != "" {
		c.refuseKey(service, "x-gitswarm."+key, "invalid value %q; must be true or false", text)
	}
	return value
}

func labels(from map[string]string) map[string]string {
	if len(from) == 0 {
		return nil
	}
	return maps.Clone(from)
}

// hooks are commands that run in the container beside its program.
func (c *conversion) hooks(service, key string, from []types.ServiceHook) []swarm.Hook {
	var hooks []swarm.Hook
	for _, hook := range from {
		if len(hook.Command) == 0 {
			c.refuseKey(service, key, "command is required")
		}
		env := map[string]string{}
		for name, value := range hook.Environment {
			if value != nil {
				env[name] = *value
			}
		}
		hooks = append(hooks, swarm.Hook{Command: hook.Command, User: hook.User, WorkingDir: hook.WorkingDir, Env: labels(env)})
	}
	return hooks
}
