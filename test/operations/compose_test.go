package operations

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// hostDir is where each node has its own directory for bind mounts.
const hostDir = "/mnt"

// suffix is empty in production. Names that must differ between environments contain it.
const suffix = "${SUFFIX:-}"

// files renders a repository that production may deploy.
func (w *world) files(r repository) map[string]string {
	w.noteNames(r)
	w.noteRoles(r)
	return w.render(r)
}

func (w *world) noteNames(r repository) {
	for name, s := range r.services() {
		w.names[s["id"]] = append(w.names[s["id"]], name)
	}
}

func (w *world) render(r repository) map[string]string {
	files := map[string]string{}
	for name, st := range r.stacks {
		files[name+"/compose.yaml"] = w.compose(r, name)
		override := ""
		for _, serviceName := range sortedKeys(st.services) {
			s := st.services[serviceName]
			if s.has("override") {
				override += fmt.Sprintf("  %s: {ports: [\"${PORTS:-2}%s:80\"]}\n", serviceName, s["override"])
			}
			if s.has("build") {
				files[name+"/"+serviceName+"/Dockerfile"] = "FROM " + w.image(s.imageName(), s["tag"]) + "\nENV BUILT=" + s["build"] + "\n"
			}
			if s.has("files") {
				files[name+"/"+serviceName+"-files/.level"] = s["level"]
			}
			if s["volume"] == gitDirectory {
				files[name+"/"+s.rowsDir()+"/"+committedFile] = s["level"]
			}
			if s.has("mask") {
				files[name+"/"+serviceName+".mask"] = s["mask"]
			}
			if s.has("encrypted") {
				files[name+"/secret.env"] = w.encryptedFile()
			}
		}
		if override != "" {
			files[name+"/compose.override.yaml"] = "services:\n" + override
		}
		if text := previewOverride(st); text != "" {
			files[name+"/preview.yaml"] = text
		}
		if r.invalid == name {
			files[name+"/compose.yaml"] += "}\n"
		}
		if w.local { // a second project file, and a .env, as developers have them
			files[name+"/.env"] = "EDITOR=vi\n"
			files[name+"/compose.test.yaml"] = fmt.Sprintf("services: {test: {image: %q, volumes: [\"scratch:/s\"]}}\nvolumes: {scratch: {}}\n",
				w.image("app", "1"))
		}
	}
	if r.listed {
		files["gitswarm.yaml"] = environments(r)
	}
	if w.forge != nil {
		files["gitswarm.yaml"] += forgeSetting
	}
	if w.previews != nil {
		files["gitswarm.yaml"] += previewSetting(r)
	}
	if r.readme != "" {
		files["README.md"] = r.readme
	}
	return files
}

func (w *world) image(name, tag string) string { return w.cluster.registry() + "/" + name + ":" + tag }

func environments(r repository) string {
	text := "environments:\n  production:\n"
	if r.closed {
		text += fmt.Sprintf("    windows: [{days: %s}]\n", strings.ToLower(time.Now().UTC().AddDate(0, 0, 3).Format("Mon")))
	}
	text += "    stacks:\n"
	for _, name := range sortedKeys(r.stacks) {
		entry := name
		if first := r.deployedBefore(name); first != nil {
			entry += fmt.Sprint(", after: ", first)
		}
		text += fmt.Sprintf("      - {path: %s}\n", entry)
	}
	if r.staging {
		text += "  staging:\n    stacks:\n"
		for _, name := range sortedKeys(r.stacks) {
			text += fmt.Sprintf("      - {path: %s, name: %[1]s%s, variables: {SUFFIX: %[2]q, PORTS: \"1\"}}\n", name, stagingSuffix)
		}
	}
	return text
}

type object = map[string]any

// compose renders a stack. The variables SERVICE and IDENTITY identify the containers of each service.
func (w *world) compose(r repository, name string) string {
	st := r.stacks[name]
	top := map[string]object{"volumes": {}, "secrets": {}, "networks": {}, "x-gitswarm": {}}
	if st.was != "" {
		top["x-gitswarm"]["was"] = st.was + suffix
	}
	text := "services:\n"
	for _, serviceName := range sortedKeys(st.services) {
		s := st.services[serviceName]
		keys := serviceKeys(name, serviceName, s, top)
		keys["volumes"] = mounts(st, s, top["volumes"])
		migrationKeys(name, st, s, keys)
		if r.generates {
			top["x-gitswarm"]["generate"] = object{generatedName: object{}}
			keys["environment"].(object)[generatedName] = "${" + generatedName + "}"
		}
		if w.previews != nil {
			previewKeys(s, keys["environment"].(object))
		}
		if shared := sharedVolume(st, s); shared != "" {
			keys["environment"].(object)["SHARED"] = shared
		}
		if backup, ok := keys["x-gitswarm"].(object)["backup"].(object); ok && w.sites != nil {
			backup["keep"] = keepVolumeBackups
		}
		if s.has("files") {
			keys["volumes"] = append(mounts(st, s, top["volumes"]), "./"+serviceName+"-files:/files:ro")
		}
		switch {
		case s.has("build"):
			keys["build"] = serviceName
		case s.has("tagvar"):
			keys["image"] = w.image(s.imageName(), "${TAG:-"+s["tag"]+"}")
		default:
			keys["image"] = w.image(s.imageName(), s["tag"])
		}
		if r.plain {
			plainKeys(s, keys)
		}
		text += "  " + serviceName + ":\n" + yaml("    ", keys)
		if s.has("cron") {
			text += w.cronJob(name, serviceName, s)
		}
	}
	for _, section := range sortedKeys(top) {
		if len(top[section]) > 0 {
			text += section + ":\n" + yaml("  ", top[section])
		}
	}
	return text
}

func yaml(indent string, keys object) (text string) {
	for _, key := range sortedKeys(keys) {
		value, _ := json.Marshal(keys[key])
		text += fmt.Sprintf("%s%s: %s\n", indent, key, value)
	}
	return text
}

func serviceKeys(stackName, name string, s service, top map[string]object) object {
	env := object{
		"SERVICE": stackName + suffix + "/" + name, "IDENTITY": s["id"] + suffix, "ROLE": s["image"], "LEVEL": s["level"],
		"PASSWORD": "${PASSWORD:-none}",
	}
	own, brief := object{}, object{"monitor": "100ms"}
	deploy := object{"update_config": brief, "rollback_config": brief}
	keys := object{
		"environment": env, "deploy": deploy, "x-gitswarm": own, "stop_grace_period": "100ms", "restart": "always",
		"healthcheck": object{
			"test":     []string{"CMD", "/busybox", "test", "-e", "/tmp/up"},
			"interval": "1h", "start_period": "5m", "start_interval": "300ms",
		},
	}
	if s.inWorkTree() {
		env["DATA_DIR"] = "${PWD}" + s["volume"][1:]
	}
	if s.isServer() {
		env["SERVER"] = serverImage
	}
	for attribute := range s {
		switch attribute {
		case "mode": // the container exits if this is "crash"
			env["MODE"] = "${MODE:-ok}"
		case "files": // the level is in a mounted directory, so a change of it changes only that
			delete(env, "LEVEL")
		case "source":
			env["SOURCE_DIR"] = "${PWD}"
		case "unused":
			env["UNUSED"] = unusedPath
		case "privileged":
			keys["privileged"] = true
		case "encrypted":
			keys["env_file"] = "secret.env"
		case "secret":
			keys["secrets"], top["secrets"]["api_key"] = []string{"api_key"}, object{"external": true}
		case "pre_start":
			keys["pre_start"] = []object{{"command": oneOffCommand}}
		case "canary":
			deploy["replicas"], own["canary"] = 2, object{"duration": "1h"}
		case "start-first":
			deploy["update_config"] = object{"monitor": "100ms", "order": "start-first"}
		case "network": // of another stack
			if other := s["network"]; other != stackName {
				env["NETWORK_OF"], keys["networks"] = other+suffix, []string{"default", other}
				top["networks"][other] = object{"external": true, "name": other + suffix + "_default"}
			}
		case "kv":
			top["x-gitswarm"]["kv"] = true
		}
	}
	replicaKeys(s, keys)
	webKeys(s, keys)
	if s.ownsVolume() && s.has("backup") {
		own["backup"] = object{"keep": 20}
	}
	if s.canHaveStandby() && (s.has("standby") || s.has("failover")) {
		own["standby"] = object{"interval": "20s"}
	}
	if s.canHaveStandby() && s.has("failover") {
		own["failover"] = object{"max_data_loss": "5m"}
	}
	seedKeys(name, s, keys)
	return keys
}

// replicaKeys adds the keys for replicas, their placement and their quorum group.
func replicaKeys(s service, keys object) {
	env, deploy, placement := keys["environment"].(object), keys["deploy"].(object), object{}
	if s.has("replicas") {
		deploy["replicas"], env["SLOT"] = json.Number(s["replicas"]), "{{.Task.Slot}}"
	}
	if s.has("quorum") {
		env["QUORUM"], env["SLOT"] = s.quorum(), "{{.Task.Slot}}"
		keys["x-gitswarm"].(object)["quorum"] = s.quorum()
	}
	if s.has("zones") {
		env["ZONES"], placement["preferences"] = "spread", []object{{"spread": "node.labels.zone"}}
	}
	if s.needsOwnNodes() {
		placement["max_replicas_per_node"] = 1
	}
	if len(placement) > 0 {
		deploy["placement"] = placement
	}
}

// mounts returns a service's mounts, and declares their volumes.
func mounts(st stack, s service, declared object) []string {
	list, volume := []string{}, s["volume"]
	inEnvironment := strings.NewReplacer("/", suffix+"/").Replace
	switch {
	case s.declaresNoVolume():
		list = s.undeclaredMounts()
	case s.onHost():
		list = append(list, volume+suffix+":/data")
	case s.ownsVolume():
		if declared[volume] = (object{}); s.has("was") {
			declared[volume] = object{"x-gitswarm": object{"was": inEnvironment(s["was"])}}
		}
		if s.has("slots") {
			declared[volume].(object)["name"] = strings.TrimRight(s["id"], "x") + "-{{.Task.Slot}}" // a move keeps it
		}
		if s.has("location") {
			declared[s["id"]+"-spare"] = object{}
			volume = fmt.Sprintf("${LOCATION_%s:-%s}", s["id"], volume)
		}
		list = append(list, volume+":/data")
	case s.has("volume"):
		declared[s["id"]+"-external"] = object{"external": true, "name": inEnvironment(volume)}
		list = append(list, s["id"]+"-external:/data")
	}
	if s.has("unused") {
		list = append(list, unusedPath)
	}
	if s.has("source") {
		list = append(list, ".:/src")
	}
	if s.has("needy") { // the container exits at its start during an outage of what it depends on
		list = append(list, hostDir+"/flags:/flags:ro")
	}
	if shared := sharedVolume(st, s); shared != "" {
		list = append(list, shared+":/shared")
	}
	return list
}

// sharedVolume returns the database's volume that a service mounts too, or "".
func sharedVolume(st stack, s service) string {
	for _, name := range sortedKeys(st.services) {
		if other := st.services[name]; s.has("shares") && other.ownsVolume() && other["image"] == "db" {
			return other["volume"]
		}
	}
	return ""
}
