package compose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/gitsync/compose/gpus"
	"github.com/gitswarm/gitswarm/gitsync/compose/logging"
	"github.com/gitswarm/gitswarm/swarm"
)

// task is what makes the service's containers.
func (c *conversion) task(from types.ServiceConfig) (swarm.TaskSpec, error) {
	task := swarm.TaskSpec{
		Image: from.Image, User: from.User, WorkingDir: from.WorkingDir, Hostname: from.Hostname,
		StopSignal: from.StopSignal, StopGrace: 10 * time.Second, ReadOnly: from.ReadOnly,
		Init: from.Init != nil && *from.Init, TTY: from.Tty, StdinOpen: from.StdinOpen,
		ShmSize: c.byteSize(from.Name, "shm_size", int64(from.ShmSize)), Sysctls: labels(from.Sysctls),
		CapAdd: capabilities(from.CapAdd), CapDrop: capabilities(from.CapDrop),
		Privileged: from.Privileged, HostPID: from.Pid == "host", HostIPC: from.Ipc == "host", HostNet: from.NetworkMode == "host",
		Health: c.health(from), ExtraHosts: hosts(from.ExtraHosts), Ulimits: ulimits(from.Ulimits),
		Devices: c.devices(from), Networks: c.attachments(from), DNS: c.dns(from),
		Groups: c.groups(from), Share: c.share(from),
	}
	if from.Logging != nil {
		task.Logging = logging.Read(from.Logging.Driver, from.Logging.Options, func(format string, args ...any) {
			c.warnKey(from.Name, "logging.options", format, args...)
		})
	}
	if from.StopGracePeriod != nil {
		task.StopGrace = c.duration(from.Name, "stop_grace_period", time.Duration(*from.StopGracePeriod))
	}
	c.commands(&task, from)

	var err error
	if task.Isolation, err = c.isolation(from); err != nil {
		return task, err
	}
	c.checkSysctls(from.Name, task)
	if task.Env, err = c.environmentOf(from); err != nil {
		return task, err
	}
	if task.Labels, err = c.labelsOf(from); err != nil {
		return task, err
	}
	if err = c.storage(&task, from); err != nil {
		return task, err
	}
	c.templates(&task, from)
	err = c.checkFileTemplates(&task, from)
	return task, err
}

// commands keeps what an empty list means: nothing of the image's own.
func (c *conversion) commands(task *swarm.TaskSpec, from types.ServiceConfig) {
	task.Entrypoint, task.Command = from.Entrypoint, from.Command
	switch {
	case from.Entrypoint != nil && len(from.Entrypoint) == 0:
		task.Entrypoint = []string{""} // clears the image's, as in Docker's API
		if len(from.Command) == 0 {
			c.refuseKey(from.Name, "entrypoint", "an empty entrypoint requires a command")
		}
	case from.Command != nil && len(from.Command) == 0 && from.Entrypoint == nil:
		c.refuseKey(from.Name, "command", "an empty command requires an entrypoint, because the image's entrypoint is not known when the file is loaded")
	}
	if len(task.Command) == 0 {
		task.Command = nil
	}
}

// health is nil for the image's own check, and {"NONE"} for none at all. What the
// file leaves out is the image's, each field alone.
func (c *conversion) health(from types.ServiceConfig) *swarm.Healthcheck {
	check := from.HealthCheck
	if check == nil {
		return nil
	}
	if check.Disable || len(check.Test) > 0 && check.Test[0] == "NONE" {
		return &swarm.Healthcheck{Test: []string{"NONE"}}
	}

	health := &swarm.Healthcheck{}
	if len(check.Test) > 0 {
		health.Test, health.Shell = check.Test[1:], check.Test[0] == "CMD-SHELL"
		switch {
		case len(health.Test) == 0:
			c.refuseKey(from.Name, "healthcheck.test", "CMD and CMD-SHELL must be followed by a command")
		case health.Shell && len(health.Test) > 1:
			c.warnKey(from.Name, "healthcheck.test", "CMD-SHELL runs only %q, as in Docker; pass the whole command as one string, or use CMD", health.Test[0])
			health.Test = health.Test[:1]
		}
	}
	set := func(to *time.Duration, key string, value *types.Duration) {
		if value != nil && *value != 0 {
			*to = c.duration(from.Name, "healthcheck."+key, time.Duration(*value))
		}
	}
	set(&health.Interval, "interval", check.Interval)
	set(&health.Timeout, "timeout", check.Timeout)
	set(&health.StartPeriod, "start_period", check.StartPeriod)
	set(&health.StartInterval, "start_interval", check.StartInterval)
	if check.Retries != nil && *check.Retries != 0 {
		health.Retries = c.count(from.Name, "healthcheck.retries", *check.Retries)
	}
	return health
}

func capabilities(from []string) []string {
	var list []string
	for _, name := range from {
		list = append(list, strings.TrimPrefix(strings.ToUpper(name), "CAP_"))
	}
	return sorted(list)
}

// sorted is a list of which neither order nor repetition counts.
func sorted(list []string) []string {
	list = slices.Clone(list)
	slices.Sort(list)
	return slices.Compact(list)
}

func hosts(from types.HostsList) []swarm.Host {
	var list []swarm.Host
	for name, addresses := range from {
		for _, address := range addresses {
			list = append(list, swarm.Host{Name: name, Address: address})
		}
	}
	slices.SortFunc(list, func(a, b swarm.Host) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Address, b.Address))
	})
	return list
}

func ulimits(from map[string]*types.UlimitsConfig) []swarm.Ulimit {
	var list []swarm.Ulimit
	for _, name := range slices.Sorted(maps.Keys(from)) {
		limit := from[name]
		if limit == nil {
			continue
		}
		entry := swarm.Ulimit{Name: name, Soft: int64(limit.Soft), Hard: int64(limit.Hard)}
		if limit.Single != 0 {
			entry.Soft, entry.Hard = int64(limit.Single), int64(limit.Single)
		}
		list = append(list, entry)
	}
	return list
}

func (c *conversion) devices(from types.ServiceConfig) []swarm.Device {
	var list []swarm.Device
	for _, device := range from.Devices {
		if gpus.IsCDI(device.Source) {
			continue // which requests reads
		}
		if !strings.HasPrefix(device.Source, "/") {
			c.refuseKey(from.Name, "devices", "invalid device %s; use a path on the node (/dev/NAME) or a CDI GPU name (nvidia.com/gpu=0)", device.Source)
		}
		list = append(list, swarm.Device{
			Source: device.Source, Target: cmp.Or(device.Target, device.Source), Permissions: cmp.Or(device.Permissions, "rwm"),
		})
	}
	slices.SortFunc(list, func(a, b swarm.Device) int { return cmp.Compare(a.Target, b.Target) })
	return list
}

// attachments puts a service on its networks; one that names none is on the
// stack's default network.
func (c *conversion) attachments(from types.ServiceConfig) []swarm.Attachment {
	keys := slices.Sorted(maps.Keys(from.Networks))
	switch from.NetworkMode {
	case "host", "none":
		return nil
	case "bridge", "default":
		keys = []string{"default"}
	}
	var list []swarm.Attachment
	for _, key := range keys {
		c.used[key] = true
		attachment := swarm.Attachment{Network: c.networkName(key)}
		if config := from.Networks[key]; config != nil {
			attachment.Address, attachment.Address6 = config.Ipv4Address, plainSix(config.Ipv6Address)
			attachment.Aliases = slices.Clone(config.Aliases)
			slices.Sort(attachment.Aliases)
			attachment.Aliases = slices.Compact(attachment.Aliases)
		}
		list = append(list, attachment)
	}
	slices.SortFunc(list, func(a, b swarm.Attachment) int { return cmp.Compare(a.Network, b.Network) })
	return list
}

// environmentOf is the service's env files, in order, and then its
// environment.
func (c *conversion) environmentOf(from types.ServiceConfig) (map[string]string, error) {
	env, own := map[string]string{}, map[string]string{}
	for key, value := range from.Environment {
		if value != nil {
			own[key] = *value
		}
	}
	for _, envFile := range from.EnvFiles {
		data, err := c.readRequired(from.Name, "env_file", envFile.Path, maxFileBytes)
		name := inside(c.project.Dir, envFile.Path)
		isDotEnv := name == inside(c.project.Dir, ".env")
		c.secrecy.passesAll = c.secrecy.passesAll || isDotEnv
		switch {
		case !absent(err):
		case isDotEnv && (c.project.WorkTree == nil && len(c.project.Stored) > 0 || len(c.dotEnvValues()) > 0):
			err = nil
		case !bool(envFile.Required):
			continue
		case isDotEnv && c.project.WorkTree == nil:
			err = fmt.Errorf("%w; if it is not in git, store its variables with %s", err, c.importCommand(name))
		case c.project.WorkTree == nil:
			err = fmt.Errorf("%w; %s", err, encryptAdvice(name))
		}
		if err := c.refuseFile(from.Name, "env_file", err); err != nil {
			return nil, err
		}
		if isDotEnv && absent(err) {
			c.blameDotEnv("")
		}
		parse, stored := parseEnv, c.dotEnvValues()
		if envFile.Format == "raw" {
			parse = parseRawEnv
			if text := c.uncommittedDotEnv(name); text != nil { // the stored values have been unquoted and expanded
				data, stored = text, c.project.WorkTree.Overrides
			}
		}
		vars, found := c.parseEnvFileWith(parse, name, data, either(c.model.Environment, own), either(env))
		if found != nil {
			c.refuse(found.place, "services."+from.Name+".env_file", from.Name, "%s", found.text)
			c.setCode(found.code)
		}
		if isDotEnv && found == nil {
			maps.Copy(vars, stored)
		}
		c.noteEnvFile(from.Name, name, vars, own)
		maps.Copy(env, vars)
	}
	c.noteUnset(from, env)
	for _, key := range unsetVariables(from) {
		delete(env, key)
	}
	maps.Copy(env, own)
	for key := range env {
		if key == "" || strings.ContainsAny(key, "=\x00") || strings.ContainsRune(env[key], 0) {
			c.refuseKey(from.Name, "environment", "variable %q has an invalid name or value", key)
		}
	}
	return labels(env), nil
}

func (c *conversion) labelsOf(from types.ServiceConfig) (map[string]string, error) {
	all := map[string]string{}
	for _, name := range from.LabelFiles {
		data, err := c.readRequired(from.Name, "label_file", name, maxFileBytes)
		if err := c.refuseFile(from.Name, "label_file", err); err != nil {
			return nil, err
		}
		vars, found := c.parseEnvFile(inside(c.project.Dir, name), data, either(c.model.Environment), either())
		if found != nil {
			c.refuse(found.place, "services."+from.Name+".label_file", from.Name, "%s", found.text)
			c.setCode(found.code)
		}
		at, rule := c.key(from.Name, "label_file")
		c.noteUses(storedUse{Service: from.Name, at: at, rule: rule, public: true}, vars) // they may define routes
		maps.Copy(all, vars)
	}
	maps.Copy(all, from.Labels)
	return labels(all), nil
}

// refuseFile notes that a file cannot be had. It returns what no commit mends.
func (c *conversion) refuseFile(service, key string, err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[fatal](err); ok {
		return err
	}
	at, rule := c.key(service, key)
	c.refuse(at, rule, service, "%s", fmt.Sprint(err))
	return nil
}

// reloadSignals are those by which programs read their files again. Others end them.
var reloadSignals = []string{"SIGHUP", "SIGUSR1", "SIGUSR2", "SIGWINCH"}

// onChange reads x-gitswarm.on_change of a service.
func (c *conversion) onChange(service string, own extensionKeys) swarm.OnChange {
	const key = "x-gitswarm.on_change"
	given, there := own["on_change"]
	if !there {
		return swarm.OnChange{}
	}
	keys, _ := given.(map[string]any)
	text, _ := keys["signal"].(string)
	name := "SIG" + strings.TrimPrefix(strings.ToUpper(text), "SIG")
	switch {
	case text == "":
		c.refuseKey(service, key, "signal is required; use on_change: {signal: HUP}, or remove on_change")
	case !slices.Contains(reloadSignals, name):
		c.refuseKey(service, key+".signal", "%q is not a supported reload signal; use HUP, USR1, USR2 or WINCH", text)
	}
	return swarm.OnChange{Signal: name}
}
