package names

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/contexts"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/editdistance"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// A kind is a type of named object.
type kind string

const (
	stack        kind = "stack"
	service      kind = "service"
	volume       kind = "volume"
	node         kind = "node"
	source       kind = "source"
	network      kind = "network"
	user         kind = "user"
	preview      kind = "preview"
	receiver     kind = "receiver"
	secret       kind = "secret"
	backupTarget kind = "backup target"
	savedContext kind = "context"
)

// routes lists the objects of each kind. A volume's name stays valid while it has backups or data to undo.
var routes = map[kind][]string{
	volume: {"/v1/volumes", "/v1/volumes/backups", "/v1/volumes/aside"},
	node:   {"/v1/nodes"}, source: {"/v1/sources"}, network: {"/v1/networks"}, user: {"/v1/tokens"},
	preview: {"/v1/previews"}, receiver: {"/v1/notifications"}, secret: {"/v1/secrets"}, backupTarget: {"/v1/backup-targets"},
}

// listTimeout bounds how long a list delays an error message or a completion.
const listTimeout = 5 * time.Second

type object struct {
	name  string
	id    string // optional; the API accepts it in place of name
	alias string // optional; only the CLI accepts it
}

// A catalog fetches and caches the names that the caller may list.
type catalog struct {
	app     *cli.App
	client  *cli.Client
	objects map[kind][]object
}

func newCatalog(a *cli.App) *catalog {
	return &catalog{app: a.Quiet(), objects: map[kind][]object{}}
}

// list returns the objects of the given kinds, and whether they are complete.
func (c *catalog) list(ctx context.Context, kinds ...kind) (all []object, ok bool) {
	for _, k := range kinds {
		if _, cached := c.objects[k]; !cached && c.fetch(ctx, k) != nil {
			return nil, false
		}
		all = append(all, c.objects[k]...)
	}
	return all, true
}

func (c *catalog) get(ctx context.Context, route string, out any) (err error) {
	if c.client == nil {
		if c.client, err = c.app.Client(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	return c.client.Get(ctx, route, nil, out)
}

func (c *catalog) fetch(ctx context.Context, k kind) error {
	if k == stack || k == service {
		return c.fetchStacks(ctx)
	}
	var objects []object
	if k == savedContext {
		saved, err := contexts.Read()
		if err != nil {
			return err
		}
		for _, each := range saved.Contexts {
			objects = append(objects, object{name: each.Name})
		}
	}
	for _, route := range routes[k] {
		var items []struct{ ID, Name, Hostname, Volume, StoredAs, Environment string }
		if err := c.get(ctx, route, &items); err != nil && !errors.Is(err, cli.ErrOlderDaemon) {
			return err
		}
		for _, item := range items {
			o := object{name: cmp.Or(item.Volume, item.Name, item.ID), id: item.ID}
			switch k {
			case volume, network:
				o.id, o.alias = item.StoredAs, dockerName(o.name)
				dir, isHost := hostdir.PathOf(swarm.VolumeID(o.name))
				isBackup := item.Volume != "" // it may be from before the stack was renamed, so a volume keeps its path
				if isHost && (!isBackup || !slices.ContainsFunc(objects, func(v object) bool { return v.alias == dir })) {
					o.alias = dir
				}
			case node:
				o.name = cmp.Or(item.Hostname, item.ID)
			case source:
				o.alias = cmp.Or(item.Environment, "production") // as for --env
			default:
			}
			objects = append(objects, o)
		}
	}
	c.objects[k] = objects
	return nil
}

func (c *catalog) fetchStacks(ctx context.Context) error {
	var page status.Status
	if err := c.get(ctx, "/v1/status", &page); err != nil {
		return err
	}
	var stacks, services []object
	for _, s := range slices.Concat(page.Stacks, page.Previews) {
		stacks = append(stacks, object{name: s.Name})
		for _, each := range s.Services {
			services = append(services, object{name: each.ID, alias: dockerName(each.ID)})
		}
	}
	c.objects[stack], c.objects[service] = stacks, services
	return nil
}

func dockerName(name string) string { return strings.Replace(name, "/", "_", 1) }

// exists reports whether name is one of the objects, or a replica or task of one.
func exists(objects []object, name string) bool {
	return slices.ContainsFunc(objects, func(o object) bool {
		return name == o.name || name == o.id || withoutSlot(name) == o.name
	})
}

// nearest returns the names that may have been meant. A part of STACK/NAME suggests the whole.
func nearest(objects []object, name string) (found []string) {
	bySpelling := map[string][]string{}
	for _, o := range objects {
		for _, spelling := range []string{o.name, path.Base(o.name)} {
			bySpelling[spelling] = append(bySpelling[spelling], o.name)
		}
		if !strings.Contains(name, "/") && (strings.Contains(name, "_") || !strings.Contains(o.name, "/")) {
			bySpelling[o.alias] = append(bySpelling[o.alias], o.name)
		}
	}
	for _, spelling := range editdistance.Nearest(withoutSlot(name), slices.Collect(maps.Keys(bySpelling))) {
		found = append(found, bySpelling[spelling]...)
	}
	for _, o := range objects {
		if path.Dir(o.name) == name {
			found = append(found, o.name)
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}
