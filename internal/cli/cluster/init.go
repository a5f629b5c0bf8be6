package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/stack"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// sourceFlags say which repository to watch and how to open it.
type sourceFlags struct {
	repo, branch, path, environment     string
	user, tokenFile, sshKey, knownHosts string
	appID, appKey, credentialFrom       string
	poll                                time.Duration
	yes                                 bool
	wait                                cli.WaitFlags

	fetchHint string // added to the error if the first sync fails
	undo      bool   // remove the source if its first sync fails
}

func (f *sourceFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.repo, "repo", "", "git repository: . for this checkout, an absolute path, file://, http(s)://, ssh:// or user@host:path")
	flags.BoolVarP(&f.yes, "yes", "y", false, "approve the first deployment immediately")
	f.addReach(cmd)
	f.wait.Add(cmd)
}

// addReach adds what can be changed later.
func (f *sourceFlags) addReach(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.branch, "branch", "", "branch to deploy (default: the remote's HEAD)")
	flags.StringVar(&f.path, "path", "", "directory within the repository")
	flags.StringVar(&f.environment, "environment", "", "environment to deploy, as defined in the repository's gitswarm.yaml")
	flags.StringVar(&f.user, "git-user", "", "user name for HTTP(S) authentication")
	flags.StringVar(&f.tokenFile, "git-token-file", "", "file containing an access token or password for HTTP(S) authentication")
	flags.StringVar(&f.appID, "github-app-id", "", "app ID or client ID of a GitHub App to authenticate as, instead of a token")
	flags.StringVar(&f.appKey, "github-app-key", "", "file containing the GitHub App's private key")
	flags.StringVar(&f.sshKey, "git-ssh-key", "", "file containing an SSH private key (deploy key)")
	flags.StringVar(&f.knownHosts, "known-hosts", "", "known_hosts file with the SSH host keys to trust")
	flags.DurationVar(&f.poll, "poll", 0, "polling interval for a remote repository (default: 30s)")
}

func initCommand(a *cli.App) *cobra.Command {
	flags := sourceFlags{undo: true}
	var beginning beginFlags
	cmd := &cobra.Command{
		Use:   "init [--repo URL]",
		Short: "Create a cluster and connect it to a git repository",
		Long: "Create a cluster with this host as its first manager, unless the host is already in a cluster.\n\n" +
			"With --repo, the cluster watches a git repository and deploys its Compose stacks (GitOps). The command\n" +
			"lists the stacks that it found and what they would start. gitswarm deploys nothing until you run\n" +
			"`gitswarm approve`. To approve the deployment immediately, pass --yes.\n\n" +
			"With --repo ., the cluster follows the remote, branch and directory of the current checkout, or its local\n" +
			"commits if it has no remote. If the repository cannot be read, neither a cluster nor a source is created.",
		Example: "  gitswarm init --advertise 10.0.0.1\n" +
			"  gitswarm init --repo https://example.com/team/stacks.git --git-token-file token\n" +
			"  gitswarm init --repo git@example.com:team/stacks.git --git-ssh-key deploy_key --known-hosts known_hosts\n" +
			"  gitswarm init --repo /srv/git/stacks.git --env production --yes --wait",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			request, err := flags.prepare(cmd.Context(), a)
			if err != nil {
				return err
			}
			begun, err := beginCluster(cmd.Context(), a, cmd, beginning, flags.repo)
			if err != nil {
				return err
			}
			if begun != nil && flags.repo == "" {
				return showBegun(cmd.Context(), a, *begun)
			}
			return addSource(cmd.Context(), a, flags, request, begun, !beginning.forceNew)
		},
	}
	beginning.add(cmd)
	flags.add(cmd)
	return a.ListFlags(cmd)
}

func showBegun(ctx context.Context, a *cli.App, begun control.Beginner) error {
	if err := a.Show(begun, func(bool) { writeBegun(a, a.Stdout, begun) }); err != nil {
		return err
	}
	client, err := a.Client()
	if err == nil {
		new(cli.HostWarnings).Print(ctx, a, client)
	}
	return err
}

// prepare does everything that can fail before the cluster is changed.
func (f *sourceFlags) prepare(ctx context.Context, a *cli.App) (control.SourceRequest, error) {
	if err := f.resolveCheckout(ctx, a); err != nil {
		return control.SourceRequest{}, err
	}
	return f.request()
}

// request reads the files that the flags name.
func (f sourceFlags) request() (control.SourceRequest, error) {
	token, err1 := cli.ReadSmallFile(f.tokenFile)
	key, err2 := cli.ReadSmallFile(f.sshKey)
	hosts, err3 := cli.ReadSmallFile(f.knownHosts)
	appKey, err4 := cli.ReadSmallFile(f.appKey)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return control.SourceRequest{}, err
	}
	return control.SourceRequest{
		URL: f.repo, Branch: f.branch, Path: f.path, Environment: f.environment, Approved: f.yes,
		PollSeconds: int(f.poll.Seconds()), Username: f.user, Password: strings.TrimSpace(token), SSHKey: key, KnownHosts: hosts,
		GitHubAppID: f.appID, GitHubAppKey: appKey, CredentialFrom: f.credentialFrom,
	}, nil
}

// began is what `init` and `source add` show: the cluster if it just began,
// and the source.
type began struct {
	Cluster *control.Beginner `json:"cluster,omitempty"`
	status.Source
	Plan *control.Plan `json:"plan,omitempty"` // absent with --yes
}

// addSource adds a source and shows what it holds. If that fails, it removes the cluster in begun,
// provided that it is fresh and not a recovered one.
func addSource(ctx context.Context, a *cli.App, flags sourceFlags, request control.SourceRequest, begun *control.Beginner, fresh bool) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	source, err := watchSource(ctx, a, client, request)
	if err != nil && source.ID != "" && flags.undo {
		undoSource(ctx, a, client, source.ID)
	}
	if begun != nil && (err == nil || !fresh || !undoCluster(ctx, a, client)) {
		writeBegun(a, noticesTo(a), *begun) // also after an error: the unlock key must not be lost
	}
	if err != nil {
		if source.Problem != "" && !flags.undo {
			err = fmt.Errorf("source %s was added, but its first sync failed: %s (it is retried automatically; to remove it, run `gitswarm source rm %[1]s`)",
				source.ID, source.Problem)
		}
		if source.Problem != "" && flags.fetchHint != "" {
			return fmt.Errorf("%w\n%s", err, flags.fetchHint)
		}
		return err
	}

	var page status.Status
	if err := client.Get(ctx, "/v1/status", nil, &page); err != nil {
		return err
	}
	var plan control.Plan
	result := began{Cluster: begun, Source: source}
	if !flags.yes {
		result.Plan = &plan
		if err := client.Call(ctx, http.MethodPost, "/v1/plan", url.Values{"source": {source.ID}}, nil, "", &plan); err != nil {
			return err
		}
	}
	if err := a.Show(result, func(bool) { writeFound(a, source, page, plan, flags.yes) }); err != nil {
		return err
	}
	var warnings cli.HostWarnings
	warnings.Print(ctx, a, client)
	if !flags.wait.Wait {
		return nil
	}
	defer warnings.Print(ctx, a, client) // the stacks' ports and limits are known only then
	return cli.AwaitGoal(ctx, a, status.Goal{Source: swarm.SourceID(source.ID)}, flags.wait.Timeout)
}

// watchSource adds the source and waits for its repository's first answer.
func watchSource(ctx context.Context, a *cli.App, c *cli.Client, request control.SourceRequest) (status.Source, error) {
	var source status.Source
	if err := c.Post(ctx, "/v1/sources", request, &source); err != nil {
		return source, err
	}
	fmt.Fprintf(a.Stderr, "fetching %s\n", source.URL)
	if err := c.Call(ctx, http.MethodPost, "/v1/sources/"+url.PathEscape(source.ID)+"/sync", nil, nil, "", &source); err != nil {
		return source, err
	}
	if source.Problem != "" {
		return source, fmt.Errorf("add source: %s", source.Problem)
	}
	return source, nil
}

// writeFound prints what a new source holds and how to go on.
func writeFound(a *cli.App, source status.Source, page status.Status, plan control.Plan, approved bool) {
	fmt.Fprintf(a.Stdout, "source %s: %s, %s: %s\n", status.SourceLabel(source.ID, source.Environment),
		cli.ShortRevision(source.Head), cli.Plural(len(source.Stacks), "stack"), cli.OrDash(strings.Join(source.Stacks, ", ")))
	writePassedOver(a, source)
	if labelled := source.TraefikLabels; len(labelled) > 0 {
		fmt.Fprintf(a.Stdout, "Traefik labels in %s are ignored until you enable them → gitswarm cluster set --traefik-labels\n", strings.Join(labelled, ", "))
	}
	if len(source.Stacks) == 0 {
		fmt.Fprintln(a.Stdout, "nothing to deploy yet → push a directory with a Compose file, or list the stacks in gitswarm.yaml")
		return
	}
	if approved {
		for _, found := range page.Stacks {
			if found.Source == source.ID {
				stack.WriteExposure(a, found)
			}
		}
		fmt.Fprintln(a.Stdout, "rollout started → gitswarm status --watch")
		return
	}
	plans := plansToApprove(page, source.ID)
	for i, planned := range plan.Stacks {
		if p := planned.Problem; p != nil && slices.Equal(p.RiskCodes, []swarm.RiskCode{swarm.RiskFirstDeployment}) {
			plan.Stacks[i].Problem = nil // the approval of the first deployment, which is named below
		}
	}
	stack.WritePlan(a, plan)
	if len(plans) == 0 && !source.Approved {
		fmt.Fprintln(a.Stdout, "\nnothing is deployed yet → gitswarm status shows the plan to approve once a stack is deployable")
	}
	for _, id := range plans {
		fmt.Fprintf(a.Stdout, "\nnothing is deployed yet → %s\n", a.Paint.Cyan("gitswarm approve "+id))
	}
}

// fewPassedOver is how many files are named that a new source passes over.
const fewPassedOver = 10

// writePassedOver names the files that look like stacks and are none.
func writePassedOver(a *cli.App, source status.Source) {
	for i, finding := range source.PassedOver {
		if i == fewPassedOver {
			fmt.Fprintf(a.Stdout, "… and %d more → gitswarm source inspect %s\n", len(source.PassedOver)-i, source.ID)
			return
		}
		place := finding.File
		if finding.Line > 0 {
			place = fmt.Sprintf("%s:%d", finding.File, finding.Line)
		}
		fmt.Fprintf(a.Stdout, "%s skipped: %s\n", a.Paint.Yellow(place), finding.Text)
	}
}

// plansToApprove lists the plans that a source's stacks wait for.
func plansToApprove(page status.Status, source string) []string {
	var plans []string
	listed := map[string]bool{}
	for _, stack := range page.Stacks {
		if stack.Source != source || stack.Problem == nil || stack.Problem.Plan == "" || listed[stack.Problem.Plan] {
			continue
		}
		listed[stack.Problem.Plan] = true
		plans = append(plans, stack.Problem.Plan)
	}
	return plans
}
