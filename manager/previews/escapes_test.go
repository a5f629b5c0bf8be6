package previews_test

import (
	"errors"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestAPreviewReachesNeitherNodesNorProduction: each line is refused where it stands in the
// Compose file, with the way out.
func TestAPreviewReachesNeitherNodesNorProduction(t *testing.T) {
	judge, err := policy.Compile(policy.Builtin())
	if err != nil {
		t.Fatal(err)
	}
	cases := []struct{ says, service, rest string }{
		// Data of production
		{says: "volume shop/data is external", service: "volumes: [data:/data]", rest: "volumes: {data: {external: true, name: shop/data}}"},
		{says: "volume shop/data is external", service: "volumes: [data:/data]", rest: "volumes: {data: {external: true, name: shop_data}}"},
		{says: "no volumes with driver_opts", service: "volumes: [data:/data]", rest: "volumes: {data: {driver_opts: {type: nfs, o: addr=10.0.0.5, device: \":/srv\"}}}"},
		{says: "no volumes with driver_opts", service: "volumes: [data:/data]", rest: "volumes: {data: {driver_opts: {type: none, o: bind, device: /srv/data}}}"},
		{says: "no folders of the nodes (/srv/data)", service: "volumes: [/srv/data:/data:ro]"},
		{says: "is neither STACK_NAME nor STACK/NAME", service: "volumes: [data:/data]", rest: "volumes: {data: {external: true, name: \"shop_data-{{.Task.Slot}}\"}}"},
		{says: "outside of the volume", service: "volumes: [{type: volume, source: data, target: /data, volume: {subpath: ../../shop/data}}]", rest: "volumes: {data: {}}"},
		{says: "containers that gitswarm does not run have no volumes", service: "volumes_from: [\"container:shop_db\"]"},
		{says: "may not read the external secret db_password", service: "secrets: [db_password]", rest: "secrets: {db_password: {external: true}}"},
		{says: "may not read the external secret db_password", service: "secrets: [mine]", rest: "secrets: {mine: {external: true, name: db_password}}"},
		{says: "may not read the external config site", service: "configs: [site]", rest: "configs: {site: {external: true}}"},

		// Files outside of the repository
		{says: "is outside of the repository; only files of the repository", service: "env_file: ../../shop.env"},
		{says: "is outside of the repository; only files of the repository", service: "extends: {file: ../../production.yaml, service: web}"},
		{says: "is outside of the repository; only files of the repository", service: "configs: [site]", rest: "configs: {site: {file: ../../../etc/passwd}}"},
		{says: "is a file of one machine", service: "secrets: [key]", rest: "secrets: {key: {file: /etc/shadow}}"},
		{says: "is outside of the repository; only files of the repository", rest: "include: [../../production/compose.yaml]"},
		{says: "is on another machine", rest: "include: [\"https://git.example.org/shop.git\"]"},

		// Host names and ports of production
		{says: "no ports of the nodes (8080)", service: "ports: [{target: 80, published: 8080, mode: host}]"},
		{says: "answers at every host name", service: "x-gitswarm: {http: '*'}"},
		{says: "answers at every host name", service: "labels: {traefik.enable: \"true\", traefik.http.routers.web.rule: \"HostRegexp(`^shop`)\"}"},
		{says: "answers at every host name", service: "labels: {traefik.enable: \"true\", traefik.http.routers.web.rule: \"Host(`a.example.org`) || Header(`Host`, `shop.example.org`)\"}"},

		// Rights over machines
		{says: "no devices of the nodes (/dev/ttyUSB0)", service: "devices: [/dev/ttyUSB0]"},
		{says: "no GPUs", service: "deploy: {resources: {reservations: {devices: [{driver: nvidia, count: 1, capabilities: [gpu]}]}}}"},
		{says: "nodes have few of (licence)", service: "deploy: {resources: {reservations: {generic_resources: [{discrete_resource_spec: {kind: licence, value: 1}}]}}}"},
		{says: "is part of the node itself", service: "volumes: [/etc:/data]"},
		{says: "hands the whole node", service: "volumes: [/var/run/docker.sock:/var/run/docker.sock]"},
		{says: "passes mounts", service: "volumes: [{type: bind, source: /srv, target: /srv, bind: {propagation: rshared}}]"},
		{says: "privileged: true", service: "privileged: true"},
		{says: "network_mode: host", service: "network_mode: host"},
		{says: "pid: host", service: "pid: host"},
		{says: "ipc: host", service: "ipc: host"},
		{says: "uts: host", service: "uts: host"},
		{says: "cgroup: host", service: "cgroup: host"},
		{says: "is a control group of the node", service: "cgroup_parent: system.slice"},
		{says: "is no service of the stack; write service:NAME, or use a network", service: "network_mode: \"container:shop_web\""},
		{says: "is no service of the stack; write service:NAME, or host", service: "pid: \"container:shop_web\""},
		{says: "NET_ADMIN", service: "cap_add: [NET_ADMIN]"},
		{says: "devices of the node that devices: does not name", service: "device_cgroup_rules: [\"c 189:* rmw\"]"},
		{says: "seccomp=unconfined", service: "security_opt: [seccomp=unconfined]"},
		{says: "file or socket of its own", service: "logging: {driver: syslog, options: {syslog-address: \"unix:///run/shop.sock\"}}"},
		{says: "privileged hooks", service: "post_start: [{command: id, privileged: true}]"},
		{says: "no such socket", service: "use_api_socket: true"},
	}
	var texts []string
	for _, c := range cases {
		texts = append(texts, "services:\n  web:\n    image: web\n    "+c.service+"\n"+c.rest+"\n")
	}
	for i, result := range loadAll(t, texts...) {
		c, loaded := cases[i], result.Loaded
		var refused []swarm.Finding
		if failed, is := errors.AsType[*compose.Error](result.Err); is {
			refused = failed.Findings
		} else {
			verdict, err := judge.Judge(loaded.Stack, nil, loaded.Place)
			if err != nil {
				t.Fatal(err)
			}
			made := previews.Make(previews.Asked{Name: "pr-42", Stack: loaded.Stack, Rules: rules(), Place: loaded.Place})
			refused = append(made.Refused, previews.Ungranted(verdict.Violations)...)
		}
		at := slices.IndexFunc(refused, func(f swarm.Finding) bool { return f.Class == swarm.Refused && strings.Contains(f.Text, c.says) })
		if at < 0 {
			t.Errorf("%s %s: refused is %+v, want %q", c.service, c.rest, refused, c.says)
			continue
		}
		f := refused[at]
		if remedy := result.Err != nil || strings.Contains(f.Text, "; "); path.Base(f.File) != "compose.yaml" || f.Line < 2 || strings.Contains(f.Text, "allow:") || !remedy {
			t.Errorf("%s %s: finding %+v has no file, line or remedy", c.service, c.rest, f)
		}
	}
}
