package validate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/swarm"
)

// validation is what `validate` says: of the stacks that a source would find,
// and of the files that it would pass over.
type validation struct {
	compose.Report
	PassedOver []passedOver `json:"passed_over,omitempty"`

	profiles []string                          // in place of those that each stack selects
	stored   map[string]compose.StoredVariable // stand-ins for the variables in the cluster

	used     map[string]bool  // files of stacks: another environment may pass them over
	reported map[string][]int // indexes into Files, by file and stack name
}

// passedOver is a file that looks like a stack and is none.
type passedOver struct {
	File   string `json:"file"`
	Line   int    `json:"line,omitempty"`
	Reason string `json:"reason"`
}

// add takes in another report, but for what was said before.
func (v *validation) add(more compose.Report, over []swarm.Finding) {
	if v.Files == nil {
		v.Files = []compose.FileReport{} // no null in JSON
		v.reported = map[string][]int{}
	}
	for _, file := range more.Files {
		key := file.File + "\x00" + file.Stack
		if !slices.ContainsFunc(v.reported[key], func(i int) bool { return reflect.DeepEqual(v.Files[i], file) }) {
			v.reported[key] = append(v.reported[key], len(v.Files))
			v.Files = append(v.Files, file)
		}
	}
	noted := make(map[passedOver]bool, len(v.PassedOver))
	for _, note := range v.PassedOver {
		noted[note] = true
	}
	for _, finding := range over {
		if note := (passedOver{finding.File, finding.Line, finding.Text}); !noted[note] {
			noted[note] = true
			v.PassedOver = append(v.PassedOver, note)
		}
	}
	v.PassedOver = slices.DeleteFunc(v.PassedOver, func(p passedOver) bool { return v.used[p.File] })
}

// validate judges what is at a path of this machine as a source would run it. A
// file that is named and belongs to no stack is judged by itself.
func (v *validation) validate(ctx context.Context, name, environment string) error {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // a short run with a small heap and much garbage
	// Stacks are loaded one at a time, so further threads would only spin while the loader works.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	root, below, err := worktree.FindUnpacked(name)
	if err != nil {
		return fmt.Errorf("validate: %w", err)
	}
	folder, err := gitsync.OpenFolder(root)
	if err != nil {
		return fmt.Errorf("validate %s: %w", name, err)
	}
	defer folder.Close()
	entry, err := folder.Stat(below)
	if err != nil {
		return fmt.Errorf("validate %s: %w", name, err)
	}
	folder.Omit = worktree.Uncommitted(root, below)
	tree := newWorkTree(root, folder.Omit)
	search := gitsync.Search{Path: below, Environment: environment, Rule: swarm.DiscoverAll, Repository: strings.ToLower(filepath.Base(root))}
	if below == "." || !entry.IsDir() && path.Dir(below) == "." {
		search.Path = ""
	} else if !entry.IsDir() {
		search.Path = path.Dir(below)
	}

	environments := []string{environment}
	if listed := gitsync.Environments(folder, search.Path); environment == "" && len(listed) > 0 {
		environments = listed
	}
	some := false
	for _, search.Environment = range environments {
		here, err := v.stacks(ctx, folder, tree, search, below, entry.IsDir())
		if err != nil {
			return fmt.Errorf("validate %s: %w", name, err)
		}
		some = some || here
	}
	if some {
		return nil
	}
	if !entry.IsDir() {
		alone, found, err := gitsync.Alone(folder, below, search.Repository)
		if err != nil {
			return fmt.Errorf("validate %s: %w", name, err)
		}
		if found {
			rules, err := gitsync.FindRules(folder)
			if err != nil {
				return fmt.Errorf("validate %s: %w", name, err)
			}
			return v.judge(ctx, tree, gitsync.Discovered{Stacks: []gitsync.Found{alone}, Rules: rules})
		}
		if data, err := os.ReadFile(filepath.Join(root, below)); err == nil && compose.Recognise(data) {
			return fmt.Errorf("validate %s: no service has an image; if this is an override file, list it with its base file under files: in gitswarm.yaml", name)
		}
	}
	return fmt.Errorf("validate %s: no Compose file found at or below this path", name)
}

// stacks judges the stacks of one environment: all of them, or those that a file
// belongs to. It reports whether there was something to say.
func (v *validation) stacks(ctx context.Context, folder *gitsync.Folder, tree compose.Tree, search gitsync.Search, below string, all bool) (bool, error) {
	found, err := gitsync.Discover(folder, search)
	if refused, ok := errors.AsType[*gitsync.ListingError](err); ok {
		v.add(compose.Report{Files: []compose.FileReport{refusedFile(refused.Findings)}}, nil)
		return true, nil
	}
	if err != nil {
		return false, err
	}

	if v.used == nil {
		v.used = map[string]bool{}
	}
	for _, stack := range found.Stacks {
		for _, file := range stack.Files {
			v.used[file] = true
		}
	}
	if !all && path.Base(below) != gitsync.ListingFile {
		found.Stacks = slices.DeleteFunc(found.Stacks, func(f gitsync.Found) bool { return !slices.Contains(f.Files, below) })
	}
	if !all {
		found.PassedOver = nil
	}
	some := len(found.Stacks)+len(found.PassedOver) > 0
	if nested := path.Join(search.Path, rulefile.Folder); some && search.Path != "" {
		if _, err := folder.Stat(nested); err == nil {
			const text = "policies apply only from the root of the repository: move them there, or validate a copy outside this repository"
			v.add(compose.Report{}, []swarm.Finding{{File: nested, Text: text}})
		}
	}
	return some, v.judge(ctx, tree, found)
}

// judge adds what becomes of stacks, and which files are none.
func (v *validation) judge(ctx context.Context, tree compose.Tree, found gitsync.Discovered) error {
	var projects []compose.Project
	var report compose.Report
	for _, stack := range found.Stacks {
		if len(stack.Findings) > 0 {
			report.Files = append(report.Files, refusedFile(stack.Findings))
			continue
		}
		if len(v.profiles) > 0 {
			stack.Profiles = v.profiles
		}
		projects = append(projects, compose.Project{
			Name: string(stack.Name), Dir: stack.Dir, Files: stack.Files, EnvFiles: stack.EnvFiles, Variables: stack.Variables, Profiles: stack.Profiles,
			Override: stack.Override, Stored: v.stored, EnvLint: compose.LintWorkTree,
		})
	}
	builtin, err := policy.Compile(policy.Builtin())
	if err != nil {
		return err
	}
	shared := newConflicts()
	judged, err := compose.JudgeBy(ctx, compose.Limits{}, tree, projects,
		func(stack swarm.Stack, place func(string, string) (string, int)) []swarm.Finding {
			return slices.Concat(found.Rules.Offences(stack, time.Now(), place), ungranted(builtin, stack, place),
				secondServers(stack, place), shared.add(stack, place))
		})
	if err != nil {
		return err
	}
	report.Files = append(report.Files, judged.Files...)
	reads := map[string][]string{}
	for i, file := range report.Files {
		reads[file.File], report.Files[i].Reads = append(reads[file.File], file.Reads...), nil
	}
	over := found.Unused(func(f gitsync.Found) []string {
		if len(f.Files) == 0 {
			return nil
		}
		return reads[f.Files[0]]
	})
	v.add(report, over)
	return nil
}

// ungranted warns of what a cluster refuses unless a grant allows it,
// which is not known here.
func ungranted(builtin *policy.Rules, stack swarm.Stack, place policy.Place) []swarm.Finding {
	stack.Services = slices.Clone(stack.Services)
	offered := policy.OfferDockerAPI(&stack, nil, nil, place)
	verdict, err := builtin.Judge(stack, nil, place)
	if err != nil {
		return []swarm.Finding{{Class: swarm.Warned, Text: err.Error()}}
	}
	for i := range verdict.Violations {
		verdict.Violations[i].Class = swarm.Warned
		verdict.Violations[i].Text += "; otherwise the cluster rejects the stack"
	}
	return append(offered, verdict.Violations...)
}

// refusedFile is the report of a file that keeps a stack from being found.
func refusedFile(findings []swarm.Finding) compose.FileReport {
	report := compose.FileReport{File: findings[0].File, Result: swarm.Refused, Keys: []compose.Key{}}
	for _, f := range findings {
		report.Keys = append(report.Keys, compose.Key{Key: f.Rule, Class: f.Class, File: f.File, Line: f.Line, Text: f.Text})
	}
	return report
}

// String is the validation for people.
func (v *validation) String() string {
	var b strings.Builder
	if len(v.Files) == 0 && len(v.PassedOver) > 0 {
		b.WriteString("no stack found\n")
	} else {
		b.WriteString(v.Report.String())
	}
	for _, over := range v.PassedOver {
		place := over.File
		if over.Line > 0 {
			place = fmt.Sprintf("%s:%d", over.File, over.Line)
		}
		fmt.Fprintf(&b, "%s: skipped: %s\n", place, over.Reason)
	}
	return b.String()
}
