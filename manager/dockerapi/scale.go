package dockerapi

import (
	"encoding/json"
	"math"
	"reflect"

	docker "github.com/moby/moby/api/types/swarm"
)

// added has the fields of a service that clients of an older API do not know, and so do
// not send back, by the version that brought them: 28 is 1.28. A name that is older in
// another place has its parent before it.
var added = map[string]int{
	"Monitor": 25, "MaxFailureRatio": 25, "ForceUpdate": 25, "TaskTemplate.Networks": 25, "TTY": 25, "OpenStdin": 25, "Hostname": 25, "Hosts": 25,
	"Groups": 25, "Healthcheck": 25, "Secrets": 25, "TmpfsOptions": 25, "PublishMode": 25,
	"RollbackConfig": 28, "Preferences": 28, "StopSignal": 28, "ContainerSpec.ReadOnly": 28, "Order": 29, "StartPeriod": 29,
	"Configs": 30, "Platforms": 30, "Runtime": 31, "GenericResources": 32, "Isolation": 35, "Init": 37,
	"Sysctls": 40, "MaxReplicas": 40, "CapabilityAdd": 41, "CapabilityDrop": 41, "Ulimits": 41, "Pids": 41, "ReplicatedJob": 41, "GlobalJob": 41,
	"StartInterval": 44, "Subpath": 45, "OomScoreAdj": 46,
}

// scaled reports whether a client changes nothing of a service but the number of replicas,
// and returns that number, or nil if it stays too. A client sends back the whole service,
// as far as it knows it.
func scaled(have *entry[docker.Service], wanted map[string]any, version int) (count *int, is bool) {
	var shown struct{ Spec map[string]any }
	_ = json.Unmarshal(serviceText(have, version, false), &shown) // it was just written
	was, asked := takeReplicas(shown.Spec), takeReplicas(wanted)
	dropUnknown(shown.Spec, wanted, "", version)
	if !reflect.DeepEqual(essence(shown.Spec), essence(wanted)) {
		return nil, false
	}
	if reflect.DeepEqual(was, asked) {
		return nil, true
	}
	number, is := asked.(float64)
	return new(int(number)), is && number == math.Trunc(number)
}

// dropUnknown removes from what a client was shown the fields that it did not send back and
// that are newer than its version.
func dropUnknown(shown, sent any, parent string, version int) {
	switch shown := shown.(type) {
	case map[string]any:
		sent, _ := sent.(map[string]any)
		for name, field := range shown {
			if essence(sent[name]) == nil && version < max(added[name], added[parent+"."+name]) {
				delete(shown, name)
			} else {
				dropUnknown(field, sent[name], name, version)
			}
		}
	case []any:
		sent, _ := sent.([]any)
		for i := range min(len(shown), len(sent)) {
			dropUnknown(shown[i], sent[i], parent, version)
		}
	}
}

// takeReplicas removes the number of replicas from a service.
func takeReplicas(spec map[string]any) any {
	mode, _ := spec["Mode"].(map[string]any)
	for kind, field := range map[string]string{"Replicated": "Replicas", "ReplicatedJob": "TotalCompletions"} {
		if of, is := mode[kind].(map[string]any); is {
			count := of[field]
			delete(of, field)
			return count
		}
	}
	return nil
}

// essence leaves out what says nothing: clients write an empty field in different ways.
func essence(value any) any {
	switch value := value.(type) {
	case map[string]any:
		kept := map[string]any{}
		for name, field := range value {
			if left := essence(field); left != nil {
				kept[name] = left
			}
		}
		if len(kept) > 0 {
			return kept
		}
	case []any:
		kept := []any{}
		for _, each := range value {
			kept = append(kept, essence(each))
		}
		if len(kept) > 0 {
			return kept
		}
	default:
		if value != nil && !reflect.ValueOf(value).IsZero() {
			return value
		}
	}
	return nil
}
