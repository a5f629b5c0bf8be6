package reconciler

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// ignoredFields lists the fields that plans do not mention, because changing only these fields has
// no effect.
var ignoredFields = []string{
	"Name", "Services.Spec", "Services.Line",
	"Builds",            // derived from Services.Build
	"Services.BuildID",  // likewise
	"Services.PreStart", // a service never becomes a step, because their names differ

	"Services.BackupOptOut", // plans describe its effect; see TestPlanDescribesBackupAndStandbyChanges

	"Services.AwaitsPorts", // derived from the ports and routes

	"Volumes.Implicit", "Dir", // they determine implicit mounts, and plans describe those

	"Exposed", "Services.Env", "Services.SealedRest", // describe other fields

	"Services.UnsetEnv", "Services.Image.Env", // together they determine Services.Task.UnsetEnv
}

// TestPlanCoversEveryStackField changes each field of the stack types in turn. It finds them by
// reflection, so new fields are covered automatically.
func TestPlanCoversEveryStackField(t *testing.T) {
	kinds := map[string]string{
		"service": "a image=a:1", "cron job": "a image=a:1 schedule=@daily", "no replicas": "a image=a:1 replicas=0",
		"completed job": "a image=job:1 mode=replicated-job", "scaled by an operator": "a image=a:1 replicas=2",
	}
	for kind, text := range kinds {
		for _, path := range leafPaths(reflect.TypeFor[swarm.Stack](), nil) {
			if slices.ContainsFunc(ignoredFields, func(f string) bool { return strings.HasPrefix(strings.Join(path, ".")+".", f+".") }) {
				continue
			}
			build := func() *swarm.Stack {
				stack := parseStack(t, text)
				stack.Networks, stack.Volumes = []swarm.Network{{Name: "back"}}, []swarm.Volume{{Name: "data"}}
				return stack
			}
			before, after := build(), build()
			mutateField(reflect.ValueOf(after).Elem(), path)

			c := newCluster("n1", "n2")
			c.acts = []act{parseAct(t, "job:1: dies after 1s exit 0")}
			if kind == "scaled by an operator" {
				c.record.Scale = map[string]int{"a": 1}
			}
			plan := planAfter(t, c, before, after).String()
			if word := planName(path); plan == "" || !strings.Contains(plan, word) {
				t.Errorf("%s: changed %s, but the plan does not mention %q:\n%s", kind, strings.Join(path, "."), word, plan)
			}
		}
	}
}

// TestPlanListsExactlyTheChangedServices compares randomly generated stacks.
func TestPlanListsExactlyTheChangedServices(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		before, after := drawStack(rt, 1), drawStack(rt, 2)
		for _, stack := range []*swarm.Stack{before, after} {
			for i := range stack.Services {
				service := &stack.Services[i]
				service.Mode, service.DependsOn, service.MaxPerNode = swarm.Replicated, nil, 0
				if service.Schedule.Line = rapid.SampledFrom([]string{"", "@daily", "@hourly"}).Draw(rt, "schedule"); service.Schedule.Line != "" {
					service.Replicas = 0
				}
				if old, existed := before.Service(service.Name); existed && rapid.Bool().Draw(rt, "unchanged") {
					*service = old
				}
			}
		}
		plan := planAfter(t, newCluster("n1", "n2", "n3"), before, after)
		for _, name := range serviceNames {
			old, _ := before.Service(name)
			next, _ := after.Service(name)
			inPlan := slices.ContainsFunc(plan.Steps, func(step swarm.Step) bool { return step.Service == name })
			if changed := !reflect.DeepEqual(old, next); inPlan != changed {
				rt.Fatalf("service %s: changed = %t, in plan = %t:\n%s", name, changed, inPlan, plan)
			}
		}
	})
}

func TestPlanOfNeverHealthyStackUsesPreviousCommit(t *testing.T) {
	c := newCluster("n1")
	before := parseStack(t, "web image=web:1\ntidy image=tidy:1 schedule=@daily")
	c.accept("v1", before)
	c.settle()
	c.accept("v2", parseStack(t, "web image=web:1 label=new"))
	view := c.view()
	view.Previous = before
	want := "adjust shop/web: labels (l) changed\nremove shop/tidy: cron job is no longer in the stack\n"
	if got := Diff(view).String(); got != want {
		t.Errorf("got plan\n%swant\n%s", got, want)
	}
}

func TestPlanRemovesStackWithoutTasks(t *testing.T) {
	plan := Diff(View{Record: swarm.StackRecord{Name: "jobs", Removing: true}})
	if got, want := plan.String(), "remove jobs: no longer in git\n"; got != want {
		t.Errorf("plan = %q, want %q", got, want)
	}
}

// planAfter deploys the first stack and returns the plan for changing it to the second.
func planAfter(t *testing.T, c *cluster, before, after *swarm.Stack) swarm.Plan {
	for _, stack := range []*swarm.Stack{before, after} {
		for i := range stack.Services {
			spec, err := codec.Digest(stack.Services[i].Task)
			if err != nil {
				t.Fatal(err)
			}
			stack.Services[i].Spec = spec
		}
	}
	c.accept("v1", before)
	c.run(time.Hour, c.over)
	if c.record.Rollout.Phase != swarm.PhaseHealthy {
		t.Fatalf("the first stack did not become healthy:\n%s", c.out.String())
	}
	c.accept("v2", after)
	return Diff(c.view())
}

// planName returns the name that a plan uses for the field at path, or "" if any step is
// acceptable.
func planName(path []string) string {
	if path[0] == "Services" && path[1] == "Task" {
		path = path[1:]
	}
	field := path[min(1, len(path)-1)]
	switch field {
	case "Name", "Replicas":
		return ""
	case "Follows":
		return "restarts with"
	}
	return cmp.Or(composeKeys[field], strings.ToLower(field))
}

// leafPaths returns the paths of all non-struct fields reachable from a type.
func leafPaths(typ reflect.Type, path []string, outer ...reflect.Type) (all [][]string) {
	for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice {
		typ = typ.Elem()
	}
	if typ.Kind() != reflect.Struct {
		return [][]string{path}
	}
	if slices.Contains(outer, typ) { // a recursive type
		return nil
	}
	for i := range typ.NumField() {
		all = append(all, leafPaths(typ.Field(i).Type, append(slices.Clone(path), typ.Field(i).Name), append(outer, typ)...)...)
	}
	return all
}

// mutateField sets the field at path to a different value.
func mutateField(v reflect.Value, path []string) {
	switch {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		mutateField(v.Elem(), path)
	case v.Kind() == reflect.Slice:
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		mutateField(v.Index(0), path)
	case v.Kind() == reflect.Struct:
		mutateField(v.FieldByName(path[0]), path[1:])
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem()))
	case v.Kind() == reflect.String:
		v.SetString(v.String() + "x")
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.CanInt():
		v.SetInt(v.Int() + 1)
	case v.CanUint():
		v.SetUint(v.Uint() + 1)
	case v.CanFloat():
		v.SetFloat(v.Float() + 0.5)
	default:
		panic(fmt.Sprintf("mutateField does not handle %s", v.Type()))
	}
}
