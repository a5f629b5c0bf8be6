package translate

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
)

// A translation holds the state of converting a Swarm to a repository.
type translation struct {
	from Swarm
	to   Repository

	networksByID   map[string]network.Summary
	configsByID    map[string]swarm.Config
	secretsByID    map[string]swarm.Secret
	hostnames      map[string]string // by node ID
	stacks         map[string]bool   // set of Docker stack names
	sharedVolumes  map[string]bool
	sharedNetworks map[string]network.Summary // networks that belong to no stack, by name

	originals map[string][]File         // original files, for stacks that still have them
	extraKeys map[string]func(*service) // sets the keys that Swarm services lack, by Docker service name
}

// FromSwarm converts a Swarm to a repository. The output is deterministic.
func FromSwarm(from Swarm) (Repository, error) { return newTranslation(from).write() }

func newTranslation(from Swarm) *translation {
	t := &translation{
		from: from, networksByID: map[string]network.Summary{}, configsByID: map[string]swarm.Config{}, secretsByID: map[string]swarm.Secret{},
		hostnames: map[string]string{}, stacks: map[string]bool{}, sharedNetworks: map[string]network.Summary{}, extraKeys: map[string]func(*service){},
	}
	t.to.stackByDir = map[string]string{}
	for _, n := range from.Networks {
		t.networksByID[n.ID], t.networksByID[n.Name] = n, n
	}
	for _, c := range from.Configs {
		t.configsByID[c.ID] = c
	}
	for _, s := range from.Secrets {
		t.secretsByID[s.ID] = s
	}
	for _, n := range from.Nodes {
		t.hostnames[n.ID] = n.Description.Hostname
	}
	return t
}

func (t *translation) write() (Repository, error) {
	stacks := groupByStack(t.from.Services)
	t.sharedVolumes = sharedVolumes(stacks)
	for _, s := range stacks {
		t.stacks[s.dockerName] = s.dockerName != ""
	}
	t.nodes()
	for _, s := range stacks {
		if err := t.stack(s); err != nil {
			return Repository{}, fmt.Errorf("stack %s: %w", s.name, err)
		}
	}
	if len(t.sharedNetworks) > 0 {
		data, err := t.clusterNetworksFile()
		if err != nil {
			return Repository{}, err
		}
		t.to.Files = append(t.to.Files, File{Path: "gitswarm.yaml", Data: data})
	}
	t.noteUnused(stacks)
	slices.SortFunc(t.to.Files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	slices.SortStableFunc(t.to.Steps, func(a, b Step) int {
		return cmp.Or(strings.Compare(a.Reason, b.Reason), strings.Compare(a.Command, b.Command))
	})
	t.to.Steps = slices.Compact(t.to.Steps)
	return t.to, nil
}

func (t *translation) note(s *stack, text string, args ...any) {
	note := Note{Stack: s.name, Text: fmt.Sprintf(text, args...)}
	if !slices.Contains(t.to.Notes, note) {
		t.to.Notes = append(t.to.Notes, note)
	}
}

func (t *translation) step(reason, command string) {
	t.to.Steps = append(t.to.Steps, Step{reason, command})
}

// nodes adds manual steps that restore node labels and availability.
func (t *translation) nodes() {
	for _, n := range t.from.Nodes {
		args := []string{"gitswarm", "node", "label", ShellQuote(n.Description.Hostname)}
		for _, name := range sortedKeys(n.Spec.Labels) {
			args = append(args, ShellQuote(name+"="+n.Spec.Labels[name]))
		}
		if len(n.Spec.Labels) > 0 {
			t.step("node labels", strings.Join(args, " "))
		}
		if verb := map[swarm.NodeAvailability]string{swarm.NodeAvailabilityDrain: "drain", swarm.NodeAvailabilityPause: "pause"}[n.Spec.Availability]; verb != "" {
			t.step("nodes that are drained or paused", "gitswarm node "+verb+" "+ShellQuote(n.Description.Hostname))
		}
	}
}

// stack generates the directory of one stack.
func (t *translation) stack(s *stack) error {
	if files := t.originals[s.dockerName]; len(files) > 0 {
		t.copyOriginals(s, files)
		return nil
	}
	if dir := s.dir(); dir != s.name {
		s.file.Name = s.name
	}
	if s.dockerName != "" && s.name != s.dockerName {
		t.note(s, "this stack is named %s in Docker; it was renamed because gitswarm stack names must be lower case", s.dockerName)
	}
	s.file.Services = map[string]*service{}
	var images []string
	for _, from := range s.services {
		spec := from.Spec.TaskTemplate
		name := s.localName(from.Spec.Name)
		if spec.ContainerSpec == nil {
			t.note(s, "service %s was omitted because it runs a Docker plugin, not a container", name)
			continue
		}
		to := &service{Image: imageName(from.Spec.Labels[labelImage], spec.ContainerSpec.Image)}
		images = append(images, to.Image)
		s.file.Services[name] = to
		t.container(s, name, spec.ContainerSpec, to)
		t.volumes(s, name, spec.ContainerSpec.Mounts, to)
		t.configs(s, name, spec.ContainerSpec.Configs, to)
		t.secrets(s, name, spec.ContainerSpec.Secrets, to)
		t.networks(s, name, spec.Networks, to)
		to.Ports = ports(from)
		to.Deploy = t.deploy(s, name, from.Spec)
		t.swap(s, name, spec.Resources, to)
		if add := t.extraKeys[from.Spec.Name]; add != nil {
			add(to)
		}
		if log := spec.LogDriver; log != nil {
			to.Logging = &logging{Driver: log.Name, Options: log.Options}
		}
		if update := from.UpdateStatus; update != nil && (update.State == swarm.UpdateStatePaused || update.State == swarm.UpdateStateRollbackPaused) {
			t.note(s, "service %s: its last update is paused in Docker (%s). The Compose file has the new version", name, update.Message)
		}
	}
	if len(s.file.Services) == 0 {
		return nil
	}
	t.to.Stacks = append(t.to.Stacks, s.name)
	t.to.stackByDir[s.dir()] = s.name
	for _, host := range registries(images) {
		t.step("registry credentials, if required", "gitswarm registry login "+host+" -u USER")
	}
	data, err := s.file.write()
	if err != nil {
		return err
	}
	t.to.Files = append(t.to.Files, File{Path: path.Join(s.dir(), ComposeFile), Data: data, Generated: true})
	for _, name := range sortedKeys(s.files) {
		t.to.Files = append(t.to.Files, File{Path: path.Join(s.dir(), name), Data: s.files[name]})
	}
	return nil
}

var hasNameKey = regexp.MustCompile(`(?m)^name:`)

// copyOriginals adds the stack's original files to the repository. Secrets are never copied in
// plaintext.
func (t *translation) copyOriginals(s *stack, files []File) {
	t.to.Stacks = append(t.to.Stacks, s.name)
	t.to.stackByDir[s.dir()] = s.name
	t.noteDataDirs(s, files)
	for _, file := range files {
		if s.dir() != s.name && file.Path == ComposeFile && !hasNameKey.Match(file.Data) {
			file.Data = fmt.Appendf(bytes.TrimRight(file.Data, "\n"), "\n\nname: %s\n", s.name)
		}
		file.Path = path.Join(s.dir(), file.Path)
		if file.Secret != "" {
			t.step("secrets, which are not copied in plaintext; encrypt them from this directory",
				"mkdir -p "+ShellQuote(path.Dir(file.Path))+" && age -r $(gitswarm secret recipient) "+ShellQuote(file.Secret)+" > "+ShellQuote(file.Path))
			continue
		}
		if file.ReadError != "" {
			t.note(s, "%s is not copied: %s. Add the file manually", file.Path, file.ReadError)
			continue
		}
		t.to.Files = append(t.to.Files, file)
	}
}

// noteDataDirs adds a note for each bind-mounted directory in the project whose data is not copied.
func (t *translation) noteDataDirs(s *stack, files []File) {
	for _, service := range s.services {
		spec := service.Spec.TaskTemplate.ContainerSpec
		for _, m := range spec.Mounts {
			rel, ok := strings.CutPrefix(m.Source, spec.Labels[LabelWorkingDir]+"/")
			if ok && m.Type == mount.TypeBind && !slices.ContainsFunc(files, func(f File) bool { return f.Path == rel || strings.HasPrefix(f.Path, rel+"/") }) {
				t.note(s, "./%s contains data and was not copied. Migrate it with `gitswarm import move %s`, or the stack will start with an empty volume there", rel, ShellQuote(s.dockerName))
			}
		}
	}
}

func (t *translation) swap(s *stack, name string, from *swarm.ResourceRequirements, to *service) {
	if from == nil {
		return
	}
	if from.SwapBytes != nil && *from.SwapBytes < 0 {
		to.MemswapLimit = -1
	} else if from.SwapBytes != nil && from.Limits != nil {
		to.MemswapLimit = formatBytes(*from.SwapBytes + from.Limits.MemoryBytes)
	}
	if from.MemorySwappiness != nil {
		t.note(s, "service %s: the swappiness setting was omitted because gitswarm does not support it", name)
	}
}

// ports translates a service's published ports. Ports that Docker assigned dynamically keep their
// current numbers.
func ports(from swarm.Service) (all []any) {
	published := from.Endpoint.Ports
	if len(published) == 0 && from.Spec.EndpointSpec != nil {
		published = from.Spec.EndpointSpec.Ports
	}
	for _, p := range slices.SortedFunc(slices.Values(published), swarm.PortConfig.Compare) {
		protocol := string(p.Protocol)
		if protocol == "tcp" {
			protocol = ""
		}
		if p.PublishMode == swarm.PortConfigPublishModeHost || p.PublishedPort == 0 || p.Name != "" {
			to := port{Name: p.Name, Target: p.TargetPort, Published: p.PublishedPort, Protocol: protocol}
			if p.PublishMode == swarm.PortConfigPublishModeHost {
				to.Mode = "host"
			}
			all = append(all, to)
			continue
		}
		text := fmt.Sprintf("%d:%d", p.PublishedPort, p.TargetPort)
		if protocol != "" {
			text += "/" + protocol
		}
		all = append(all, text)
	}
	return all
}

// noteUnused adds a note listing the configs and secrets that are omitted because no service uses
// them.
func (t *translation) noteUnused(stacks []*stack) {
	used := map[string]bool{}
	for _, s := range stacks {
		for _, service := range s.services {
			if spec := service.Spec.TaskTemplate.ContainerSpec; spec != nil {
				for _, c := range spec.Configs {
					used[c.ConfigID] = true
				}
				for _, c := range spec.Secrets {
					used[c.SecretID] = true
				}
			}
		}
	}
	var names []string
	for _, c := range t.from.Configs {
		if !used[c.ID] && c.Spec.Labels[LabelMove] == "" {
			names = append(names, "config "+c.Spec.Name)
		}
	}
	for _, s := range t.from.Secrets {
		if !used[s.ID] {
			names = append(names, "secret "+s.Spec.Name)
		}
	}
	if slices.Sort(names); len(names) > 0 {
		t.to.Notes = append([]Note{{Text: "omitted because no service uses them: " + strings.Join(names, ", ")}}, t.to.Notes...)
	}
}
